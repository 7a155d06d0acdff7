/** Uses fake timers and fake sockets with a configurable connect delay. */
import { EventEmitter } from "node:events";
import type { Socket } from "node:net";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { type Attempt, dialTcp } from "./tcp-dial.ts";

beforeEach(() => void vi.useFakeTimers());
afterEach(() => void vi.useRealTimers());

class SlowSocket extends EventEmitter {
  isClosed = false;

  destroy(error?: Error): void {
    if (this.isClosed) return;
    this.isClosed = true;
    queueMicrotask(() => {
      if (error !== undefined) this.emit("error", error);
      this.emit("close");
    });
  }

  pause(): void {}
}

/** Address → delay until it accepts, or refuses if `refuses` is set. An address that is not listed never responds. */
type Responses = Readonly<Record<string, { readonly afterMs: number; readonly refuses?: boolean }>>;

/** Returns the outcome of a dial, its duration, and the sockets that were opened and that remain open. */
async function dial(responses: Responses, addresses: readonly string[], timeoutMs = 10_000) {
  const sockets = new Map<string, SlowSocket>();
  const open = (address: string): Attempt => {
    const socket = new SlowSocket();
    sockets.set(address, socket);
    const response = responses[address];
    if (response !== undefined) {
      setTimeout(() => {
        if (response.refuses === true) socket.destroy(new Error(`${address} refuses`));
        else if (!socket.isClosed) socket.emit("connect");
      }, response.afterMs);
    }
    return { socket: socket as unknown as Socket, address };
  };
  const startMs = performance.now();
  const result = dialTcp({ addresses, open, timeoutMs }).then(
    (attempt) => ({ address: attempt.address, afterMs: performance.now() - startMs }),
    (error: Error) => ({ error: error.message, afterMs: performance.now() - startMs }),
  );
  await vi.advanceTimersByTimeAsync(30_000);
  const stillOpen = [...sockets].filter(([, socket]) => !socket.isClosed).map(([address]) => address);
  return { ...(await result), stillOpen, opened: [...sockets.keys()] };
}

test("an address may take longer than 300 ms", async () => {
  expect(await dial({ "10.0.0.1": { afterMs: 900 } }, ["10.0.0.1"])).toMatchObject({
    address: "10.0.0.1",
    afterMs: 900,
    stillOpen: ["10.0.0.1"],
  });
});

test("the other address family starts after 300 ms, and the first connection wins", async () => {
  const responses = { "10.0.0.1": { afterMs: 800 }, "fd00::1": { afterMs: 400 } };
  expect(await dial(responses, ["10.0.0.1", "fd00::1"])).toMatchObject({
    address: "fd00::1",
    afterMs: 700,
    stillOpen: ["fd00::1"],
  });
});

test("the other address family starts immediately if the first fails", async () => {
  const responses = { "10.0.0.1": { afterMs: 50, refuses: true }, "fd00::1": { afterMs: 400 } };
  expect(await dial(responses, ["10.0.0.1", "fd00::1"])).toMatchObject({ address: "fd00::1", afterMs: 450 });
});

test("addresses of one family are tried at intervals, without abandoning earlier attempts", async () => {
  const addresses = ["10.0.0.1", "10.0.0.2", "10.0.0.3"];
  expect(await dial({ "10.0.0.3": { afterMs: 600 } }, addresses, 2000)).toMatchObject({
    address: "10.0.0.3",
    afterMs: 1600,
    stillOpen: ["10.0.0.3"],
  });
  expect(await dial({ "10.0.0.1": { afterMs: 1900 } }, addresses, 2000)).toMatchObject({ address: "10.0.0.1" });
});

test("address families alternate, and a 600 ms connect opens no second connection in the same family", async () => {
  const responses = { "10.0.0.1": { afterMs: 600 } };
  expect(await dial(responses, ["10.0.0.1", "10.0.0.2"], 2000)).toMatchObject({ opened: ["10.0.0.1"] });
  const opened = ["10.0.0.1", "fd00::1", "10.0.0.2", "10.0.0.3"];
  expect(await dial({}, ["10.0.0.1", "10.0.0.2", "10.0.0.3", "fd00::1"], 2000)).toMatchObject({ opened });
});

test("a dial fails with a timeout if no address responds, and with the first address's error if all refuse", async () => {
  expect(await dial({}, ["10.0.0.1"], 999.75)).toMatchObject({ error: "connect timed out after 1000 ms" });
  expect(await dial({}, ["10.0.0.1", "fd00::1"], 1000)).toMatchObject({
    error: "connect timed out after 1000 ms",
    afterMs: 1000,
    stillOpen: [],
  });
  const refusing = { "10.0.0.1": { afterMs: 10, refuses: true }, "fd00::1": { afterMs: 5, refuses: true } };
  expect(await dial(refusing, ["10.0.0.1", "fd00::1"])).toMatchObject({ error: "10.0.0.1 refuses", stillOpen: [] });
});

test("if two addresses connect at the same time, one connection is closed", async () => {
  const responses = { "10.0.0.1": { afterMs: 700 }, "fd00::1": { afterMs: 400 } };
  expect((await dial(responses, ["10.0.0.1", "fd00::1"])).stillOpen).toHaveLength(1);
});
