/**
 * Runs the expensive steps of a backup (restoring a copy, hashing, encrypting) in a low-priority `quorate backup ...`
 * child process. They do not use the member's event loop, and a crash only fails the backup. Each step rejects with a
 * `MemoryLimitError` if its child does not fit the member's memory limit.
 */
import { execFile } from "node:child_process";
import { constants } from "node:os";
import type { ProgramCommand } from "../platform/node/own-program.ts";
import { trySetPriority } from "../platform/node/priority.ts";
import type { Member } from "../server/contract/member.ts";
import type { ChildMemory, MemoryLimitError } from "./child-memory.ts";
import type { FileDigest } from "./encrypt.ts";
import { formatLocation, type RepositoryLocation } from "./store/location.ts";

/** The output of `quorate backup verify -w json`. */
export interface VerifyOutput {
  readonly hash: number;
  readonly hashRevision: number;
  /** -1 when nothing was ever compacted. */
  readonly compactRevision: number;
  /** How long the restore took; undefined if the copy was only hashed. */
  readonly restoreMs?: number;
  /** Whether the hash matches the backup's `.json` metadata file; undefined without that file. */
  readonly asNoted?: boolean;
}

export interface BackupTool {
  /** @throws {MemoryLimitError} if a step could not start now. */
  requireMemory?(): void;
  /** Restores the snapshot at `path` into `scratch` and hashes the result. @param isInPlace - checks it without a copy. */
  verify(path: string, scratch: string, signal: AbortSignal, isInPlace?: boolean): Promise<VerifyOutput>;
  /** Encrypts `source` into the new file `target`. */
  encrypt(
    files: { source: string; target: string },
    recipients: readonly string[],
    signal: AbortSignal,
  ): Promise<FileDigest>;
}

/** Replays the changes between a timeline's two newest bases, and records the outcome in the repository. */
export type TimelineVerifier = (timeline: string, scratch: string, signal: AbortSignal) => Promise<void>;

/** Limit on the child's output, which is a single line. */
const outputBytesMax = 1 << 20;

/** A child's memory: Node.js with the program, and buffers that grow with the database up to a limit. */
const childBytes = { runtime: 48 << 20, fileBuffers: 40 << 20, replayBuffers: 72 << 20 };

export interface Parent {
  readonly member: {
    readonly backend: Pick<Member["backend"], "size">;
    readonly store: Pick<Member["store"], "indexBytes">;
  };
  readonly memory: ChildMemory;
}

interface Child {
  readonly program: ProgramCommand;
  readonly memory: ChildMemory;
  readonly estimateBytes: () => number;
}

/** @param program - the command that starts `quorate`. */
export function createBackupTool(program: ProgramCommand, { member, memory }: Parent): BackupTool {
  const estimateBytes = (): number => childBytes.runtime + Math.min(member.backend.size, childBytes.fileBuffers);
  const child = { program, memory, estimateBytes };
  return {
    requireMemory: () => memory.requireFree(estimateBytes()),
    verify: (path, scratch, signal, isInPlace = false) =>
      run(child, ["verify", path, `--scratch-dir=${scratch}`, ...(isInPlace ? ["--in-place"] : [])], signal),
    encrypt: ({ source, target }, recipients, signal) =>
      run(child, ["encrypt", source, target, ...recipients.map((each) => `--recipient=${each}`)], signal),
  };
}

/** Runs `quorate backup verify --newest` on a timeline. The child needs the member's AWS and proxy variables. */
export function createVerifier(
  program: ProgramCommand,
  { member, memory }: Parent,
  location: RepositoryLocation,
): TimelineVerifier {
  // A replay builds its own key index.
  const estimateBytes = (): number =>
    childBytes.runtime + Math.min(2 * member.backend.size, childBytes.replayBuffers) + member.store.indexBytes;
  const isNeeded = (name: string): boolean =>
    /^(AWS_|HOME$|NODE_EXTRA_CA_CERTS$|SSL_CERT_(FILE|DIR)$|(https?|no)_proxy$)/i.test(name);
  const s3 =
    location.kind === "directory"
      ? []
      : [
          `--s3-endpoint=${location.endpoint}`,
          `--s3-region=${location.region}`,
          `--s3-addressing=${location.addressing}`,
          `--s3-ca-file=${location.caFile}`,
          `--s3-sse=${location.sse ?? ""}`,
          `--s3-sse-kms-key-id=${location.sseKmsKeyId ?? ""}`,
          `--s3-storage-class=${location.storageClass ?? ""}`,
        ];
  return async (timeline, scratch, signal) => {
    const args = [`--dir=${formatLocation(location)}`, `--timeline=${timeline}`, `--scratch-dir=${scratch}`, ...s3];
    const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => isNeeded(name)));
    await run({ program, memory, estimateBytes }, ["verify", "--newest", ...args], signal, env);
  };
}

function run<Output>(
  { program, memory, estimateBytes }: Child,
  args: readonly string[],
  signal: AbortSignal,
  env: NodeJS.ProcessEnv = {},
): Promise<Output> {
  return new Promise((resolve, reject) => {
    memory.requireFree(estimateBytes());
    let excess: MemoryLimitError | undefined;
    const options = {
      env: { ...env, ...runtimeEnv(), QUORATE_EXIT_WITH_PARENT: "1" },
      maxBuffer: outputBytesMax,
      signal,
    };
    const command = [...program.args, "backup", ...args, "--write-out=json"];
    const child = execFile(program.file, command, options, (error, stdout, stderr) => {
      if (error === null) return resolve(JSON.parse(stdout) as Output);
      const fail = (): void =>
        reject(excess ?? new Error(/^Error: (.*)$/m.exec(stderr)?.[1] ?? error.message, { cause: error }));
      // An abort is reported while the child still runs, and it could recreate the files that the caller removes next.
      if (child.pid === undefined || child.exitCode !== null || child.signalCode !== null) return fail();
      child.once("exit", fail).kill("SIGKILL");
    });
    if (child.pid === undefined) return;
    // At the lowest priority a busy machine would starve the child, and a timeline is not restorable before its first base.
    trySetPriority(child.pid, constants.priority.PRIORITY_BELOW_NORMAL);
    const kill = (error: MemoryLimitError): void => {
      excess = error;
      child.kill("SIGKILL");
    };
    child.once("exit", memory.watch({ pid: child.pid, estimateBytes: estimateBytes() }, kill));
  });
}

/** What the child needs to start as this process did. Other Node.js options, such as a heap limit, are for the member. */
function runtimeEnv(): NodeJS.ProcessEnv {
  const { PATH = "", LD_LIBRARY_PATH, NODE_DISABLE_COMPILE_CACHE, NODE_OPTIONS = "" } = process.env;
  const isJitless = [...process.execArgv, ...NODE_OPTIONS.split(/\s+/)].includes("--jitless");
  return { PATH, LD_LIBRARY_PATH, NODE_DISABLE_COMPILE_CACHE, ...(isJitless ? { NODE_OPTIONS: "--jitless" } : {}) };
}
