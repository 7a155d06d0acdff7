/** Python's etcd3gw parses each HTTP chunk of a watch as one JSON message, and stops silently at a chunk that is not one. */
import { connect } from "node:net";
import { afterAll, beforeAll, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { PutRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const folder = temporaryFolder();
let server: ServerProcess;

beforeAll(async () => {
  server = await ServerProcess.start({ dataDir: `${folder}/data`, args: ["--max-txn-ops=2000"] });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

interface Message {
  readonly result: { readonly events?: readonly { readonly kv: { readonly value?: string } }[] };
}

const base64 = (text: string): string => Buffer.from(text).toString("base64");

/** @returns a function that waits for `count` events and returns those of each chunk. */
async function watch(prefix: string, options: object = {}) {
  const range = { key: base64(`${prefix}/`), range_end: base64(`${prefix}0`) };
  const body = JSON.stringify({ create_request: { ...range, ...options } });
  const socket = connect(server.port, "127.0.0.1").setEncoding("latin1");
  socket.write(`POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: ${body.length}\r\n\r\n${body}`);
  let received = "";
  socket.on("data", (text: string) => (received += text));
  await eventually("the watch is created", () => received.includes('"created":true'));
  return async (count: number) => {
    await eventually("all events arrive", () => received.split('"kv":').length > count && received.endsWith("\n\r\n"));
    socket.destroy();
    return chunksOf(received).map((chunk) => (JSON.parse(chunk) as Message).result.events ?? []);
  };
}

function chunksOf(response: string): string[] {
  const chunks: string[] = [];
  for (let at = response.indexOf("\r\n\r\n") + 4; at < response.length;) {
    const start = response.indexOf("\r\n", at) + 2;
    const end = start + parseInt(response.slice(at, start), 16);
    expect(response.slice(end, end + 2)).toBe("\r\n");
    chunks.push(response.slice(start, end));
    at = end + 2;
  }
  return chunks;
}

test("a watch message is one chunk whatever the size of its value, live and from history", async () => {
  const values = [10, 16_300, 16_400, 200_001, 1_000_000, 10].map((size) => Buffer.alloc(size, "0123456789é"));
  const live = await watch("values");
  await withClient(server.endpoint, async (client) => {
    for (const value of values) await put(client, "values/a", value);
  });
  for (const chunks of [live, await watch("values", { start_revision: 1 })]) {
    const received = (await chunks(values.length)).flat().map(({ kv }) => kv.value);
    expect(received).toEqual(values.map((value) => value.toString("base64")));
  }
});

test("a revision that is read from the database as it is sent is one chunk, or one per fragment", async () => {
  const count = 3000;
  await withClient(server.endpoint, async (client) => {
    for (const half of [0, 1]) {
      const success = Array.from({ length: count / 2 }, (_, index) => ({
        requestPut: PutRequest.create({ key: bytes(`many/${half}/${index}`), value: Buffer.alloc(900) }),
      }));
      await client.call(methods.txn, { success }, { timeoutMs: 60_000 });
    }
    const whole = await watch("many", { prev_kv: true });
    const fragmented = await watch("many", { prev_kv: true, fragment: true });
    await client.call(methods.deleteRange, { key: bytes("many/"), rangeEnd: bytes("many0") }, { timeoutMs: 60_000 });
    expect((await whole(count)).map(({ length }) => length)).toEqual([0, count]);
    const fragments = await fragmented(count);
    expect([fragments.length, fragments.flat().length]).toEqual([3, count]);
  });
});
