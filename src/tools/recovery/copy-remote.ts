/**
 * Copies a member's files, or a snapshot file, from another machine over one connection of the system's ssh. The remote
 * machine needs only `sh` and `tar`. It sends:
 *
 *     <bytes>\n <absolute path>\n <absolute path of the WAL, or nothing>\n <tar, with paths from the root>
 *
 * If the machine has `flock`, the script holds the database lock during the transfer, as a member would.
 */
import { join } from "node:path";
import type { Readable } from "node:stream";
import { pipeline } from "node:stream/promises";
import { humanSize } from "../../base/human-size.ts";
import { messageOf } from "../../base/errors.ts";
import { InUseError } from "./read-source.ts";
import type { SshOptions } from "./ssh-options.ts";
import { inUse, lockScript } from "./remote-lock.ts";
import { formatRemotePath, type RemotePath } from "./remote-path.ts";
import { shellQuote } from "../../base/shell-quote.ts";
import { startOnHost, Subprocess } from "./subprocess.ts";

export interface RemoteDisk {
  readonly remotePath: RemotePath;
  /** The remote `--wal-dir`; empty for none. It is ignored if it does not exist and the data directory has a WAL. */
  readonly walDir: string;
  readonly sshOptions: SshOptions;
}

/** The local and the original paths of the files. */
export interface RemoteCopy {
  readonly path: string;
  readonly walDir: string | undefined;
  readonly origin: { readonly path: string; readonly walDir: string | undefined };
}

/** Contains no single quotes or line breaks, so that every login shell passes it on unchanged. */
const script = [
  'ls -- "$1" >/dev/null || exit 3',
  'if [ -f "$1" ]; then top=$(CDPATH= cd -- "$(dirname -- "$1")" && pwd)/$(basename -- "$1"); wal=; set -- ".$top"',
  'else CDPATH= cd -- "$1" || exit 3; top=$(pwd); wal=',
  'ls -d member/. >/dev/null || { echo "There is no member/ in it, but: $(ls | tail -n 20 | tr "\\n" " ")" >&2; exit 3; }',
  lockScript,
  'if [ -n "$2" ] && { [ -d "$2" ] || [ ! -d member/wal ]; }; then wal=$(CDPATH= cd -- "$2" && pwd) || exit 3; fi',
  'set -- ".$top/member" ${wal:+".$wal"}; fi',
  "cd /",
  // Sums apparent sizes: the preallocated part of a WAL segment is copied as zeros.
  'ls -lnRL -- "$@" | { sum=0; while read -r mode links uid gid size rest; do ' +
    'case $size in ""|*[!0-9]*) ;; *) sum=$((sum + size));; esac; done; echo "$sum"; }',
  'printf "%s\\n" "$top" "$wal"',
  'exec tar -chf - "$@"',
].join("; ");

/** Headroom for directories and concurrent writers. */
const spareBytes = 16 << 20;

/**
 * @param into - an empty directory.
 * @param freeBytes - the free space on its file system.
 * @throws {InUseError} if a member runs on the remote directory.
 * @throws {Error} with the stderr of ssh or the script.
 */
export async function copyRemote(
  { remotePath, walDir, sshOptions }: RemoteDisk,
  {
    into,
    freeBytes,
    onProgress,
  }: { readonly into: string; readonly freeBytes: number; readonly onProgress: (step: string) => void },
): Promise<RemoteCopy> {
  const shown = formatRemotePath(remotePath);
  const command = sshOptions.ssh.join(" ");
  const ssh = startOnHost(sshOptions, remotePath.host, script, [remotePath.path, walDir]);
  const output = ssh.child.stdout as Readable;
  try {
    const header = await readLines(output, 3);
    if (header === undefined) throw await failureOf(ssh, { remotePath, command });
    const [total, path, wal] = header;
    const size = Number.parseInt(total);
    if (size + spareBytes > freeBytes) {
      throw new Error(
        `not enough disk space for a copy of ${shown}: it needs ${humanSize(size)}, and ${into} has ` +
          `${humanSize(freeBytes)} free. Specify a directory on another disk with --to`,
      );
    }
    onProgress(`copying ${shown} (${humanSize(size)})`);
    const tar = new Subprocess("tar", ["-xf", "-", "-C", into], ["pipe", "ignore", "pipe"]);
    // The exit codes show which process failed.
    const trackProgress = (input: Readable): AsyncIterable<Uint8Array> => withProgress(input, size, onProgress);
    await pipeline(output, trackProgress, tar.child.stdin!).catch(() => undefined);
    const codes = [await tar.end, await ssh.end];
    if (codes.some((code) => code !== 0)) {
      const reasons = [tar.stderrTail, ssh.stderrTail].filter((text) => text !== "");
      throw new Error(`${shown} cannot be copied to ${into}: ${reasons.join("\n  ") || "the connection was closed"}`);
    }
    const isDedicated = wal !== "" && wal !== `${path}/member/wal`;
    const origin = { path, walDir: isDedicated ? wal : undefined };
    return { path: join(into, path), walDir: isDedicated ? join(into, wal) : undefined, origin };
  } finally {
    // The remote process holds the lock until it exits.
    output.destroy();
    ssh.child.kill();
  }
}

/** The interval between progress messages. */
const progressMs = 10_000;

async function* withProgress(
  input: AsyncIterable<Uint8Array>,
  size: number,
  onProgress: (step: string) => void,
): AsyncIterable<Uint8Array> {
  let reportedMs = performance.now();
  let done = 0;
  for await (const chunk of input) {
    done += chunk.length;
    yield chunk;
    if (performance.now() - reportedMs < progressMs) continue;
    reportedMs = performance.now();
    onProgress(`  ${humanSize(done)} of ${humanSize(size)}`);
  }
}

/** The exit code of ssh for its own errors. */
const notConnected = 255;

async function failureOf(
  ssh: Subprocess,
  { remotePath, command }: { remotePath: RemotePath; command: string },
): Promise<Error> {
  const shown = formatRemotePath(remotePath);
  try {
    const code = await ssh.end;
    if (code === inUse) return new InUseError(`${shown} is in use: stop the member that runs on it`);
    const reason = `${shown} cannot be read: ${ssh.stderrTail || `${command} exited with status ${code}`}`;
    return new Error(code === notConnected ? reason + adviceWithoutSsh(remotePath) : reason);
  } catch (cause) {
    return new Error(messageOf(cause) + adviceWithoutSsh(remotePath), { cause });
  }
}

function adviceWithoutSsh({ path }: RemotePath): string {
  return (
    `\nWithout ssh: run there\n  quorate recover --from ${shellQuote(path)} --describe\nand paste the line that it prints as --from, or mount ` +
    "the disk here"
  );
}

const headerMax = 16_384;

/** Leaves the remaining bytes in the stream. Undefined when the stream ends early. */
async function readLines(input: Readable, count: number): Promise<string[] | undefined> {
  let bytes = Buffer.alloc(0);
  for (;;) {
    const chunk = input.read() as Buffer | null;
    if (chunk === null) {
      if (input.readableEnded || input.destroyed) return undefined;
      await new Promise<void>((resolve) => {
        for (const event of ["readable", "end", "close"]) input.once(event, () => resolve());
      });
      continue;
    }
    bytes = Buffer.concat([bytes, chunk]);
    let end = 0;
    const lines: string[] = [];
    while (lines.length < count) {
      const next = bytes.indexOf("\n", end);
      if (next === -1) break;
      lines.push(bytes.toString("utf8", end, next));
      end = next + 1;
    }
    if (lines.length === count) {
      input.unshift(bytes.subarray(end));
      return lines;
    }
    if (bytes.length > headerMax) return undefined;
  }
}
