import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import type { FailureReason, KvRequest, Operation, Outcome, Request, Result } from "../history/history.ts";
import { checkHistory } from "./check-history.ts";
import { EtcdModel } from "./etcd-model.ts";
import { checkLinearizability } from "./linearizability.ts";

const put = (value: string, lease?: string): KvRequest => ({ kind: "put", key: "a", value, lease });
const touch: KvRequest = { kind: "put", key: "a", value: "", ignoresValue: true };
const getAt = (revision: number): KvRequest => ({ kind: "range", key: "a", revision });
const txn = (...success: KvRequest[]): KvRequest => ({ kind: "txn", compare: [], success, failure: [] });
const compact = (revision: number): Request => ({ kind: "compact", revision });
const grant: Request = { kind: "leaseGrant", lease: "7", ttlSeconds: 5 };
const revoke: Request = { kind: "leaseRevoke", lease: "7" };

const ok = (result: Result): Outcome => ({ kind: "ok", result });
const failed = (reason: FailureReason): Outcome => ({ kind: "failed", reason, message: reason });
const written = (revision: number): Outcome => ok({ kind: "put", revision });
const done = ok({ kind: "compact", revision: 0 });
const unknown: Outcome = { kind: "unknown", message: "timeout" };

function during(call: number, end: number, request: Request, outcome: Outcome): Operation {
  return { client: 1, call, return: outcome.kind === "unknown" ? null : end, request, outcome };
}

function checkersOf(...operations: Operation[]): string[] {
  const leases = { clockDrift: 0, quietSince: Infinity, slackMs: 0 };
  const { violations, isUndecided } = checkHistory({ operations, watches: [] }, { leases });
  expect(isUndecided).toBe(false);
  return violations.map(({ checker }) => checker);
}

test.each<[string, Request, Outcome, Request, FailureReason, string]>([
  ["a range", put("1"), written(2), getAt(2), "futureRevision", "linearizability"],
  ["a top-level range", put("1"), written(2), txn(getAt(2), put("2")), "futureRevision", "linearizability"],
  ["a nested range", put("1"), written(2), txn(txn(getAt(2)), put("2")), "futureRevision", "linearizability"],
  ["a put that keeps the value", put("1"), written(2), txn(touch), "keyNotFound", "linearizability"],
  ["a put with a lease", grant, done, txn(put("1", "7")), "leaseNotFound", "leases"],
  ["a revocation", grant, done, revoke, "leaseNotFound", "leases"],
])("the error of %s is valid only until the write is acknowledged", (_, write, outcome, request, reason, checker) => {
  const first = during(0, 10, write, outcome);
  expect(checkersOf(first, during(5, 12, request, failed(reason)))).toEqual([]);
  expect(checkersOf(first, during(11, 12, request, failed(reason)))).toEqual([checker]);
});

test("a lease may be missing after its TTL, but a keep-alive must find it earlier", () => {
  const keepAlive: Request = { kind: "leaseKeepAlive", lease: "7" };
  const expired = ok({ kind: "leaseKeepAlive", revision: 0, ttlSeconds: 0 });
  const first = during(0, 10, grant, done);
  expect(checkersOf(first, during(5_000, 5_001, put("1", "7"), failed("leaseNotFound")))).toEqual([]);
  expect(checkersOf(first, during(5_000, 5_001, keepAlive, expired))).toEqual([]);
  expect(checkersOf(first, during(4_000, 4_001, keepAlive, expired))).toEqual(["leases"]);
});

test('"lease already exists" needs a grant that may have happened, and no later revocation', () => {
  const again = during(20, 21, grant, failed("leaseExists"));
  expect(checkersOf(again)).toEqual(["linearizability"]);
  expect(checkersOf(during(0, 1, grant, unknown), again)).toEqual([]);
  expect(checkersOf(during(0, 1, grant, done), during(2, 3, revoke, done), again)).toEqual(["linearizability"]);
});

test('"compacted" is returned exactly for revisions before a compaction', () => {
  const first = during(0, 1, put("1"), written(2));
  const rejected = during(4, 5, txn(getAt(1), put("2")), failed("compacted"));
  const served = during(4, 5, getAt(1), ok({ kind: "range", revision: 2, pairs: [], count: 0 }));
  expect(checkersOf(first, rejected)).toEqual(["linearizability"]);
  expect(checkersOf(first, during(2, 3, compact(2), unknown), rejected)).toEqual([]);
  expect(checkersOf(first, served)).toEqual([]);
  expect(checkersOf(first, during(2, 3, compact(2), done), served)).toEqual(["linearizability"]);
});

test("a rejected transaction must have no effect", () => {
  const before = [during(0, 1, put("1"), written(2)), during(2, 3, txn(getAt(9), put("2")), failed("futureRevision"))];
  expect(checkersOf(...before, during(4, 5, put("3"), written(3)))).toEqual([]);
  expect(checkersOf(...before, during(4, 5, put("3"), written(4)))).toEqual(["linearizability"]);
});

test("a range inside a transaction must return the pairs of its revision", () => {
  const read = (value: string): Operation => {
    const pairs = [{ key: "a", value, createRevision: 2, modRevision: 2, version: 1, lease: "0" }];
    const responses = [{ kind: "range", revision: 0, pairs, count: 1 } as const];
    return during(4, 5, txn(getAt(2)), ok({ kind: "txn", revision: 3, succeeded: true, responses }));
  };
  const writes = [during(0, 1, put("1"), written(2)), during(2, 3, put("2"), written(3))];
  expect(checkersOf(...writes, read("1"))).toEqual([]);
  expect(checkersOf(...writes, read("2"))).toEqual(["stale reads"]);
});

test("every history of the model is linearizable, however its errors overlap other operations", async () => {
  const revision = fc.integer({ min: 1, max: 8 });
  const request = fc.oneof(
    fc.constantFrom<Request>(put("1"), put("2", "7"), touch, { kind: "delete", key: "a" }, grant, revoke),
    fc.constantFrom<Request>(put("3"), txn(txn(touch))),
    revision.chain((at) => fc.constantFrom(getAt(at), txn(getAt(at), put("4", "7")), compact(at))),
  );
  const margin = fc.double({ min: 0.1, max: 4, noNaN: true });
  await fc.assert(
    fc.property(fc.array(fc.tuple(request, margin, margin, fc.nat(4)), { maxLength: 20, size: "max" }), (steps) => {
      const model = new EtcdModel();
      const operations = steps.map(([each, before, after, roll], at) => {
        const step = model.step(each);
        const outcome = "rejected" in step ? failed(step.rejected[0]) : ok(step.result);
        return during(at - before, at + after, each, roll === 0 ? unknown : outcome);
      });
      expect(checkLinearizability(operations).kind).toBe("linearizable");
    }),
    { numRuns: fullOr(300, 60) },
  );
});
