/** docs/reference/quorate-cli.md: the command tree of `quorate`. */
import { variableOf } from "../../src/cli/etcdctl/global-flags.ts";
import { allowUnencryptedFlag, recipientFlags } from "../../src/cli/quorate/backup/recipients.ts";
import { s3ConnectionFlags, s3WriteFlags } from "../../src/cli/quorate/backup/repository-flags.ts";
import { changeFlags } from "../../src/cli/quorate/changes/change-flags.ts";
import {
  commandFlagsOf,
  connectionFlagsOf,
  exampleLines,
  exitCodesOf,
  formatFlagName,
  runnablePaths,
  unknownCommandExitCode,
} from "../../src/cli/quorate/command-line/contract.ts";
import { valueFlags } from "../../src/cli/quorate/get/value-flags.ts";
import { archiveFlags } from "../../src/cli/quorate/history/archive-flags.ts";
import { scopeFlags } from "../../src/cli/quorate/history/scope-flags.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { type CommandPath, pathName } from "../../src/cli/shared/command.ts";
import { ExitCode } from "../../src/cli/shared/failure.ts";
import { formatValue, type FlagSpec } from "../../src/cli/shared/flags.ts";
import { usageLine } from "../../src/cli/shared/usage.ts";
import { anchorOf, code, codeBlock, page, plain, table } from "./markdown.ts";

const flagHeader = ["Flag", "Type", "Default", "Description"];

/** Listed once. A command that has all flags of a group links to it. */
const flagGroups = [
  {
    title: "S3 flags",
    introduction: "See [S3 settings](s3.md). `--s3-as-of` is listed with the commands that have it.",
    specs: s3ConnectionFlags,
  },
  {
    title: "Upload flags",
    introduction: "They apply to the objects that a command writes to S3.",
    specs: s3WriteFlags.filter((spec) => !s3ConnectionFlags.includes(spec)),
  },
  {
    title: "Encryption flags",
    introduction: "They [encrypt backups](../operations/backup.md#encryption).",
    specs: [...recipientFlags, allowUnencryptedFlag],
  },
  {
    title: "History flags",
    introduction: "They select the backup from which a command [reads the past](undelete.md#reading-backups).",
    specs: archiveFlags.filter((spec) => !s3WriteFlags.includes(spec)),
  },
  { title: "Selection flags", introduction: "They select keys, in place of a prefix.", specs: scopeFlags },
  {
    title: "Change flags",
    introduction: "They select writes.",
    specs: changeFlags.filter((spec) => !scopeFlags.includes(spec)),
  },
  { title: "Value flags", introduction: "They control how Kubernetes objects are shown.", specs: valueFlags },
];

export function commandsPage(): string {
  const paths = runnablePaths([program.root]);
  const link = (name: string): string => `[${code(name.replace(/^quorate /, ""))}](#${anchorOf(name)})`;
  const globalRows = connectionFlagsOf([program.root]).map((spec) => {
    const [flag, ...rest] = flagRow(spec);
    return [`${flag}<br>${code(variableOf(spec.name))}`, ...rest];
  });
  return page("The quorate command", "src/cli/quorate", [
    "`quorate` provides the operations that `etcdctl` and `etcdutl` lack. `quorate help COMMAND` prints a section of this page.",
    `The commands are ${paths.map((path) => link(pathName(path))).join(", ")}.`,
    "## Exit codes",
    `Every command exits with ${ExitCode.BadArguments} if a flag or an argument is unknown, missing or invalid. An unknown ` +
      `command exits with ${unknownCommandExitCode}, and a \`--write-out\` format that only \`etcdctl\` has with ${ExitCode.BadFeature}. ` +
      "Each command's section lists its other codes, and its formats unless they are `simple` and `json`.",
    "## Global flags",
    "Commands that connect to a cluster use the flags and environment variables of `etcdctl`. On a Kubernetes " +
      "control-plane node, they [need none](../operations/connecting.md).",
    table(["Flag and variable", ...flagHeader.slice(1)], globalRows),
    ...flagGroups.flatMap(({ title, introduction, specs }) => [
      `## ${title}`,
      introduction,
      table(
        flagHeader,
        specs.map((spec) => flagRow(spec)),
      ),
    ]),
    ...paths.flatMap(commandSection),
  ]);
}

function commandSection(path: CommandPath): string[] {
  const command = path[path.length - 1];
  const specs = commandFlagsOf(path).filter(({ name }) => name !== "help");
  const groups = flagGroups.filter((group) => group.specs.every((spec) => specs.includes(spec)));
  const rows = specs
    .filter((spec) => !groups.some((group) => group.specs.includes(spec)))
    .filter(({ name }) => name !== formatFlagName || command.formats !== undefined)
    .map((spec) => flagRow(spec, command.requiredFlags?.includes(spec.name)));
  const exitRows = exitCodesOf(command)
    .filter(
      ([exitCode]) => exitCode !== String(ExitCode.BadArguments) && command.exitCodes?.[Number(exitCode)] !== undefined,
    )
    .map(([exitCode, meaning]) => [exitCode, plain(meaning)]);
  const description = command.description?.trim().split("\n\n") ?? [];
  return [
    `## ${pathName(path)}`,
    plain(command.summary).replace(/\.?$/, "."),
    ...(command.synopsis === undefined ? [] : [codeBlock(usageLine(path))]),
    ...description.map((paragraph) => (/^ /m.test(paragraph) ? codeBlock(paragraph) : plain(paragraph))),
    codeBlock(exampleLines(command).join("\n")),
    ...(rows.length === 0 ? [] : [table(flagHeader, rows)]),
    ...(groups.length === 0
      ? []
      : [`It also takes: ${groups.map(({ title }) => `[${title}](#${anchorOf(title)})`).join(", ")}.`]),
    ...(exitRows.length === 0 ? [] : [table(["Exit code", "Meaning"], exitRows)]),
  ];
}

function flagRow(spec: FlagSpec, isRequired = false): string[] {
  const shorthand = spec.shorthand === undefined ? "" : `, ${code(`-${spec.shorthand}`)}`;
  const initial = spec.type === "list" ? spec.initial.join(",") : formatValue(spec.initial);
  const type = spec.kindName ?? spec.type;
  return [code(`--${spec.name}`) + shorthand, type, isRequired ? "required" : code(initial), plain(spec.usage)];
}
