/** The flags of the commands that read or write a backup repository. */
import { join } from "node:path";
import { timelinesFolder } from "../../../backup/repository/keys.ts";
import type { Repository } from "../../../backup/repository/repository.ts";
import { parseLocation, type RepositoryLocation } from "../../../backup/store/location.ts";
import { openStore } from "../../../backup/store/open-store.ts";
import { retryingStore, type RetryNotice } from "../../../backup/store/retrying-store.ts";
import { messageOf } from "../../../base/errors.ts";
import { terminalText } from "../../../base/terminal-text.ts";
import { parseUserTime } from "../../../base/user-time.ts";
import type { Clock } from "../../../platform/clock.ts";
import type { Disk } from "../../../platform/disk.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeRandom } from "../../../platform/node/random.ts";
import { mute } from "../../../platform/quiet-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet, FlagSpec } from "../../shared/flags.ts";
import { writeStandard } from "../../shared/standard-streams.ts";
import { readLines } from "./recipients.ts";

const retryLineIntervalMs = 5_000;

export const s3ConnectionFlags: readonly FlagSpec[] = [
  {
    name: "s3-endpoint",
    type: "string",
    initial: "",
    usage: "URL of an S3-compatible server; default: AWS_ENDPOINT_URL, the AWS profile, or Amazon S3",
  },
  {
    name: "s3-region",
    type: "string",
    initial: "",
    usage: "S3 region; default: AWS_REGION, the AWS profile, or us-east-1",
  },
  {
    name: "s3-addressing",
    type: "string",
    initial: "auto",
    choices: ["auto", "path", "virtual"],
    usage: "bucket addressing: path, virtual, or auto (path with a custom endpoint)",
  },
  {
    name: "s3-ca-file",
    completes: "file",
    type: "string",
    initial: "",
    usage: "CA certificates of the S3 server; default: AWS_CA_BUNDLE, the AWS profile, or the system's CAs",
  },
];

/** For a command whose purpose is to write. */
export const s3WriteFlags: readonly FlagSpec[] = [
  ...s3ConnectionFlags,
  {
    name: "s3-sse",
    type: "string",
    initial: "",
    usage: "server-side encryption of any uploads: AES256, aws:kms or aws:kms:dsse; default: the bucket's",
  },
  {
    name: "s3-sse-kms-key-id",
    type: "string",
    initial: "",
    usage: "KMS key for any uploads; implies --s3-sse=aws:kms",
  },
  { name: "s3-storage-class", type: "string", initial: "", usage: "storage class of any uploads, such as STANDARD_IA" },
];

export const s3Flags: readonly FlagSpec[] = [
  ...s3WriteFlags,
  {
    name: "s3-as-of",
    type: "string",
    initial: "",
    usage: "read a versioned bucket as it was at this time, before objects were deleted or overwritten",
  },
];

export const timelineFlag: FlagSpec = {
  name: "timeline",
  type: "string",
  initial: "",
  usage: "use only this timeline, by ID or number",
};

export const baseFlag: FlagSpec = {
  name: "base",
  type: "string",
  initial: "",
  usage: "use the base or snapshot with this name, even if it is bad",
};

export const repositoryFlags: readonly FlagSpec[] = [
  {
    name: "identity-file",
    completes: "file",
    type: "string",
    initial: "",
    usage: "file with age identities, for encrypted backups",
  },
  timelineFlag,
  ...s3Flags,
];

/** Needs at least {@link s3ConnectionFlags}. @throws {CommandFailure} */
export function locationOf(url: string, flags: FlagSet): RepositoryLocation {
  const [endpoint, region, addressing, caFile] = s3ConnectionFlags.map(({ name }) => flags.text(name));
  const [sse, sseKmsKeyId, storageClass] = ["s3-sse", "s3-sse-kms-key-id", "s3-storage-class"].map((name) =>
    flags.changed(name) ? flags.text(name) : "",
  );
  try {
    const asOfMs = flags.changed("s3-as-of") ? parseUserTime(flags.text("s3-as-of"), Date.now()).ms : undefined;
    const location = parseLocation(url, {
      endpoint,
      region,
      addressing,
      caFile,
      sse,
      sseKmsKeyId,
      storageClass,
      asOfMs,
    });
    const stray = ["s3-as-of", "s3-sse", "s3-sse-kms-key-id", "s3-storage-class"].find((name) => flags.changed(name));
    if (location.kind !== "s3" && stray !== undefined) throw new Error(`--${stray} needs an s3:// repository`);
    return location;
  } catch (error) {
    throw badArguments(messageOf(error));
  }
}

/** Opens a directory, which must exist, or `s3://bucket/prefix`. The caller closes the store. @throws {CommandFailure} */
export async function openRepository(
  url: string,
  flags: FlagSet,
  { disk }: { readonly disk: Disk },
): Promise<Repository> {
  const location = locationOf(url, flags);
  if (location.kind === "directory" && !disk.exists(location.path))
    throw new CommandFailure(ExitCode.Error, `there is no directory ${location.path}`);
  if (location.kind === "directory" && !disk.stat(location.path).isDirectory) {
    const advice = "give the directory of the backups, or restore a snapshot file with etcdutl snapshot restore";
    throw new CommandFailure(ExitCode.Error, `${location.path} is a file: ${advice}`);
  }
  const given = (name: string): string => (flags.changed(name) ? flags.text(name) : "");
  const identities = given("identity-file") === "" ? [] : readLines(given("identity-file"), "identity");
  if (location.kind === "s3" && location.asOfMs !== undefined)
    writeStandard(2, `Reading the bucket as it was at ${new Date(location.asOfMs).toISOString()}\n`);
  const [clock, random] = [new NodeClock(), new NodeRandom()];
  const opened = await openStore({ disk, clock, random, log: mute }, location, true);
  const store = retryingStore(opened, { clock, random, onRetry: retryPrinter(clock) });
  return { store, identities, timeline: given("timeline") || undefined, base: given("base") || undefined };
}

/** Prints the first retry, and then one every few seconds, however many requests fail. */
function retryPrinter(clock: Clock): (retry: RetryNotice) => void {
  let printedMs = -Infinity;
  return ({ error, remainingMs }) => {
    if (clock.monotonic() - printedMs < retryLineIntervalMs) return;
    printedMs = clock.monotonic();
    writeStandard(2, `Retrying for up to ${Math.ceil(remainingMs / 1_000)} s: ${terminalText(error.message)}\n`);
  };
}

export async function withRepository<Result>(
  url: string,
  flags: FlagSet,
  host: { readonly disk: Disk },
  use: (repository: Repository) => Promise<Result>,
): Promise<Result> {
  const repository = await openRepository(url, flags, host);
  // The members must be able to read what root adds to their directory, such as the result of a verification.
  const timelines = join(repository.store.url, timelinesFolder);
  const isShared = locationOf(url, flags).kind === "directory" && host.disk.exists(timelines);
  const stopInheriting = isShared ? host.disk.inheritOwner(timelines, [repository.store.url]) : undefined;
  try {
    return await use(repository);
  } finally {
    stopInheriting?.();
    repository.store.close();
  }
}

/** Splits the URL of one object into the URL of its folder and its name. */
export function splitObjectUrl(url: string): { readonly folder: string; readonly name: string } {
  const [, folder, name] = /^([^/]*\/\/.+)\/([^/]+)$/.exec(url) ?? [];
  if (folder === undefined) throw badArguments("the URL of a file is s3://bucket/key");
  return { folder, name };
}
