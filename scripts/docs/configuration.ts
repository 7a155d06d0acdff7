/** docs/reference/configuration.md: the server's flags and feature gates. */
import { formatDuration } from "../../src/base/duration.ts";
import { variableOf } from "../../src/embed/settings/environment.ts";
import { gates, type GateName } from "../../src/embed/settings/feature-gates.ts";
import { flagNames, flags, ignoredFlags, sections, type Flag, type FlagName } from "../../src/embed/settings/flags.ts";
import { code, page, plain, table } from "./markdown.ts";

const introduction = `\`etcd\` takes its settings from flags and environment variables, or from the YAML file named by \`--config-file\`.

- Setting both a flag and its variable is an error. An empty variable is ignored.
- With \`--config-file\`, all other flags and variables are ignored.
- The key in the file is the flag's name unless the description gives another. A dot in a key stands for a nested mapping.
- Durations are written as in Go: \`100ms\`, \`1m30s\`. Lists are separated by commas.
- The server log and \`quorate doctor\` report [values that were probably meant differently](diagnosis.md#settings).

[Compatibility](compatibility.md) lists the settings that behave differently from etcd. For \`etcd gateway\` and \`etcd grpc-proxy\`, see
[Proxies](../operations/proxies.md).`;

const gateEffects: Record<GateName, string> = {
  StopGRPCServiceOnDefrag: "The gRPC health service reports NOT_SERVING during defragmentation.",
  InitialCorruptCheck: "Compare the database hash with the peers' before serving clients.",
  CompactHashCheck: "The leader periodically compares its compaction hashes with its followers'.",
  TxnModeWriteWithSharedBuffer: "Accepted for compatibility; has no effect.",
  LeaseCheckpoint: "Replicate the remaining TTL of leases, so that a leader change does not reset it.",
  LeaseCheckpointPersist: "Also store the remaining TTL in the database. Requires `LeaseCheckpoint`.",
  SetMemberLocalAddr: "Connect to peers from this member's advertised peer address.",
  FastLeaseKeepAlive: "Renew a known lease without waiting for committed entries to be applied.",
  PriorityRequest: "When applying lags, keep accepting lease revocations for longer than other writes.",
};

export function configurationPage(): string {
  const flagTables = sections.flatMap((section) => {
    const names = flagNames.filter((name) => flags[name].section === section);
    const replacements = names.map((name) => /^Deprecated; use (\S+)\.$/.exec(flags[name].help)?.[1]);
    const flagTable = replacements.includes(undefined)
      ? table(["Flag and variable", "Type", "Default", "Description"], names.map(flagRow))
      : table(
          ["Flag and variable", "Same as"],
          names.map((name, at) => [flagRow(name)[0], code(replacements[at]!)]),
        );
    return [`## ${section}`, flagTable];
  });
  const gateRows = Object.entries(gates).map(([name, gate]) => [
    code(name),
    gate.stage.toLowerCase(),
    code(String(gate.default)),
    gateEffects[name as GateName],
  ]);
  return page("Server configuration", "src/embed/settings/flags.ts", [
    introduction,
    ...flagTables,
    "## Feature gates",
    "Set them with `--feature-gates=Name=true,Other=false`. `AllAlpha` and `AllBeta` set every gate of a stage.",
    "`QUORATE_DEFAULT_FEATURE_GATES`, which the supplied unit sets, takes the same list and replaces the defaults below. It also applies with a configuration file.",
    table(["Gate", "Stage", "Default", "Effect"], gateRows),
    "## Ignored flags",
    `As in etcd, these obsolete flags are accepted with a warning: ${ignoredFlags.map((name) => code(`--${name}`)).join(", ")}.`,
  ]);
}

function flagRow(name: FlagName): string[] {
  const { kind, default: value, help, file }: Flag<unknown> = flags[name];
  const variable = name === "version" ? "" : `<br>${code(variableOf(name))}`;
  const key = file === undefined ? "" : file === null ? " Not available in the file." : ` File key: ${code(file)}.`;
  const isDuration = kind.fileType === "time.Duration";
  const type = isDuration ? "duration" : Array.isArray(value) ? "list" : kind.fileType;
  const initial = isDuration ? formatDuration(value as number) : String(value);
  return [code(`--${name}`) + variable, type, value === undefined ? "unset" : code(initial), plain(help) + key];
}
