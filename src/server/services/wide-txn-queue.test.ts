import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { fakeCall, waitingRequests } from "../../../test/support/waiting-calls.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { WideTxnQueue } from "./wide-txn-queue.ts";

test("a transaction whose call has ended while it waited is not handled", () => {
  const clock = new ManualClock();
  const waiting = waitingRequests(1 << 20);
  const calls = [fakeCall(), fakeCall(), fakeCall()];
  const handled: number[] = [];
  const queue = new WideTxnQueue(slicerOf(clock), 128);
  for (const [index, { call }] of calls.entries()) {
    queue.add({
      parked: waiting.park(call, new Uint8Array()),
      share: undefined,
      window: undefined,
      *handle() {
        handled.push(index);
        yield;
      },
      fail: (error) => expect.unreachable(error.message),
    });
  }
  calls[1].cancel();
  clock.advance(0);
  expect([handled, waiting.bytes]).toEqual([[0, 2], 0]);
});
