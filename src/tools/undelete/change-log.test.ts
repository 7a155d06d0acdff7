import { expect, test } from "vitest";
import { historyFile, type Write } from "../../../test/support/history-file.ts";
import { limitedFiles } from "../../../test/support/limited-files.ts";
import { FileHistory } from "../history/file-history.ts";
import { joinChangeLogs, readChangeLog } from "./change-log.ts";
import { keyVersions } from "./key-versions.ts";
import { keyBytes, prefixScope } from "../history/scope.ts";
import { soleLayout } from "../kubernetes/layout.ts";

test("only keys that change are in memory, including those that change in a gap between two logs", async () => {
  const files = limitedFiles();
  const space = { createFile: files.create(), limits: { tableBytes: 1000, runsPerMerge: 4 } };
  const initial = Array.from({ length: 100 }, (_, key): Write => [`k${key}`, "v"]);
  const [inOlder, inGap, inNewer]: Write[][] = [[["k1", "w"]], [["k2"], ["k3", "w"], ["k4"], ["k4", "w"]], [["k5"]]];
  const { tx } = await historyFile([...initial, ...inOlder, ...inGap, ...inNewer]);
  const scope = prefixScope(keyBytes("k"), soleLayout("/registry"));
  const [ofOlder, ofNewer, ofBoth] = [keyVersions(space), keyVersions(space), keyVersions(space)];
  const older = await readChangeLog(new FileHistory(tx, space, 101n), scope, {
    space,
    oldest: 100n,
    unchanged: ofOlder,
  });
  const newer = await readChangeLog(new FileHistory(tx, space), scope, { space, oldest: 105n, unchanged: ofNewer });
  expect([older, newer].map(({ incarnations }) => incarnations.map(({ key }) => key))).toEqual([["k1"], ["k5"]]);

  const { incarnations } = joinChangeLogs([older, ofOlder], [newer, ofNewer], ofBoth);
  expect(incarnations.map(({ key, created, changed, deleted }) => [key, created, changed, deleted])).toEqual([
    ["k2", 3n, 100n, 102n],
    ["k4", 5n, 100n, 102n],
    ["k5", 6n, 100n, 106n],
    ["k1", 2n, 101n, undefined],
    ["k3", 4n, 105n, undefined],
    ["k4", 105n, 105n, undefined],
  ]);
  expect(files.counts.open).toBe(3);
  for (const keys of [ofOlder, ofNewer, ofBoth]) keys.close();
});
