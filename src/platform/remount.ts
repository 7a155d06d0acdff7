/**
 * Moves an open file to a new mount of its volume. Equal contents or inode numbers do not show that the path leads to the same
 * file, because a copy has them too. The proof is a write: bytes written to the open file must be readable at the path.
 *
 * The file then continues on the new mount, whose caches would otherwise miss its writes and show a restart an older state.
 */
import { equalBytes } from "../base/bytes.ts";
import type { Clock } from "./clock.ts";
import { type Disk, DiskError, type DiskFile } from "./disk.ts";

export const PROBE_BYTES = 16;

export interface Reopening {
  /** Nothing may write to it meanwhile. */
  readonly file: DiskFile;
  readonly path: string;
  /** The position of {@link PROBE_BYTES} zeros that no reader of the format interprets, because a crash may leave the probe there. */
  readonly probeAt: number;
  /** Runs after the proof, and may throw to leave the file on the old mount. */
  readonly accept?: (reopened: DiskFile) => Promise<void>;
}

/** Writes to the file at `path` only after the proof. @throws {DiskError} `file` is then still open on the old mount. */
export async function reopenIfSame(
  { disk, clock }: { readonly disk: Disk; readonly clock: Clock },
  { file, path, probeAt, accept }: Reopening,
): Promise<void> {
  // Differs from the probe of an earlier attempt, which a copy may contain.
  const probe = new Uint8Array(Float64Array.of(clock.now(), clock.monotonic()).buffer);
  const [found, zeros] = [new Uint8Array(PROBE_BYTES), new Uint8Array(PROBE_BYTES)];
  let reopened: DiskFile | undefined;
  // An overlay copies a file when it is first opened for writing, and that copy must not contain the probe.
  await (await disk.openAsync(path, "write")).closeAsync();
  try {
    try {
      await writeDurably(file, probe, probeAt);
      // Network file systems revalidate their cached pages when a file is opened.
      reopened = await disk.openAsync(path, "write");
      await reopened.read(found, probeAt);
    } finally {
      await writeDurably(file, zeros, probeAt);
    }
    if (!equalBytes(found, probe)) throw notSameFile(path, "is another file than the one that this member has open");
    await accept?.(reopened);
    // The new mount has cached the probe.
    await writeDurably(reopened, zeros, probeAt);
    file.takeOver(reopened);
  } finally {
    await reopened?.closeAsync();
  }
}

export function notSameFile(path: string, finding: string): DiskError {
  return new DiskError("ESTALE", path, `${path} ${finding}`);
}

async function writeDurably(file: DiskFile, bytes: Uint8Array, position: number): Promise<void> {
  await file.write(bytes, position);
  await file.datasync();
}
