import { expect, test } from "vitest";
import { fakeCall, FakeConnection, waitingRequests } from "../../../test/support/waiting-calls.ts";
import { Code } from "../../wire/errors.ts";

/** Takes 1,000 bytes of the account. */
const request = new Uint8Array(872);
const times = <T>(count: number, make: () => T): T[] => Array.from({ length: count }, make);

test("a request is freed when its call ends, unless it outlives the call", () => {
  const waiting = waitingRequests(160_000);
  const ended = fakeCall();
  const parked = [waiting.park(ended.call, request), waiting.park(ended.call, request, true)];
  ended.cancel();
  expect(waiting.bytes).toBe(1000);
  expect(parked.map((each) => each.take()?.length)).toEqual([undefined, request.length]);
  expect(waiting.bytes).toBe(0);
});

test("flow control slows only the tenant that fills the account, until its requests have resumed", () => {
  const waiting = waitingRequests(160_000);
  const [heavy, light] = [new FakeConnection(), new FakeConnection()];
  const parked = times(40, () => waiting.park(fakeCall(heavy).call, request));
  expect(heavy.isHeld).toBe(false);
  parked.push(waiting.park(fakeCall(heavy).call, request));
  waiting.park(fakeCall(light, "10.0.0.3").call, request);
  expect([heavy.isHeld, light.isHeld]).toEqual([true, false]);
  parked[0].take();
  expect(heavy.isHeld).toBe(true);
  parked[1].take();
  expect(heavy.isHeld).toBe(false);
});

test("requests that only wait for their turn cause no flow control", () => {
  const waiting = waitingRequests(160_000);
  const connection = new FakeConnection();
  while (waiting.hasSpare(request.length)) waiting.parkInSpare(fakeCall(connection).call, request);
  times(20, () => waiting.park(fakeCall(connection).call, request));
  expect([waiting.bytes, connection.isHeld]).toEqual([100_000, false]);
});

test("a tenant with many connections is rejected before another one is", () => {
  const waiting = waitingRequests(160_000);
  const overloaded = expect.objectContaining({ code: Code.Unavailable }) as Error;
  const park = (host: string) => waiting.park(fakeCall(new FakeConnection(), host).call, request);
  times(140, () => park("heavy"));
  expect(() => park("heavy")).toThrow(overloaded);
  times(10, () => [park("light"), park("other")]);
  expect(() => park("last")).toThrow(overloaded);
  expect(waiting.bytes).toBe(160_000);
});
