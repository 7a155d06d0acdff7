/** `etcdutl migrate`. */
import { messageOf } from "../../../base/errors.ts";
import { quote } from "../../../base/quote.ts";
import { compareVersions, formatMinor, type Version } from "../../../membership/version.ts";
import type { Command } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { parseInt64 } from "../../shared/go-number.ts";
import { migrate, oldestTarget } from "../../../offline/migrate/migrate.ts";
import { openStoppedMember } from "../stopped-member.ts";

export const migrateCommand: Command = {
  name: "migrate",
  summary: "Migrates schema of etcd data dir files to make them compatible with different etcd version",
  showsProgress: "always",
  flags: [
    { name: "data-dir", type: "string", initial: "", usage: "Path to the etcd data dir" },
    {
      name: "wal-dir",
      type: "string",
      initial: "",
      usage: "Path to the WAL directory (use --data-dir if none given)",
      isHidden: true,
    },
    {
      name: "target-version",
      type: "string",
      initial: "",
      usage: 'Target etcd version to migrate contents of data dir. Minimal value 3.5. Format "X.Y" for example 3.6.',
    },
    {
      name: "force",
      type: "bool",
      initial: false,
      usage: "Ignore migration failure and forcefully override storage version. Not recommended.",
    },
  ],
  requiredFlags: ["data-dir", "target-version"],
  async run({ flags, terminal }) {
    const target = targetOf(flags.text("target-version"));
    const log = new ConsoleLogger(terminal.error, "commands/migrate.ts");
    const walDir = flags.text("wal-dir") || undefined;
    const lockTimeoutMs = flags.duration("timeout");
    const member = await openStoppedMember(flags.text("data-dir"), terminal, log, { walDir, lockTimeoutMs });
    try {
      await migrate(member, target, flags.bool("force"));
    } finally {
      await member.close();
    }
  },
};

function targetOf(text: string): Version {
  try {
    return parseTarget(text);
  } catch (error) {
    throw badArguments(messageOf(error));
  }
}

/** @throws {Error} with etcd's text unless `text` is `X.Y`, 3.5 or later. */
export function parseTarget(text: string): Version {
  const parts = text.split(".");
  if (parts.length !== 2) throw new Error(`wrong target version format, expected "X.Y", got ${quote(text)}`);
  let numbers: bigint[];
  try {
    numbers = parts.map((part) => parseInt64(part, 10));
  } catch (cause) {
    throw new Error(`failed to parse target version: ${messageOf(cause)}`, { cause });
  }
  const version = { major: Number(numbers[0]), minor: Number(numbers[1]), patch: 0 };
  if (compareVersions(version, oldestTarget) < 0) {
    throw new Error(`target version "${formatMinor(version)}" not supported. Minimal "3.5"`);
  }
  return version;
}
