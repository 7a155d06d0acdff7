import { expect, test } from "vitest";
import type { HandledCall } from "../../grpc/calls.ts";
import { diagnosticHeader } from "../../wire/diagnostic-header.ts";
import { DiagnosticCalls } from "./diagnostic-calls.ts";

function callOf(path: string, fields: object = {}, isMarked = true): HandledCall {
  const metadata = (name: string): string | undefined => (isMarked && name === diagnosticHeader ? "true" : undefined);
  const method = { path, service: path.split("/")[1] };
  return { method, metadata, totalReceivedBytes: 0, totalSentBytes: 1_000, ...fields } as HandledCall;
}

function rangeOf(key: string, rangeEnd: string, countOnly: boolean): HandledCall {
  const request = { key: Buffer.from(key), rangeEnd: Buffer.from(rangeEnd), countOnly };
  return callOf("/etcdserverpb.KV/Range", { request });
}

test.each([
  ["a statistics call", callOf("/quoratepb.Statistics/Health", {}, false), true],
  ["a marked Status", callOf("/etcdserverpb.Maintenance/Status"), true],
  ["the quorum probe", rangeOf("health", "", true), true],
  ["an unmarked Status", callOf("/etcdserverpb.Maintenance/Status", {}, false), false],
  ["a marked put", callOf("/etcdserverpb.KV/Put"), false],
  ["a marked read of a value", rangeOf("health", "", false), false],
  ["a marked count of a range", rangeOf("health", "\0", true), false],
  ["a marked count of another key", rangeOf("other", "", true), false],
])("whether %s is omitted", (_, call, isOmitted) => {
  expect(new DiagnosticCalls({ monotonic: () => 0 }).omits(call, 1)).toBe(isOmitted);
});

test("polls are omitted indefinitely, and floods, large responses and long scans are counted", () => {
  /** The share of the calls of ten minutes that is omitted. */
  const omitted = (call: HandledCall, perSecond: number, tookMs: number): number => {
    let [nowMs, count] = [0, 0];
    const calls = new DiagnosticCalls({ monotonic: () => nowMs });
    for (; nowMs < 600_000; nowMs += 1000 / perSecond) count += Number(calls.omits(call, tookMs));
    return count / (600 * perSecond);
  };
  const status = callOf("/etcdserverpb.Maintenance/Status");
  expect(omitted(status, 10, 5_000)).toBe(1);
  expect(omitted(status, 500, 1)).toBeLessThan(0.05);
  expect(omitted(callOf("/quoratepb.Statistics/Heat", { totalSentBytes: 500_000 }), 10, 1)).toBeLessThan(0.05);
  expect(omitted(callOf("/etcdserverpb.Maintenance/HashKV"), 1, 1_000)).toBeLessThan(0.15);
});
