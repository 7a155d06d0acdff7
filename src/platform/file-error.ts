/** Formats file errors as Go does: `open backup.db: no such file or directory`. */
import { DiskError } from "./disk.ts";

const reasons: Readonly<Record<string, string>> = {
  EACCES: "permission denied",
  EBUSY: "device or resource busy",
  EDQUOT: "disk quota exceeded",
  EEXIST: "file exists",
  EFBIG: "file too large",
  EIO: "input/output error",
  EISDIR: "is a directory",
  EMFILE: "too many open files",
  ENAMETOOLONG: "file name too long",
  ENOENT: "no such file or directory",
  ENOSPC: "no space left on device",
  ENOTDIR: "not a directory",
  EPERM: "operation not permitted",
  EROFS: "read-only file system",
  EXDEV: "invalid cross-device link",
};

/** Runs `work`, wrapping a system error in one that names the operation and the file. */
export function describingFailure<Value>(operation: string, path: string, work: () => Value): Value {
  try {
    return work();
  } catch (error) {
    throw describeFailure(operation, path, error);
  }
}

/** Rewrites a {@link DiskError} with a known code in Go's format. Returns any other error unchanged. */
export function describeFailure(operation: string, path: string, error: unknown): unknown {
  if (!(error instanceof DiskError) || reasons[error.code] === undefined) return error;
  return new Error(`${operation} ${path}: ${reasons[error.code]}`, { cause: error });
}

/** The first {@link DiskError} in the chain of `error` and its causes. */
export function findDiskError(error: unknown): DiskError | undefined {
  const seen = new Set<Error>();
  for (let next: unknown = error; next instanceof Error && !seen.has(next); next = next.cause) {
    if (next instanceof DiskError) return next;
    seen.add(next);
  }
  return undefined;
}

export function isVolumeFull(error: unknown): boolean {
  return ["ENOSPC", "EDQUOT"].includes(findDiskError(error)?.code ?? "");
}
