import { connect } from "node:http2";
import { gzipSync } from "node:zlib";
import { expect, test } from "vitest";
import { NodeClock } from "../platform/node/clock.ts";
import { NodeNetwork } from "../platform/node/network.ts";
import { prefixSize, writePrefix } from "./message-reader.ts";
import { GrpcServer } from "./server.ts";

test("compressed messages that arrive together are decompressed over several iterations, in order", async () => {
  const clock = new NodeClock();
  const server = new GrpcServer({ clock });
  const received: number[] = [];
  let [inIteration, inIterationMax] = [0, 0];
  server.bidi("/t.S/Sink", (call) => {
    call.onHalfClose(() => call.end());
    call.onMessage((message) => {
      received.push(message[0]);
      inIterationMax = Math.max(inIterationMax, ++inIteration);
      clock.nextIteration(() => (inIteration = 0));
    });
  });
  const listener = await new NodeNetwork().listen({ host: "127.0.0.1", port: 0 }, (connection) =>
    server.handleConnection(connection),
  );
  const sent = Array.from({ length: 24 }, (_, index) => index);
  const parts = sent.flatMap((index) => {
    const [prefix, packed] = [new Uint8Array(prefixSize), gzipSync(Buffer.alloc(1 << 20, index))];
    writePrefix(prefix, 0, packed.length, 1);
    return [prefix, packed];
  });
  const session = connect(`http://127.0.0.1:${(listener.address as { port: number }).port}`);
  const headers = {
    ":method": "POST",
    ":path": "/t.S/Sink",
    "content-type": "application/grpc",
    "grpc-encoding": "gzip",
  };
  await new Promise((resolve) => session.request(headers).on("response", resolve).end(Buffer.concat(parts)));
  session.destroy();
  server.close();
  await listener.close();
  expect(received).toEqual(sent);
  expect(inIterationMax).toBeLessThanOrEqual(12);
});

test("frames full of small messages are delivered in order, and the end of the stream comes last", async () => {
  const server = new GrpcServer({ clock: new NodeClock() });
  const received: (number | "end")[] = [];
  server.bidi("/t.S/Sink", (call) => {
    call.onMessage((message) => received.push(Buffer.from(message).readUint16BE()));
    call.onHalfClose(() => {
      received.push("end");
      call.end();
    });
  });
  const listener = await new NodeNetwork().listen({ host: "127.0.0.1", port: 0 }, (connection) =>
    server.handleConnection(connection),
  );
  const sent = Array.from({ length: 20_000 }, (_, index) => index);
  // Seven bytes each, so that frames also end inside a prefix and inside a message.
  const body = Buffer.alloc(7 * sent.length);
  for (const index of sent) body.writeUint16BE(index, writePrefix(body, 7 * index, 2));
  const session = connect(`http://127.0.0.1:${(listener.address as { port: number }).port}`);
  const headers = { ":method": "POST", ":path": "/t.S/Sink", "content-type": "application/grpc" };
  await new Promise((resolve) => session.request(headers).on("response", resolve).end(body));
  session.destroy();
  server.close();
  await listener.close();
  expect(received).toEqual([...sent, "end"]);
});
