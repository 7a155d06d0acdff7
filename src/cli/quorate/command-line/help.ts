/** The help of `quorate` and its commands, in 80 columns, and `quorate help`. */
import { type Command, type CommandPath, findCommand, pathName, shownCommands } from "../../shared/command.ts";
import { formatValue, type FlagSpec } from "../../shared/flags.ts";
import { flagLabel, flagText, usageLine } from "../../shared/usage.ts";
import { wantsJson } from "../output-format.ts";
import { wrap } from "../text-width.ts";
import { commandFlagsOf, connectionFlagsOf, exampleLines, exitCodesOf, formatsOf } from "./contract.ts";
import { unknownCommand } from "./unknown-command.ts";

const width = 80;
/** A wider label gets a line of its own. */
const labelWidthMax = 30;

/** The connection flags that the help of each command lists; `quorate --help` lists all. */
const commonConnectionFlags = ["endpoints", "cacert", "cert", "key", "user", "command-timeout"];

const connectionNote =
  "Each connection flag has a variable, as in etcdctl: ETCDCTL_ENDPOINTS for --endpoints. On a kubeadm, k3s or RKE2 " +
  "control-plane node, the endpoint and certificates are found automatically if no address or credential is given.";

export function helpOf(path: CommandPath): string {
  const command = path[path.length - 1];
  const isRoot = path.length === 1;
  const children = shownCommands(command);
  const usages = [
    ...(command.run === undefined ? [] : [usageLine(path)]),
    ...(children.length === 0 ? [] : [`${pathName(path)} <command> [flags]`]),
  ];
  const required = command.requiredFlags ?? [];
  const connection = connectionFlagsOf(path).filter(
    ({ name }) => isRoot || (command.run !== undefined && commonConnectionFlags.includes(name)),
  );
  return [
    paragraphs(command.summary.replace(/\.?$/, ".")),
    paragraphs(command.description ?? ""),
    section("Usage", indented(usages.flatMap((line) => wrap(line, width - 2)))),
    section("Commands", table(children.map((child) => [pathName([...path, child]), child.summary]))),
    // Not wrapped, so that each can be pasted.
    section("Examples", indented(examplesOf(command))),
    section("Flags", flagTable(commandFlagsOf(path), required)),
    section("Connection flags", flagTable(connection, [])),
    connection.length === 0 ? "" : paragraphs(`${connectionNote}${isRoot ? "" : ' "quorate --help" lists all flags.'}`),
    section("Exit codes", table(exitCodesOf(command))),
    children.length === 0
      ? ""
      : paragraphs(`"${helpCommandLine(path)} <command>" describes a command and its exit codes.`),
  ]
    .filter((part) => part !== "")
    .join("\n");
}

/** A group without examples shows the first of each of its commands. */
function examplesOf(command: Command): string[] {
  if (command.example !== undefined) return exampleLines(command);
  return shownCommands(command).flatMap((child) => examplesOf(child).find((line) => !line.startsWith("#")) ?? []);
}

function helpCommandLine([root, ...rest]: CommandPath): string {
  return [root.name, "help", ...rest.map(({ name }) => name)].join(" ");
}

function section(title: string, body: string): string {
  return body === "" ? "" : `${title}:\n${body}`;
}

function indented(lines: readonly string[]): string {
  return lines.map((line) => `  ${line}\n`).join("");
}

/** Wraps each paragraph, except those with indented lines. */
function paragraphs(text: string): string {
  if (text.trim() === "") return "";
  const wrapped = (paragraph: string): string =>
    /^ /m.test(paragraph) ? paragraph : wrap(paragraph, width).join("\n");
  return `${text.trim().split("\n\n").map(wrapped).join("\n\n")}\n`;
}

function flagTable(specs: readonly FlagSpec[], required: readonly string[]): string {
  return table(
    specs.map((spec) => [
      flagLabel(spec).slice(2),
      flagText(spec) + (required.includes(spec.name) ? " (required)" : ""),
    ]),
  );
}

function table(rows: readonly (readonly [label: string, text: string])[]): string {
  const labelWidth = Math.max(0, ...rows.map(([{ length }]) => (length > labelWidthMax ? 0 : length))) + 2;
  return indented(
    rows.flatMap(([label, text]) => {
      const isLong = label.length > labelWidthMax;
      const lines = wrap(text, width - 2 - labelWidth).map(
        (line, index) => (index === 0 && !isLong ? label : "").padEnd(labelWidth) + line,
      );
      return isLong ? [label, ...lines] : lines;
    }),
  );
}

function helpJson(path: CommandPath): object {
  const command = path[path.length - 1];
  const flags = [...commandFlagsOf(path), ...connectionFlagsOf(path)];
  return {
    command: pathName(path),
    summary: command.summary,
    description: command.description?.trim(),
    usage: usageLine(path),
    examples: examplesOf(command),
    commands: shownCommands(command).map(({ name, summary }) => ({ name, summary })),
    flags: flags.map(({ name, shorthand, type, initial, usage, choices }) => {
      return { name, shorthand, type, default: formatValue(initial), usage, choices };
    }),
    ...(command.run !== undefined && {
      formats: formatsOf(command),
      exitCodes: Object.fromEntries(exitCodesOf(command)),
    }),
  };
}

/** @param root - a getter, because this command is itself part of the tree. */
export function createHelpCommand(root: () => Command): Command {
  return {
    name: "help",
    synopsis: "[command]",
    summary: "Describes a command",
    description: "Prints the description, examples, flags and exit codes of a command, as its --help does.",
    example: "quorate help doctor\nquorate help backup save",
    exitCodes: { 2: "The command is unknown." },
    isOffline: true,
    completes: "command",
    run({ args, flags, terminal }) {
      const { path, rest } = findCommand(root(), args);
      if (rest.length > 0) throw unknownCommand(path, rest[0]);
      terminal.output.write(wantsJson(flags) ? `${JSON.stringify(helpJson(path))}\n` : helpOf(path));
    },
  };
}
