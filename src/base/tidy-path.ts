import { normalize } from "node:path";

/**
 * A file's path in its shortest spelling, without a slash at the end, as Go's `filepath.Clean` gives it. Only such a path can be
 * compared with those that `join` makes, or get a suffix to name its neighbour.
 */
export function tidyPath(path: string): string {
  return normalize(path).replace(/(?<=.)\/$/s, "");
}
