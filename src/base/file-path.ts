import { normalize, parse, sep } from "node:path";

/**
 * Normalizes a file path like Go's `filepath.Clean`, without a trailing slash. Only a normalized path can be compared
 * with the result of `join`, or given a suffix to name a sibling.
 */
export function normalizeFilePath(path: string): string {
  const normal = normalize(path);
  return normal.endsWith(sep) && normal !== parse(normal).root ? normal.slice(0, -1) : normal;
}
