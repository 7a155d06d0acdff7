/** `etcd --help`: the usage block, and every flag from the flag table. */
import { formatDuration } from "../../base/duration.ts";
import { gates } from "../../embed/settings/feature-gates.ts";
import { flagNames, flags, sections, type Flag, type FlagName } from "../../embed/settings/flags.ts";

export const usage = `Usage:

  etcd [flags]
    Run a member.

  etcd --version
    Print the version.

  etcd -h | --help
    Print this help.

  etcd --config-file FILE
    Run a member with the settings of a YAML file; other flags and variables are then ignored.

  etcd gateway start --help
    Forward TCP connections to members.

  etcd grpc-proxy start --help
    Proxy the etcd API, with a read cache and coalesced watches.

Every flag can also be given as an environment variable: --data-dir as ETCD_DATA_DIR.
`;

const column = 4;

export function help(): string {
  const lines: string[] = [];
  for (const section of sections) {
    lines.push(`${section}:`);
    for (const name of flagNames) {
      if (flags[name].section !== section) continue;
      lines.push(`  --${name}${defaultText(name)}`);
      lines.push(`${" ".repeat(column)}${flags[name].help}`);
      if (name === "feature-gates") {
        for (const [gate, { stage, default: value }] of Object.entries(gates)) {
          lines.push(`${" ".repeat(column)}${gate}=true|false (${stage} - default=${value})`);
        }
      }
    }
    lines.push("");
  }
  return lines.join("\n");
}

function defaultText(name: FlagName): string {
  const { kind, default: value }: Flag<unknown> = flags[name];
  if (kind.isBoolean) return typeof value === "boolean" ? ` '${value}'` : "";
  if (kind.fileType === "time.Duration") return ` '${formatDuration(value as number)}'`;
  return ` '${Array.isArray(value) ? value.join(",") : String(value)}'`;
}
