import { expect, test } from "vitest";
import { createStderrLogger } from "../../platform/node/index.ts";
import { RequestIds } from "./ids.ts";
import { ReadIndex } from "./read-index.ts";

function setup(): {
  reads: ReadIndex;
  asked: Uint8Array[];
  confirmedRounds: number[];
  read: () => { outcome: string | undefined };
} {
  const asked: Uint8Array[] = [];
  const confirmedRounds: number[] = [];
  let begun = 0;
  const reads = new ReadIndex({
    ids: new RequestIds(1n, 1_000),
    log: createStderrLogger("fatal"),
    timeoutMs: 7_000,
    ask: (context) => asked.push(context),
    beginRound: () => ({ term: 1, monotonicMs: ++begun, wallMs: 0 }),
    roundConfirmed: ({ monotonicMs }) => confirmedRounds.push(monotonicMs),
  });
  const read = (): { outcome: string | undefined } => {
    const state: { outcome: string | undefined } = { outcome: undefined };
    reads.add((error) => (state.outcome = error?.reason ?? "served"));
    return state;
  };
  return { reads, asked, confirmedRounds, read };
}

test("reads of one turn share one request, and are served when their index is applied", () => {
  const { reads, asked, read } = setup();
  const first = read();
  const second = read();
  reads.start(0);
  expect(asked).toHaveLength(1);
  reads.confirm(asked[0], 5);
  reads.release(4);
  expect(first.outcome).toBeUndefined();
  reads.release(5);
  expect([first.outcome, second.outcome]).toEqual(["served", "served"]);
});

test("who asks only for the leader does not wait for the state, and hears of failures too", () => {
  const { reads, asked } = setup();
  const heard: string[] = [];
  const check = (): void => reads.addCheck((error) => heard.push(error?.reason ?? "leads"));
  check();
  reads.start(0);
  expect(heard).toEqual([]);
  reads.confirm(asked[0], 5);
  expect(heard).toEqual(["leads"]);
  check();
  reads.start(0);
  check();
  reads.leaderChanged(0);
  reads.failAll("stopped");
  expect(heard).toEqual(["leads", "leaderChanged", "stopped"]);
});

test("a read that comes while a request is under way is not served by its answer", () => {
  const { reads, asked, read } = setup();
  const early = read();
  reads.start(0);
  const late = read();
  reads.start(0);
  expect(asked).toHaveLength(1);
  reads.confirm(asked[0], 1);
  reads.release(1);
  expect([early.outcome, late.outcome]).toEqual(["served", undefined]);
  reads.start(1);
  reads.confirm(asked[1], 2);
  reads.release(2);
  expect(late.outcome).toBe("served");
});

test("a request without answer is asked again under a new id, and any of its answers counts", () => {
  const { reads, asked, confirmedRounds, read } = setup();
  const state = read();
  reads.start(0);
  reads.tick(499);
  expect(asked).toHaveLength(1);
  reads.tick(500);
  expect(asked).toHaveLength(2);
  expect(asked[0]).not.toEqual(asked[1]);
  reads.confirm(asked[0], 3);
  reads.release(3);
  expect(state.outcome).toBe("served");
  reads.confirm(asked[1], 9);
  expect(reads.slow).toBe(1);
  // It proves that this member led when it was asked first, and no more.
  expect(confirmedRounds).toEqual([1]);
});

test("after a change of leader the new one is asked, and the answer of the old one serves nobody", () => {
  const { reads, asked, confirmedRounds, read } = setup();
  const state = read();
  reads.start(0);
  reads.leaderChanged(100);
  expect(asked).toHaveLength(2);
  reads.confirm(asked[0], 1);
  reads.release(1);
  expect(state.outcome).toBeUndefined();
  reads.confirm(asked[1], 2);
  reads.release(2);
  expect(state.outcome).toBe("served");
  // The old round says nothing about the new leader.
  expect(confirmedRounds).toEqual([2]);
});

test("changes of leader give a read no more time", () => {
  const { reads, read } = setup();
  const state = read();
  reads.start(0);
  reads.leaderChanged(6_900);
  reads.tick(7_000);
  expect(state.outcome).toBe("timeout");
});

test("a read ends with a reason when it takes too long or the member stops", () => {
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

test("an unknown answer serves nobody", () => {
  const { reads, read } = setup();
  const state = read();
  reads.start(0);
  reads.confirm(new Uint8Array(8), 100);
  reads.release(100);
  expect(state.outcome).toBeUndefined();
});

test("a tick drops the reads of cancelled calls, wherever they wait", () => {
  const { reads, asked, read } = setup();
  const owner = { cancelled: false };
  const outcomes: (string | undefined)[] = [];
  const add = (): void => reads.add((error) => outcomes.push(error?.reason), owner);
  add();
  const other = read();
  reads.start(0);
  reads.confirm(asked[0], 5);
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
