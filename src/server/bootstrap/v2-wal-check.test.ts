import { expect, test } from "vitest";
import { listLogger, type LogLine } from "../../../test/support/peer-cluster.ts";
import { Request } from "../../wire/gen/etcdserverpb/etcdserver.ts";
import { EntryType } from "../../wire/raft/types.ts";
import { checkV2Entries } from "./v2-wal-check.ts";

function check(Path: string, skips: boolean): LogLine[] {
  const lines: LogLine[] = [];
  const data = Request.encode(Request.fromPartial({ ID: 1n, Method: "PUT", Path, Val: "3.5.0" })).finish();
  checkV2Entries([{ type: EntryType.Normal, term: 2, index: 5, data }], { log: listLogger(lines), skips });
  return lines;
}

test("a v2 key in the WAL prevents startup, unless the check is skipped", () => {
  expect(() => check("/1/foo", false)).toThrow("detected disallowed v2 WAL for stage --v2-deprecation=write-only");
  expect(check("/1/foo", true)).toMatchObject([{ level: "warn", fields: { "first-key": "/1/foo" } }]);
});

test("the v2 requests that etcd 3.5 makes itself are accepted", () => {
  expect(check("/0/version", false)).toEqual([]);
});

test.each([{ Method: "QGET" }, { Method: "SYNC" }, { Method: "DELETE" }, { Method: "PUT", PrevExist: true }])(
  "a v2 request that creates no key is accepted: %o",
  (fields) => {
    const data = Request.encode(Request.fromPartial({ ID: 1n, Path: "/1/foo", ...fields })).finish();
    const lines: LogLine[] = [];
    checkV2Entries([{ type: EntryType.Normal, term: 2, index: 5, data }], { log: listLogger(lines), skips: true });
    expect(lines).toEqual([]);
  },
);
