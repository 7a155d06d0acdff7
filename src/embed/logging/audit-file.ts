/** The file of the audit log. All I/O runs in the thread pool, one operation at a time. */
import { type FileHandle, mkdir, open, readlink, realpath, stat } from "node:fs/promises";
import { dirname, resolve } from "node:path";
import type { AuditSink } from "../../audit/queue.ts";
import { messageOf } from "../../base/errors.ts";
import type { Clock } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import type { LogRotation } from "./log-rotation.ts";
import { fsyncParent, RotatingFile } from "./rotating-file.ts";

const newline = 0x0a;
const linksMax = 40;
const rotationRetryMs = 60_000;
const truncationReportedMs = 86_400_000;
const truncationAdvice = "remove copytruncate from the logrotate configuration, and rotate by renaming";
/** These are states of the volume that can end. Any other error at startup is a mistake in the configuration. */
const fullVolumeCodes = new Set(["ENOSPC", "EDQUOT"]);

export interface AuditFileOptions {
  readonly path: string;
  readonly rotation: LogRotation;
  readonly clock: Clock;
  readonly log: Logger;
  readonly open?: typeof open;
}

interface OpenFile {
  readonly handle: FileHandle;
  readonly device: bigint;
  readonly inode: bigint;
  size: number;
  isNameDurable: boolean;
}

export class AuditFile implements AuditSink {
  readonly #options: AuditFileOptions;
  readonly #rotating: RotatingFile;
  #file: OpenFile | undefined;
  #nextRotationMs = -Infinity;
  #truncatedMs = -Infinity;

  private constructor(options: AuditFileOptions) {
    const { path, rotation, clock, log } = options;
    this.#options = options;
    this.#rotating = new RotatingFile(path, rotation, clock, (error) =>
      log.warn("failed to clean up rotated audit logs", { error }),
    );
  }

  /** @throws {Error} if the path cannot be used, unless its volume is full. */
  static async open(options: AuditFileOptions): Promise<AuditFile> {
    const file = new AuditFile({ ...options, path: await targetOf(options.path) });
    try {
      await file.#open();
    } catch (cause) {
      if (!fullVolumeCodes.has((cause as NodeJS.ErrnoException).code ?? "")) {
        throw new Error(`cannot open --quorate-audit-log: ${messageOf(cause)}`, { cause });
      }
    }
    file.#rotating.cleanUp();
    return file;
  }

  get warning(): string | undefined {
    if (this.#options.clock.monotonic() - this.#truncatedMs > truncationReportedMs) return undefined;
    return `another program truncated --quorate-audit-log in the last 24 hours, which can lose records uncounted: ${truncationAdvice}`;
  }

  async write(lines: Uint8Array): Promise<number> {
    let file = await this.#current();
    const { maxBytes } = this.#options.rotation;
    const firstLineBytes = lines.indexOf(newline) + 1;
    if (file.size > 0 && file.size + firstLineBytes > maxBytes) file = await this.#rotate(file);
    const space = maxBytes - file.size;
    // A file that could not be rotated exceeds its limit.
    const batch = space < firstLineBytes ? lines : wholeLines(lines.subarray(0, space));
    const { bytesWritten } = await file.handle.write(batch);
    const { length } = wholeLines(batch.subarray(0, bytesWritten));
    const end = (file.size += length);
    // The volume is full. If the partial line cannot be removed, reopening the file ends it.
    if (length < bytesWritten) await file.handle.truncate(end).catch(() => this.#closeFile());
    if (length === 0) throw new Error(`no space for a record in ${this.#options.path}`);
    if (this.#file === undefined) return length;
    // If the file was renamed meanwhile, it may have been archived without these lines, so they are written again.
    // The size identifies the file on a file system whose inode numbers change.
    const current = await this.#current();
    return current === file || current.size >= end ? length : 0;
  }

  async sync(): Promise<void> {
    const file = this.#file;
    if (file === undefined) return;
    await file.handle.datasync();
    if (!file.isNameDurable) await fsyncParent(this.#options.path);
    file.isNameDurable = true;
  }

  async close(): Promise<void> {
    await this.#closeFile();
    await this.#rotating.settled();
  }

  /** Follows the path, so that the file may be removed, renamed or truncated at any time. */
  async #current(): Promise<OpenFile> {
    const { path, clock, log } = this.#options;
    const file = this.#file;
    const status = await stat(path, { bigint: true }).catch(() => undefined);
    if (file !== undefined && status?.ino === file.inode && status.dev === file.device) {
      if (status.size < file.size) {
        this.#truncatedMs = clock.monotonic();
        log.warn("another program truncated the audit log; records may be lost", { path, advice: truncationAdvice });
      }
      file.size = Number(status.size);
      return file;
    }
    await this.#closeFile();
    await mkdir(dirname(path), { recursive: true, mode: 0o700 });
    return this.#open();
  }

  async #open(): Promise<OpenFile> {
    const { path, open: openFile = open } = this.#options;
    const existing = await stat(path).catch(() => undefined);
    if (existing?.isFile() === false) throw new Error(`${path} is not a regular file`);
    const handle = await openFile(path, "a+", 0o600);
    try {
      const status = await handle.stat({ bigint: true });
      let size = Number(status.size);
      // A crash can leave a partial line, which must not swallow the next record.
      const last = Buffer.of(newline);
      if (size > 0) await handle.read(last, 0, 1, size - 1);
      if (last[0] !== newline) size += (await handle.write(Buffer.of(newline))).bytesWritten;
      return (this.#file = { handle, device: status.dev, inode: status.ino, size, isNameDurable: false });
    } catch (error) {
      await handle.close();
      throw error;
    }
  }

  async #rotate(file: OpenFile): Promise<OpenFile> {
    const { clock, log, path } = this.#options;
    if (clock.monotonic() < this.#nextRotationMs) return file;
    await file.handle.datasync();
    try {
      await this.#rotating.moveAside();
    } catch (error) {
      log.warn("failed to rotate the audit log; continuing in the same file", { path, error: messageOf(error) });
      this.#nextRotationMs = clock.monotonic() + rotationRetryMs;
      return file;
    }
    this.#rotating.cleanUp();
    return this.#current();
  }

  async #closeFile(): Promise<void> {
    const file = this.#file;
    this.#file = undefined;
    await file?.handle.close();
  }
}

/** Rotation must rename the target of a symbolic link, which may not exist yet. */
async function targetOf(path: string): Promise<string> {
  for (let links = 0; links < linksMax; links++) {
    const target = await readlink(path).catch(() => undefined);
    if (target === undefined) break;
    path = resolve(await realpath(dirname(path)), target);
  }
  return path;
}

function wholeLines(bytes: Uint8Array): Uint8Array {
  return bytes.subarray(0, bytes.lastIndexOf(newline) + 1);
}
