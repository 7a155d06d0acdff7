import { expect, test } from "vitest";
import type { Operation, RangeRequest, WatchEvent } from "../history/history.ts";
import { checkDurability } from "./durability.ts";
import { checkStaleReads } from "./stale-reads.ts";

const put = (key: string, modRevision: number, version: number): WatchEvent => ({
  type: "put",
  key,
  value: `v${modRevision}`,
  modRevision,
  createRevision: modRevision - version + 1,
  version,
});
const effects = new Map<number, WatchEvent[]>([
  [2, [put("a", 2, 1)]],
  [3, [put("a", 3, 2)]],
  [4, [{ type: "delete", key: "a", modRevision: 4 }]],
]);

function read(request: Partial<RangeRequest>, revision: number, modRevision?: number): Operation {
  const pairs =
    modRevision === undefined
      ? []
      : [{ key: "a", value: `v${modRevision}`, createRevision: 2, modRevision, version: modRevision - 1, lease: "0" }];
  return {
    client: 1,
    call: 0,
    return: 1,
    request: { kind: "range", key: "a", ...request },
    outcome: { kind: "ok", result: { kind: "range", revision, pairs, count: pairs.length } },
  };
}

const problems = (...reads: Operation[]): string[] =>
  checkStaleReads(reads, { effects, finalRevision: 4 }).map(({ message }) => message);

test("reads that match a past state are valid", () => {
  expect(problems(read({ revision: 2 }, 4, 2), read({ revision: 3 }, 4, 3), read({ isSerializable: true }, 4))).toEqual(
    [],
  );
  expect(problems(read({ isSerializable: true }, 2, 2))).toEqual([]);
});

test("a read that does not match its revision, or reports a nonexistent revision, is a violation", () => {
  expect(problems(read({ revision: 2 }, 4, 3))[0]).toContain("at revision 2");
  expect(problems(read({ isSerializable: true }, 4, 3))[0]).toContain("at revision 4");
  expect(problems(read({ isSerializable: true }, 9, 3))[0]).toContain("never existed");
});

test("a read may fail as compacted only if its revision was compacted", () => {
  const compact: Operation = {
    client: 1,
    call: 0,
    return: 1,
    request: { kind: "compact", revision: 3 },
    outcome: { kind: "ok", result: { kind: "compact", revision: 0 } },
  };
  const rejected = (revision: number): Operation => ({
    client: 1,
    call: 2,
    return: 3,
    request: { kind: "range", key: "a", revision },
    outcome: { kind: "failed", reason: "compacted", message: "" },
  });
  expect(problems(compact, rejected(2))).toEqual([]);
  expect(problems(compact, rejected(3))[0]).toContain("no compaction reached it");
});

test("an acknowledged write after the final revision, or a revision assigned twice, is a lost write", () => {
  const write = (revision: number): Operation => ({
    client: 1,
    call: 0,
    return: 1,
    request: { kind: "put", key: "a", value: "x" },
    outcome: { kind: "ok", result: { kind: "put", revision } },
  });
  expect(checkDurability([write(2), write(3)], 3)).toEqual([]);
  expect(checkDurability([write(2), write(4)], 3)[0].message).toContain("is lost");
  expect(checkDurability([write(2), write(2)], 3)[0].message).toContain("assigned to two");
});
