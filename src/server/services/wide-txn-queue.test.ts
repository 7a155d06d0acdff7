import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import type { UnaryCall } from "../../grpc/calls.ts";
import { slicerOf } from "../../platform/slicer.ts";
import type { ServiceContext } from "./service-context.ts";
import { WideTxnQueue } from "./wide-txn-queue.ts";

test("a transaction whose call has ended while it waited is not handled", () => {
  const clock = new ManualClock();
  const member = { platform: { clock }, config: { maxTxnOps: 128 } };
  const context = { member, meter: slicerOf(clock).meter, tenants: { ownerOf: (call: UnaryCall) => call } };
  const calls = [0, 1, 2].map(() => ({ cancelled: false, holder: {} }));
  const handled: number[] = [];
  const queue = new WideTxnQueue(context as unknown as ServiceContext, function* (call) {
    handled.push(calls.indexOf(call));
    yield;
  });
  for (const call of calls) queue.add(call as UnaryCall, new Uint8Array());
  calls[1].cancelled = true;
  clock.advance(0);
  expect(handled).toEqual([0, 2]);
});
