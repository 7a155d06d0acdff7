/** Parses and validates the flags of `quorate backup follow`. */
import { createHash } from "node:crypto";
import { accessSync, constants, existsSync, realpathSync, statSync } from "node:fs";
import { homedir } from "node:os";
import { dirname, join, relative, resolve } from "node:path";
import {
  baseIntervalMsMin,
  type ContinuousSettings,
  intervalMsMin,
  parseRetention,
} from "../../../../backup/backup-settings.ts";
import { createEncrypter } from "../../../../backup/encrypt.ts";
import { messageOf } from "../../../../base/errors.ts";
import { containsPath } from "../../../../base/file-path.ts";
import { badArguments, CommandFailure, ExitCode } from "../../../shared/failure.ts";
import type { FlagSet } from "../../../shared/flags.ts";
import { parseListenAddress } from "../../listen-address.ts";
import { allowsUnencrypted, recipientsOf } from "../recipients.ts";
import { locationOf } from "../repository-flags.ts";

export interface FollowSettings {
  readonly settings: ContinuousSettings;
  readonly dataDir: string;
  readonly walDir: string;
  readonly workDir: string;
  readonly address: { readonly host: string; readonly port: number } | undefined;
}

/** @throws {CommandFailure} */
export function followSettings(flags: FlagSet): FollowSettings {
  if (flags.text("data-dir") === "") throw badArguments("--data-dir must name the member's data directory");
  const dataDir = resolve(flags.text("data-dir"));
  const walDir = resolve(flags.text("wal-dir") || join(dataDir, "member", "wal"));
  if (flags.text("wal-dir") !== "" && !existsSync(dataDir))
    throw new CommandFailure(ExitCode.Error, `--data-dir ${dataDir} does not exist`);
  const workDir = resolve(flags.text("work-dir") || defaultWorkDir(walDir));
  const settings = continuousSettings(flags);
  const address = flags.text("listen") === "" ? undefined : parseListenAddress(flags.text("listen"));
  const { location } = settings;
  requireOwnDirectory("work-dir", workDir, [dataDir, walDir]);
  if (location.kind === "directory") {
    requireOwnDirectory("dir", location.path, [dataDir, walDir]);
    if (containsPath(realPathOf(location.path), realPathOf(workDir)))
      throw badArguments("--work-dir must be outside --dir, because it holds unencrypted data");
    if (containsPath(realPathOf(workDir), realPathOf(location.path)))
      throw badArguments("--dir must be outside --work-dir");
  }
  return { settings, dataDir, walDir, workDir, address };
}

function continuousSettings(flags: FlagSet): ContinuousSettings {
  const [intervalMs, baseIntervalMs] = [flags.duration("interval"), flags.duration("base-interval")];
  if (intervalMs < intervalMsMin) throw badArguments("--interval must be at least 10ms");
  if (baseIntervalMs < baseIntervalMsMin) throw badArguments("--base-interval must be at least 1s");
  const recipients = recipientsOf(flags);
  asArgument("", () => createEncrypter(recipients));
  const file = flags.text("recipients-file");
  return {
    location: locationOf(flags.text("dir"), flags),
    intervalMs,
    baseIntervalMs,
    retention: asArgument("--retention: ", () => parseRetention(flags.text("retention"))),
    // The file is read again while the follower runs.
    recipientSources: [...flags.list("recipient"), ...(file === "" ? [] : [resolve(file)])],
    allowsUnencrypted: allowsUnencrypted(flags),
  };
}

/** Named after the WAL's path, which a restore keeps, unlike the member's ID. */
function defaultWorkDir(walDir: string): string {
  const name = `follow-${createHash("sha256").update(walDir).digest("hex").slice(0, 12)}`;
  return join(homedir(), ".cache", "quorate", name);
}

/** Checks that the follower can write to `path` or create it, without changing the member's directories. */
function requireOwnDirectory(flag: string, path: string, memberDirs: readonly string[]): void {
  const inside = memberDirs.find((directory) => containsPath(realPathOf(directory), realPathOf(path)));
  if (inside !== undefined) throw badArguments(`--${flag} must be outside the member's directory ${inside}`);
  const existing = existingPartOf(path);
  try {
    if (!statSync(existing).isDirectory()) throw new Error(`${existing} is not a directory`);
    accessSync(existing, constants.W_OK | constants.X_OK);
  } catch (cause) {
    throw new CommandFailure(ExitCode.Error, `cannot write to --${flag} ${path}: ${messageOf(cause)}`, { cause });
  }
}

function existingPartOf(path: string): string {
  let existing = resolve(path);
  while (!existsSync(existing) && dirname(existing) !== existing) existing = dirname(existing);
  return existing;
}

/** Resolves symbolic links in a path that may not exist yet. */
function realPathOf(path: string): string {
  const existing = existingPartOf(path);
  return join(realpathSync(existing), relative(existing, path));
}

function asArgument<Value>(prefix: string, parse: () => Value): Value {
  try {
    return parse();
  } catch (error) {
    throw badArguments(prefix + messageOf(error));
  }
}
