import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/index.ts";
import { RequestIds } from "./ids.ts";
import { ReadIndex } from "./read-index.ts";

function setup(): {
  reads: ReadIndex;
  requests: Uint8Array[];
  confirmedRounds: number[];
  read: () => { outcome: string | undefined };
} {
  const requests: Uint8Array[] = [];
  const confirmedRounds: number[] = [];
  let rounds = 0;
  const reads = new ReadIndex({
    ids: new RequestIds(1n, 1_000),
    log: createStderrLogger("fatal"),
    timeoutMs: 7_000,
    requestIndex: (context) => requests.push(context),
    beginRound: () => ({ term: 1, monotonicMs: ++rounds, wallMs: 0 }),
    roundConfirmed: ({ monotonicMs }) => confirmedRounds.push(monotonicMs),
  });
  const read = (): { outcome: string | undefined } => {
    const state: { outcome: string | undefined } = { outcome: undefined };
    reads.add((error) => (state.outcome = error?.reason ?? "served"));
    return state;
  };
  return { reads, requests, confirmedRounds, read };
}

test("reads of one cycle share one request, and are served when their index is applied", () => {
  const { reads, requests, read } = setup();
  const first = read();
  const second = read();
  reads.start(0);
  expect(requests).toHaveLength(1);
  reads.confirm(requests[0], 5);
  reads.release(4);
  expect(first.outcome).toBeUndefined();
  reads.release(5);
  expect([first.outcome, second.outcome]).toEqual(["served", "served"]);
});

test("a leadership check does not wait for the applied index, and is notified of failures", () => {
  const { reads, requests } = setup();
  const results: string[] = [];
  const check = (): void => reads.addCheck((error) => results.push(error?.reason ?? "leads"));
  check();
  reads.start(0);
  expect(results).toEqual([]);
  reads.confirm(requests[0], 5);
  expect(results).toEqual(["leads"]);
  check();
  reads.start(0);
  check();
  reads.leaderChanged(0);
  reads.failAll("stopped");
  expect(results).toEqual(["leads", "leaderChanged", "stopped"]);
});

test("a read that arrives while a request is in flight is not served by that request's response", () => {
  const { reads, requests, read } = setup();
  const early = read();
  reads.start(0);
  const late = read();
  reads.start(0);
  expect(requests).toHaveLength(1);
  reads.confirm(requests[0], 1);
  reads.release(1);
  expect([early.outcome, late.outcome]).toEqual(["served", undefined]);
  reads.start(1);
  reads.confirm(requests[1], 2);
  reads.release(2);
  expect(late.outcome).toBe("served");
});

test("a request without a response is retried with a new ID, and a response to either completes it", () => {
  const { reads, requests, confirmedRounds, read } = setup();
  const state = read();
  reads.start(0);
  reads.tick(499);
  expect(requests).toHaveLength(1);
  reads.tick(500);
  expect(requests).toHaveLength(2);
  expect(requests[0]).not.toEqual(requests[1]);
  reads.confirm(requests[0], 3);
  reads.release(3);
  expect(state.outcome).toBe("served");
  reads.confirm(requests[1], 9);
  expect(reads.slow).toBe(1);
  // The response only proves leadership as of the first request.
  expect(confirmedRounds).toEqual([1]);
});

test("after a leader change the request is repeated, and the old leader's response is ignored", () => {
  const { reads, requests, confirmedRounds, read } = setup();
  const state = read();
  reads.start(0);
  reads.leaderChanged(100);
  expect(requests).toHaveLength(2);
  reads.confirm(requests[0], 1);
  reads.release(1);
  expect(state.outcome).toBeUndefined();
  reads.confirm(requests[1], 2);
  reads.release(2);
  expect(state.outcome).toBe("served");
  // The old round proves nothing about the new leader.
  expect(confirmedRounds).toEqual([2]);
});

test("a leader change does not extend the timeout of a read", () => {
  const { reads, read } = setup();
  const state = read();
  reads.start(0);
  reads.leaderChanged(6_900);
  reads.tick(7_000);
  expect(state.outcome).toBe("timeout");
});

test("a read fails with the matching reason on timeout and at shutdown", () => {
  const { reads, read } = setup();
  const tooLong = read();
  reads.start(0);
  reads.tick(7_000);
  expect(tooLong.outcome).toBe("timeout");
  const attempted = read();
  reads.start(7_001);
  const waiting = read();
  reads.failAll("stopped");
  expect([attempted.outcome, waiting.outcome]).toEqual(["stopped", "stopped"]);
  expect(reads.failed).toBe(2);
});

test("a response with an unknown ID completes no read", () => {
  const { reads, read } = setup();
  const state = read();
  reads.start(0);
  reads.confirm(new Uint8Array(8), 100);
  reads.release(100);
  expect(state.outcome).toBeUndefined();
});

test("a tick drops the reads of cancelled calls, wherever they wait", () => {
  const { reads, requests, read } = setup();
  const owner = { cancelled: false };
  const outcomes: (string | undefined)[] = [];
  const add = (): void => reads.add((error) => outcomes.push(error?.reason), owner);
  add();
  const other = read();
  reads.start(0);
  reads.confirm(requests[0], 5);
  add();
  reads.start(0);
  add();
  reads.tick(1);
  expect(outcomes).toEqual([]);
  owner.cancelled = true;
  reads.tick(2);
  reads.release(5);
  reads.failAll("stopped");
  expect([...outcomes, other.outcome]).toEqual(["contextCanceled", "contextCanceled", "contextCanceled", "served"]);
});

test.each([100, 3_000, 6_900])(
  "a read that arrives %i ms into an attempt without a quorum times out after 7 s",
  (arrivalMs) => {
    const { reads, read } = setup();
    reads.addCheck(() => undefined);
    let late: ReturnType<typeof read> | undefined;
    let nowMs = 0;
    for (; late?.outcome === undefined; nowMs += 100) {
      if (nowMs === arrivalMs) late = read();
      reads.tick(nowMs);
      reads.start(nowMs);
    }
    expect([late.outcome, nowMs - 100 - arrivalMs]).toEqual(["timeout", 7_000]);
  },
);
