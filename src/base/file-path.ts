import { normalize, parse, sep } from "node:path";

/**
 * A file's path in its shortest spelling, without a slash at the end, as Go's `filepath.Clean` gives it. Only such a path can be
 * compared with those that `join` makes, or get a suffix to name its neighbour.
 */
export function normalizeFilePath(path: string): string {
  const normal = normalize(path);
  return normal.endsWith(sep) && normal !== parse(normal).root ? normal.slice(0, -1) : normal;
}
