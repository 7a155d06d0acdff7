import { expect, test } from "vitest";
import { historyFile, type Write } from "../../../test/support/history-file.ts";
import { limitedFiles } from "../../../test/support/limited-files.ts";
import { equalBytes } from "../../base/bytes.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { leadsTo, readCheckpoint } from "./checkpoint.ts";
import { FileHistory } from "./file-history.ts";
import { prefixRange } from "./history.ts";

const allKeys = prefixRange(new Uint8Array());
const limits = { tableBytes: 1000, runsPerMerge: 4 };
const base = Array.from({ length: 300 }, (_, row): Write => [`k${(row * 7) % 100}`, row % 11 ? `v${row}` : undefined]);

test.each([false, true])("a file's keys are sorted outside memory (keysOnly: %s)", async (keysOnly) => {
  const files = limitedFiles();
  const { tx, keys } = await historyFile(base);
  const history = new FileHistory(tx, { createFile: files.create(), limits });
  const read = [];
  for await (const kv of history.read(allKeys, history.newest, { keysOnly })) read.push(KeyValue.encode(kv).finish());
  const expected = [...keys.keys()]
    .sort()
    .map((key) => ({ ...keys.get(key)!, ...(keysOnly && { value: Buffer.of() }) }));
  expect(read).toEqual(expected.map((kv) => KeyValue.encode(kv).finish()));
  expect(files.counts.writes).toBeGreaterThan(10);
  expect(files.counts.open).toBe(0);
});

test.each<[string, Write[], Write[], boolean]>([
  ["the same writes", [["a", "1"]], [["a", "1"]], true],
  ["later puts and deletions", [], [["a", "1"], ["k1", "1"], ["k2"], ["k99"], ["k3"], ["k3", "1"], ["z", "1"]], true],
  ["another value", [["k1", "1"]], [["k1", "2"]], false],
  ["another version", [["k1", "1"]], [["k2", "1"]], false],
  ["an extra key in the backup", [["k0"]], [["k99"]], false],
  ["a missing key", [["k1"]], [["a"], ["a"]], false],
  ["a missing last key", [["k99"]], [["a"], ["a"]], false],
  ["an extra last key at the same revision", [["z", "1"]], [["a"]], false],
])("a backup is compared with a checkpoint outside memory: %s", async (_, ofBackup, ofCluster, isExpected) => {
  const files = limitedFiles();
  const space = { createFile: files.create(), limits };
  const backup = new FileHistory((await historyFile([...base, ...ofBackup])).tx, space);
  const cluster = new FileHistory((await historyFile([...base, ...ofCluster])).tx, space);
  const checkpoint = await readCheckpoint(cluster, space, allKeys, cluster.newest);
  expect(files.counts.open).toBe(1);
  for (let round = 0; round < 2; round++) expect(await leadsTo(backup, checkpoint)).toBe(isExpected);
  checkpoint.keys.close();
  expect(files.counts.open).toBe(0);
});

test("located keys have the values that a search finds, whichever revision wrote the first of them", async () => {
  const history = new FileHistory((await historyFile(base)).tx, { createFile: limitedFiles().create() });
  const all = await Array.fromAsync(history.read(allKeys, 250n));
  for (const { modRevision: first } of all) {
    const located = all.filter(({ modRevision }) => modRevision >= first && (modRevision - first) % 3n === 0n);
    const filter = (key: Uint8Array): boolean => located.some((kv) => equalBytes(kv.key, key));
    expect(await Array.fromAsync(history.read(allKeys, 250n, { filter, located }))).toEqual(located);
  }
});
