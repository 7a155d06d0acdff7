import { expect, test } from "vitest";
import { backupName } from "../catalog.ts";
import { type ObjectStore, StoreError } from "../store/object-store.ts";
import { encryptionOf, PlainDataError, type PlainWrite, requirePlainRepository } from "./encryption.ts";
import { baseKey, manifestKey, segmentKey } from "./keys.ts";
import { summarizeTimelines } from "./timeline-summary.ts";

const [plain, age] = [false, true];
const timeOf = (second: number): number => Date.UTC(2027, 0, 1) + 1000 * second;
const idOf = (timeline: number): string => `00000${timeline}-0000000${timeline}`;

function snapshot(isEncrypted: boolean, second: number, revision = second, clusterId = "a"): string[] {
  const name = backupName(clusterId, new Date(timeOf(second)).toISOString(), revision, isEncrypted);
  return [name, `${name}.json`];
}

function base(isEncrypted: boolean, timeline: number, index: number, second = index): string {
  return baseKey(idOf(timeline), { index, revision: index, timeMs: timeOf(second), member: "1", isEncrypted });
}

function segment(isEncrypted: boolean, timeline: number, index: number, second = index): string {
  const names = { member: "1", fingerprint: "0".repeat(16), digest: "0".repeat(32) };
  const position = { first: index, index, term: 1, revision: index, timeMs: timeOf(second) };
  return segmentKey(idOf(timeline), { ...names, ...position, isEncrypted });
}

/** Its objects have no contents. */
function storeOf(keys: readonly string[]): ObjectStore {
  const below = (folder: string): string[] => keys.filter((key) => key.startsWith(folder)).sort();
  const reads: Pick<ObjectStore, "url" | "get" | "list" | "children"> = {
    url: "repository",
    async *get() {
      yield await Promise.resolve(new Uint8Array(0));
    },
    async *list(folder, { after = "" } = {}) {
      yield* await Promise.resolve(below(folder).flatMap((key) => (key > after ? { key, size: 1 } : [])));
    },
    children: (folder) =>
      Promise.resolve([...new Set(below(folder).map((key) => key.slice(folder.length).replace(/\/.*/, "/")))]),
  };
  return reads as ObjectStore;
}

const writes: Record<string, PlainWrite> = {
  snapshot: { kind: "snapshot" },
  new: { kind: "timeline" },
  first: { kind: "timeline", id: idOf(1) },
};

test.each<[string, (string | string[])[], string]>([
  ["nothing", [], ""],
  ["plain data", [snapshot(plain, 1), base(plain, 1, 2), segment(plain, 1, 3)], ""],
  ["an encrypted snapshot", [snapshot(plain, 1), snapshot(age, 2)], "snapshot new first"],
  ["a plain snapshot after an encrypted one", [snapshot(age, 1), snapshot(plain, 2)], ""],
  ["an encrypted snapshot from a slow clock", [snapshot(plain, 9, 1), snapshot(age, 2)], "snapshot new first"],
  ["another cluster's old encrypted snapshot", [snapshot(age, 1, 99, "b"), snapshot(plain, 2)], ""],
  ["an encrypted snapshot without its record", [snapshot(age, 1)[0]], "snapshot new first"],
  ["an encrypted snapshot that was moved away", [snapshot(age, 1)[1]], "snapshot new first"],
  ["a snapshot that was decrypted later", [snapshot(age, 1)[1], snapshot(plain, 1)[0]], "snapshot new first"],
  ["a snapshot that was encrypted later", [snapshot(plain, 1)[1], snapshot(age, 1)[0]], ""],
  ["an encrypted segment", [base(plain, 1, 1), segment(age, 1, 2)], "snapshot new first"],
  ["an encrypted base", [segment(plain, 1, 2), base(plain, 1, 2), base(age, 1, 2, 3)], "snapshot new first"],
  ["a plain base after encrypted ones", [segment(age, 1, 2), base(age, 1, 2), base(plain, 1, 2, 3)], ""],
  ["an empty timeline after an encrypted one", [base(age, 1, 1), manifestKey(idOf(2))], "snapshot new first"],
  ["a plain timeline after an encrypted one", [base(age, 1, 1), base(plain, 2, 2)], ""],
  ["an encrypted timeline from a slow clock", [base(plain, 1, 9), base(age, 2, 1)], "snapshot new first"],
  ["an encrypted timeline that outlasts a later one", [segment(age, 1, 9), base(plain, 2, 2)], "snapshot new first"],
  ["a plain snapshot after an encrypted timeline", [base(age, 1, 1), snapshot(plain, 5)], "new first"],
  ["a plain timeline after an encrypted snapshot", [snapshot(age, 1), base(plain, 1, 5)], "snapshot"],
  ["an encrypted snapshot after a plain timeline", [base(plain, 1, 1), snapshot(age, 5)], "snapshot new first"],
])("the plain writes that are refused in a repository with %s", async (_, keys, expected) => {
  const refused = [];
  for (const [name, write] of Object.entries(writes)) {
    const error = await requirePlainRepository(storeOf(keys.flat()), write).catch((error: unknown) => error);
    if (error === undefined) continue;
    expect(error).toBeInstanceOf(PlainDataError);
    refused.push(name);
  }
  expect(refused.join(" ")).toBe(expected);
});

test("credentials that cannot list may write a snapshot, but an outage permits nothing", async () => {
  const failing = (isTransient: boolean): ObjectStore => ({
    ...storeOf([]),
    children: () => Promise.reject(new StoreError("failed", isTransient)),
  });
  await requirePlainRepository(failing(false), writes["snapshot"]);
  await expect(requirePlainRepository(failing(false), writes["new"])).rejects.toThrow("failed");
  for (const write of Object.values(writes))
    await expect(requirePlainRepository(failing(true), write)).rejects.toThrow("failed");
});

const long = (plainIndex: number): string[] =>
  Array.from({ length: 5_100 }, (_, at) => segment(at + 1 !== plainIndex, 1, at + 1));

test.each<[string[], boolean, string]>([
  [[base(plain, 1, 1), segment(plain, 1, 2)], false, "none"],
  [[base(age, 1, 1), segment(age, 1, 2)], false, "all"],
  [[base(age, 1, 1), base(plain, 1, 2), base(age, 1, 3)], false, "mixed"],
  [[base(age, 1, 1), segment(plain, 1, 2), segment(age, 1, 3)], false, "mixed"],
  [[base(age, 1, 1), ...long(5_050)], false, "bases"],
  [[base(age, 1, 1), ...long(5_050)], true, "mixed"],
])("timeline %# is called encrypted only if all of it is", async (keys, isScan, expected) => {
  const store = storeOf(keys);
  const [summary] = (await summarizeTimelines(store)).summaries;
  expect(await encryptionOf(store, summary, isScan)).toBe(expected);
});
