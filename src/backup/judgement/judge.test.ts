import { expect, test } from "vitest";
import type { BackupMetadata } from "../catalog.ts";
import type { Base, Note } from "../repository/keys.ts";
import { neverVerified } from "../repository/verification.ts";
import { judge, type StoredBackup } from "./judge.ts";

function snapshot(revision: number, record: Partial<BackupMetadata> = {}): StoredBackup {
  const key = `etcd-r${revision}.db`;
  return { key, revision, timeMs: revision, record: { sequence: revision, ...record } as BackupMetadata };
}

function baseAt(index: number): Base {
  return { key: `base-${index}`, index, revision: index, timeMs: index, size: 1, isEncrypted: false };
}

const bases = [baseAt(10), baseAt(20)];
const mismatch: Note = { kind: "mismatch", index: 10, laterIndex: 20 };

test.each<[string, StoredBackup, Note[], string]>([
  ["without a mismatch", snapshot(30), [], "good"],
  ["after a mismatch", snapshot(30), [mismatch], "bad"],
  ["between the sides of a mismatch", snapshot(15), [mismatch], "bad"],
  ["before a mismatch", snapshot(9), [mismatch], "good"],
  ["that a peer confirms", snapshot(30, { witnessed: true }), [mismatch], "good"],
])("a snapshot beside a timeline, %s", (_, own, notes, verdict) => {
  expect(judge({ snapshot: own, others: [], timelines: [{ id: "t", bases, notes }] }).verdict).toBe(verdict);
});

test("a snapshot without row checks inherits the open difference of the one before it", () => {
  const first = snapshot(1, { rowChecks: "a" });
  const retained = [first.key];
  const differing = snapshot(2, { rowChecks: "b", retained, differsFrom: { name: first.key, revision: 1 } });
  const own = snapshot(3, { retained });
  expect(judge({ snapshot: own, others: [first, differing] }).cause).toBe("mismatch");
  expect(judge({ snapshot: own, others: [differing] }).verdict).toBe("good");
  expect(judge({ snapshot: own, others: [first, snapshot(2, { rowChecks: "b", retained })] }).verdict).toBe("good");
});

test.each([
  [10, 10, false],
  [10, 11, false],
  [10, 12, true],
  [10, 25, true],
  [20, 25, false],
])("a replay from index %i to %i over a corrupt entry 12 is damaged: %s", (from, to, isDamaged) => {
  const notes: Note[] = [{ kind: "gap", first: 12, index: 12 }];
  const timeline = { id: "t", bases, notes, verification: neverVerified, earlier: [] };
  expect(judge({ timeline, base: baseAt(from), end: baseAt(to) }).cause === "damaged").toBe(isDamaged);
});
