import { expect, test } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import type { Snapshot } from "../../wire/raft/types.ts";
import { checkV2Keys } from "../apply/v2-snapshot.ts";
import { membersAt } from "./bootstrap-checks.ts";

/** A snapshot whose v2 store has these client keys in addition to the membership. */
function snapshotWith(children: Record<string, unknown>): Snapshot {
  const node = (inner: unknown): unknown => ({ Path: "/", Value: "", Children: inner });
  const data = Buffer.from(JSON.stringify({ Root: node({ "0": node({}), "1": node(children) }) }));
  const confState = { voters: [1n], learners: [], votersOutgoing: [], learnersNext: [], autoLeave: false };
  return { data, metadata: { index: 255, term: 2, confState } };
}

const withKey = snapshotWith({ foo: { Path: "/1/foo", Value: "bar", Children: null } });

test("v2 keys are rejected with etcd's message, the snapshot file and the key", () => {
  const lines: string[] = [];
  const { log } = testPlatform(lines);
  expect(() => checkV2Keys(withKey, { snapDir: "/data/snap", log, skips: false })).toThrow(
    "detected disallowed custom content in v2store for stage --v2-deprecation=write-only: " +
      "/data/snap/0000000000000002-00000000000000ff.snap holds /1/foo; ",
  );
  expect(JSON.parse(lines[0])).toMatchObject({ level: "error", msg: "illegal v2store content" });
});

test("--v2-deprecation=write-only-skip-check discards them, with a warning", () => {
  const lines: string[] = [];
  const { log } = testPlatform(lines);
  checkV2Keys(withKey, { snapDir: "/data/snap", log, skips: true });
  expect(lines[0]).toContain("write-only-skip-check is enabled; v2 content detected");
  expect(membersAt(withKey, "/data/snap").list()).toEqual([]);
});

test("a v2 store that holds only the membership passes without a log message", () => {
  const lines: string[] = [];
  const { log } = testPlatform(lines);
  checkV2Keys(snapshotWith({}), { snapDir: "/data/snap", log, skips: false });
  expect(lines).toEqual([]);
});
