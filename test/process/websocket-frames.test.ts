/** Every way in which a member produces a large response ends in one WebSocket frame. */
import { Etcd3 } from "etcd3";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { Opcode } from "../../src/http-api/gateway/websocket-frames.ts";
import { startEtcd, type TestEtcd } from "../../src/testing/index.ts";
import { WebSocketClient } from "../gateway-transcripts/web-socket.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const range = { key: base64("k/"), range_end: base64("k0") };
const keyCount = 6;

let etcd: TestEtcd;
let client: Etcd3;

beforeAll(async () => {
  etcd = await startEtcd();
  client = new Etcd3({ hosts: etcd.endpoint });
  for (let at = 0; at < keyCount; at++) await client.put(`k/${at}`).value("x".repeat(900_000));
});

afterAll(async () => {
  client.close();
  await etcd[Symbol.asyncDispose]();
});

/** Parses each frame by itself, until they contain `count` values. The client pings throughout, and no pong may split a frame. */
async function readValues(path: string, request: object, count: number): Promise<number> {
  const socket = await WebSocketClient.open(etcd.endpoint, path);
  const pings = setInterval(() => socket.sendFrame(Opcode.ping, Buffer.from("ping")), 2);
  onTestFinished(() => {
    clearInterval(pings);
    socket.close();
  });
  socket.send(JSON.stringify(request));
  let values = 0;
  const countValue = (field: string, value: unknown): unknown => {
    if (field === "value") values++;
    return value;
  };
  while (values < count) {
    const frame = await socket.receive();
    if (frame?.opcode === Opcode.pong) continue;
    expect(frame?.opcode).toBe(Opcode.text);
    expect(frame!.payload.at(-1)).toBe("}".charCodeAt(0));
    JSON.parse(frame!.payload.toString(), countValue);
  }
  return values;
}

test.each([
  ["a range", "/v3/kv/range", range],
  ["a transaction", "/v3/kv/txn", { success: [{ request_range: range }] }],
  ["a replay of history", "/v3/watch", { create_request: { ...range, start_revision: 1 } }],
])("%s has one frame per message", async (_, path, request) => {
  expect(await readValues(path, request, keyCount)).toBe(keyCount);
});

test("a revision that is too large for memory has one frame", async () => {
  const { header } = await client.delete().prefix("k/");
  const request = { create_request: { ...range, start_revision: header.revision, prev_kv: true } };
  expect(await readValues("/v3/watch", request, keyCount)).toBe(keyCount);
});
