import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, onTestFinished, test } from "vitest";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { ConnectionSlot } from "../connection-limiter.ts";
import { NodeConnection } from "./connection.ts";

test("a write that fails just before the move to the shared read buffer closes the connection", async () => {
  const server = createServer({ allowHalfOpen: true, pauseOnConnect: true }).listen(0, "127.0.0.1");
  await once(server, "listening");
  const client = connect((server.address() as AddressInfo).port, "127.0.0.1");
  const [socket] = (await once(server, "connection")) as [Socket];
  server.close();
  await new Promise((resolve) => client.write("x".repeat(100), resolve));
  await once(client.destroy(), "close");
  const connection = new NodeConnection(socket, true, undefined, undefined);
  // The first write provokes a reset, which fails the second.
  const writeTwice = (): void => [1, 2].forEach(() => connection.write(Buffer.from("y")));
  await new Promise((closed) => {
    connection.setHandlers({
      data: () => process.nextTick(writeTwice),
      end: () => connection.end(),
      drained() {},
      closed,
    });
    connection.resume();
  });
  expect(socket.destroyed).toBe(true);
});

test("a client that only receives counts as active until its socket buffer is full", async () => {
  const listener = createServer().listen(0, "127.0.0.1");
  await once(listener, "listening");
  const client = connect((listener.address() as AddressInfo).port, "127.0.0.1").on("error", () => undefined);
  const [socket] = (await once(listener, "connection")) as [Socket];
  onTestFinished(() => {
    client.destroy();
    socket.destroy();
    listener.close();
  });
  const clock = new ManualClock();
  const slot = new ConnectionSlot(
    clock,
    () => undefined,
    () => undefined,
  );
  const connection = new NodeConnection(socket, true, undefined, slot);
  clock.advance(1000);
  while (connection.write(new Uint8Array(1 << 20)));
  clock.advance(1000);
  connection.write(new Uint8Array(1));
  expect(slot.activeMs).toBe(1000);
});
