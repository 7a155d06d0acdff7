import { expect, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { fakeCall, FakeConnection, waitingRequests } from "../../../test/support/waiting-calls.ts";
import type { RequestClass } from "./request-class.ts";
import { Tenant } from "./tenant.ts";

/** A contended tenant whose window is full. Requests are numbered by their first bytes. */
function setUp(bytesMax = Infinity, isApplying = () => false) {
  const clock = new ManualClock();
  const memory = waitingRequests(2 * bytesMax);
  const tenant = new Tenant(clock, memory, isApplying);
  tenant.share.isContended = true;
  tenant.proposed(2 << 20);
  const started: number[] = [];
  const submit = (kind: RequestClass, connection: FakeConnection, id: number): void => {
    const bytes = Buffer.alloc(872);
    bytes.writeUint32BE(id);
    tenant.submit(fakeCall(connection).call, bytes, {
      classify: () => kind,
      handle: (_, request) => started.push(Buffer.from(request).readUint32BE()),
      attempt: (_, step) => step(),
    });
    bytes.fill(0xee);
  };
  return { clock, memory, tenant, started, submit };
}

const [first, second] = [new FakeConnection(), new FakeConnection()];

test("a full window holds writes but not reads, and connections then take turns", () => {
  const { clock, memory, tenant, started, submit } = setUp();
  for (const id of [1, 2, 3]) submit("write", first, id);
  submit("write", second, 4);
  submit("read", first, 5);
  clock.advance(500);
  expect(started).toEqual([5]);
  tenant.settled(2 << 20);
  clock.advance(0);
  expect([started, memory.bytes, clock.pendingTimers]).toEqual([[5, 1, 4, 2, 3], 0, 0]);
});

test("proposals that stall, as after a leader failure, stop counting against the window", () => {
  const { clock, tenant, started, submit } = setUp();
  tenant.proposed(10);
  submit("write", first, 1);
  clock.advance(1000);
  expect(started).toEqual([1]);
  tenant.settled(10);
  submit("write", first, 2);
  clock.advance(0);
  expect(started).toEqual([1, 2]);
  tenant.proposed(2 << 20);
  submit("write", first, 3);
  clock.advance(0);
  expect(started).toEqual([1, 2]);
});

test("a long apply is no stall", () => {
  let isApplying = true;
  const { clock, started, submit } = setUp(Infinity, () => isApplying);
  submit("write", first, 1);
  clock.advance(3000);
  expect(started).toEqual([]);
  isApplying = false;
  clock.advance(1000);
  expect(started).toEqual([1]);
});

test("an urgent write starts immediately, and releases no waiting write", () => {
  const { started, submit } = setUp();
  submit("write", first, 1);
  submit("write", second, 2);
  submit("urgent write", first, 3);
  expect(started).toEqual([3]);
});

test("when contention ends, a write does not overtake those that still wait", () => {
  const { tenant, started, submit } = setUp();
  submit("write", first, 1);
  tenant.share.isContended = false;
  submit("write", first, 2);
  expect(started).toEqual([1, 2]);
});

test.each([
  ["memory", 10_000, 10],
  ["one connection", Infinity, 1024],
])("at the limit of %s, the oldest requests start early", (_name, bytesMax, waiting) => {
  const { memory, started, submit } = setUp(bytesMax);
  for (let id = 0; id < waiting + 3; id++) submit("write", first, id);
  expect([started, memory.bytes]).toEqual([[0, 1, 2], waiting * 1000]);
});
