import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Socket } from "node:net";
import { expect, test } from "vitest";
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
