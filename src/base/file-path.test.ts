import { join, posix, resolve, win32 } from "node:path";
import { expect, test } from "vitest";
import { containsPath } from "./file-path.ts";

type Row = [directory: string, path: string, isContained: boolean];

const posixRows: Row[] = [
  ["/data", "/data", true],
  ["/data/", "/data", true],
  ["/data", "/data/", true],
  ["/data//", "/data/a/b", true],
  ["/data", "/other/../data/a", true],
  ["/data", "/data/..a", true],
  ["/data", "/data/.../a", true],
  ["/data", "/data/..\\a", true],
  ["/", "/", true],
  ["/", "/data", true],
  ["/data", "/", false],
  ["/data/a", "/data", false],
  ["/data", "/database", false],
  ["/database", "/data", false],
  ["/data", "/data/../a", false],
  ["/data", "/Data/a", false],
  ["/data", "/data\\a", false],
];

test.each(posixRows)("with POSIX paths, %s contains %s: %s", (directory, path, isContained) => {
  expect(containsPath(directory, path, posix)).toBe(isContained);
});

const windowsRows: Row[] = [
  ...posixRows
    .filter(([, path]) => !/\\|D/.test(path))
    .flatMap(([directory, path, isContained]) =>
      ["C:", "//server/share"].map((root): Row => [
        (root + directory).replaceAll("/", "\\"),
        (root + path).replaceAll("/", "\\"),
        isContained,
      ]),
    ),
  ["C:\\data", "c:\\DATA\\a", true],
  ["C:\\data", "C:/data/a", true],
  ["C:\\İ\\data", "C:\\İ\\data\\a", true],
  ["\\\\server\\share", "\\\\SERVER\\Share\\a", true],
  ["C:\\data", "C:\\backups", false],
  ["C:\\İ\\data", "C:\\İ\\backups", false],
  ["C:\\data", "C:\\data\\..\\a", false],
  ["C:\\data", "D:\\data\\a", false],
  ["C:\\", "D:\\", false],
  ["C:\\data", "\\\\server\\share\\data", false],
  ["\\\\server\\share", "C:\\share", false],
  ["\\\\server\\share", "\\\\server\\share2\\a", false],
  ["\\\\server\\share", "\\\\server2\\share\\a", false],
  ["\\\\?\\C:\\data", "\\\\?\\D:\\data\\a", false],
];

test.each(windowsRows)("with Windows paths, %s contains %s: %s", (directory, path, isContained) => {
  expect(containsPath(directory, path, win32)).toBe(isContained);
});

test("relative paths start at the working directory", () => {
  expect(containsPath("data", resolve("data", "a"))).toBe(true);
  expect(containsPath(resolve("data"), join("data", "a"))).toBe(true);
  expect(containsPath("data", "a")).toBe(false);
});
