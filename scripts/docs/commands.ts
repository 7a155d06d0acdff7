/** docs/reference/quorate-cli.md: the command tree of `quorate`. */
import { variableOf } from "../../src/cli/etcdctl/global-flags.ts";
import { localClusterHelp } from "../../src/cli/quorate/local-cluster.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { pathName, shownCommands, shownFlags, type Command } from "../../src/cli/shared/command.ts";
import { ExitCode } from "../../src/cli/shared/failure.ts";
import { formatValue, type FlagSpec } from "../../src/cli/shared/flags.ts";
import { usageLine } from "../../src/cli/shared/usage.ts";
import { anchorOf, code, codeBlock, page, plain, table } from "./markdown.ts";

const exitMeanings: Partial<Record<keyof typeof ExitCode, string>> = {
  Success: "Success.",
  Error: "The operation or one of its checks failed, or a flag is unknown, missing or cannot be parsed.",
  BadConnection:
    "The command is unknown, the initial connection or authentication failed, or `local-cluster` has an invalid flag.",
  BadFeature: "The command does not support the requested `--write-out` format.",
  BadArguments: "An argument or a combination of flags is invalid.",
};

const flagHeader = ["Flag", "Type", "Default", "Description"];

export function commandsPage(): string {
  const paths = pathsBelow([program.root]);
  const link = (name: string): string => `[${code(name)}](#${anchorOf(name)})`;
  const overview = paths.map((path) => [link(pathName(path)), plain(path[path.length - 1].summary)]);
  const exitRows = Object.entries(exitMeanings).map(([name, text]) => [
    String(ExitCode[name as keyof typeof ExitCode]),
    text,
  ]);
  const globalRows = shownFlags(program.root).map((spec) => {
    const [flag, ...rest] = flagRow(spec);
    return [`${flag}<br>${code(variableOf(spec.name))}`, ...rest];
  });
  return page("The quorate command", "src/cli/quorate", [
    "`quorate` provides the operations that `etcdctl` and `etcdutl` lack. `quorate --version` prints its version.",
    table(["Command", "Purpose"], [...overview, [link("quorate local-cluster"), "Runs a cluster on this machine"]]),
    "## Exit codes",
    table(["Code", "Meaning"], exitRows),
    "## Global flags",
    "Commands that connect to a cluster use the flags and environment variables of `etcdctl`.",
    table(["Flag and variable", ...flagHeader.slice(1)], globalRows),
    ...paths.flatMap(commandSection),
    "## quorate local-cluster",
    codeBlock(localClusterHelp),
  ]);
}

/** The path of each runnable command below the last command of `path`. */
function pathsBelow(path: readonly Command[]): Command[][] {
  return shownCommands(path[path.length - 1]).flatMap((child) => {
    const below = pathsBelow([...path, child]);
    return child.run === undefined ? below : [[...path, child], ...below];
  });
}

function commandSection(path: readonly Command[]): string[] {
  const command = path[path.length - 1];
  const inherited = path.slice(1, -1).flatMap((parent) => parent.sharedFlags ?? []);
  const specs = [...inherited.filter(({ isHidden }) => isHidden !== true), ...shownFlags(command)];
  const rows = specs.map((spec) => flagRow(spec, command.requiredFlags?.includes(spec.name)));
  const help = [usageLine(path), command.description, command.example].filter((text) => text !== undefined);
  return [
    `## ${pathName(path)}`,
    plain(command.summary).replace(/\.?$/, "."),
    codeBlock(help.join("\n\n")),
    ...(rows.length === 0 ? [] : [table(flagHeader, rows)]),
  ];
}

function flagRow(spec: FlagSpec, isRequired = false): string[] {
  const shorthand = spec.shorthand === undefined ? "" : `, ${code(`-${spec.shorthand}`)}`;
  const initial = spec.type === "list" ? spec.initial.join(",") : formatValue(spec.initial);
  const type = spec.kindName ?? spec.type;
  return [code(`--${spec.name}`) + shorthand, type, isRequired ? "required" : code(initial), plain(spec.usage)];
}
