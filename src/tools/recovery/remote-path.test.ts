import { expect, test } from "vitest";
import { formatRemotePath, parseRemotePath } from "./remote-path.ts";

const disk = { exists: (path: string) => path === "here:too" };

test("remote paths use scp's syntax", () => {
  const paths = [
    "node1:/var/lib/etcd",
    "root@10.0.0.1:/a b",
    "node1:data",
    "root@[fd00::5]:/data",
    "me@corp@node1:/x:y",
  ];
  for (const text of paths) expect(formatRemotePath(parseRemotePath(disk, text)!)).toBe(text);
  expect(parseRemotePath(disk, "root@[fd00::5]:")).toEqual({ host: "root@fd00::5", path: "." });
});

test("a path that exists locally, or has a slash before its colon, is local", () => {
  for (const text of ["here:too", "./a:b", "/a:b", "a/b:c", "C:\\data", "backup.db", ":x"]) {
    expect(parseRemotePath(disk, text), text).toBeUndefined();
  }
});

test("a host that ssh or a shell would misinterpret is rejected", () => {
  for (const host of ["-oProxyCommand=x", "$(x)", "a b", "u'@h", "-l@h", "h;x", "[-x]"]) {
    expect(() => parseRemotePath(disk, `${host}:/data`), host).toThrow(`${host} is not a valid host`);
  }
  expect(() => parseRemotePath(disk, "h:/a\nb")).toThrow("cannot hold a line break");
});
