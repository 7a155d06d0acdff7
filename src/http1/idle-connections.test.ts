import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import type { Connection, ConnectionHandlers } from "../platform/network.ts";
import { IdleConnections } from "./idle-connections.ts";

interface FakeConnection {
  readonly connection: Connection;
  handlers: ConnectionHandlers | undefined;
  isDestroyed: boolean;
}

function fake(): FakeConnection {
  const state: FakeConnection = {
    connection: {
      setHandlers: (handlers: ConnectionHandlers) => (state.handlers = handlers),
      destroy: () => (state.isDestroyed = true),
    } as unknown as Connection,
    handlers: undefined,
    isDestroyed: false,
  };
  return state;
}

test("the newest connection to an origin is reused first, and each only once", () => {
  const idle = new IdleConnections(new ManualClock());
  const [a, b, otherOrigin] = [fake(), fake(), fake()];
  idle.keep("x", a.connection);
  idle.keep("x", b.connection);
  idle.keep("y", otherOrigin.connection);
  expect([idle.take("x"), idle.take("x"), idle.take("x")]).toEqual([b.connection, a.connection, undefined]);
});

test("a connection that is idle too long or ended by the server is closed", () => {
  const clock = new ManualClock();
  const idle = new IdleConnections(clock);
  const [old, older, ended] = [fake(), fake(), fake()];
  idle.keep("x", older.connection);
  idle.keep("x", old.connection);
  clock.advance(4_500);
  expect(idle.take("x")).toBeUndefined();
  expect([old.isDestroyed, older.isDestroyed]).toEqual([true, true]);
  idle.keep("x", ended.connection);
  ended.handlers?.end();
  expect([idle.take("x"), ended.isDestroyed]).toEqual([undefined, true]);
});

test("the pool holds at most 1024 connections per origin, as etcd does, and none after close", () => {
  const idle = new IdleConnections(new ManualClock());
  const all = Array.from({ length: 1_025 }, fake);
  for (const { connection } of all) idle.keep("x", connection);
  expect(all.filter(({ isDestroyed }) => isDestroyed)).toEqual([all[0]]);
  idle.close();
  const late = fake();
  idle.keep("x", late.connection);
  expect([...all, late].every(({ isDestroyed }) => isDestroyed)).toBe(true);
});
