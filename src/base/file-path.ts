import nativePath, { normalize, parse, sep } from "node:path";

/**
 * Normalizes a file path like Go's `filepath.Clean`, without a trailing slash. Only a normalized path can be compared
 * with the result of `join`, or given a suffix to name a sibling.
 */
export function normalizeFilePath(path: string): string {
  const normal = normalize(path);
  return normal.endsWith(sep) && normal !== parse(normal).root ? normal.slice(0, -1) : normal;
}

/**
 * Whether `path` is `directory`, or below it. Relative paths start at the working directory, and symbolic links are not followed.
 *
 * @param syntax - `path.win32` or `path.posix`, instead of this system's.
 */
export function containsPath(directory: string, path: string, syntax = nativePath): boolean {
  const route = syntax.relative(directory, path);
  // On Windows, no relative path leads to another drive or server.
  return !syntax.isAbsolute(route) && route.split(syntax.sep)[0] !== "..";
}
