import { expect, test } from "vitest";
import { runToCompletion } from "../../base/steps.ts";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import type { RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };
const keyOf = (index: number): string => `key-${String(index).padStart(5, "0")}`;

/** Sends a RangeStream request and collects all response messages. */
async function stream(client: GrpcClient, fields: object, metadata = {}): Promise<RangeResponse[]> {
  const messages = new TypedStream(client, methods.rangeStream, { metadata });
  messages.send(fields);
  messages.stream.halfClose();
  const responses: RangeResponse[] = [];
  for await (const bytes of messages.stream) responses.push(methods.rangeStream.response.decode(bytes).rangeResponse!);
  return responses;
}

async function startWithKeys(
  count: number,
  value: Uint8Array | string = "value",
): Promise<{ running: ServiceMember; client: GrpcClient }> {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (let index = 0; index < count; index++) await running.run(put(client, keyOf(index), value));
  return { running, client };
}

test("the first messages are small, and only the last has header, count and more", async () => {
  const { running, client } = await startWithKeys(100);
  const sizes = async (fields: object): Promise<[number[], RangeResponse]> => {
    const responses = await running.run(stream(client, { ...everything, ...fields }));
    const last = responses.pop()!;
    for (const { header, more, count } of responses) expect([header, more, count]).toEqual([undefined, false, 0n]);
    expect(last.header).toMatchObject({ revision: 101n, raftTerm: 2n });
    return [[...responses, last].map(({ kvs }) => kvs.length), last];
  };
  expect(await sizes({})).toMatchObject([[10, 20, 40, 30], { count: 100n, more: false }]);
  expect(await sizes({ limit: 25n })).toMatchObject([[10, 15], { count: 100n, more: true }]);
  expect(await sizes({ limit: 100n })).toMatchObject([[10, 20, 40, 30], { count: 100n, more: false }]);
  expect(await sizes({ keysOnly: true })).toMatchObject([[10, 20, 40, 30], { count: 100n, more: false }]);
  expect(await sizes({ countOnly: true })).toMatchObject([[0], { count: 100n, more: false }]);
  expect(await sizes({ key: Buffer.from("none"), rangeEnd: Buffer.from("nonf") })).toMatchObject([[0], { count: 0n }]);
  expect(await sizes({ key: Buffer.from(keyOf(7)), rangeEnd: Buffer.alloc(0) })).toMatchObject([[1], { count: 1n }]);
});

test("a long run of deleted keys does not end the stream", async () => {
  const { running, client } = await startWithKeys(1);
  const { store } = running.member;
  const change = { value: new Uint8Array(0), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };
  for (let index = 2; index < 10_000; index++) store.applyPut({ ...change, key: Buffer.from(keyOf(index)) });
  runToCompletion(
    store.applyDeleteRange({ key: Buffer.from(keyOf(2)), rangeEnd: Buffer.from(keyOf(9_999)), prevKv: false }),
  );
  const responses = await running.run(stream(client, everything));
  expect(responses.flatMap(({ kvs }) => kvs).map(({ key }) => Buffer.from(key).toString())).toEqual(
    [0, 9_999].map(keyOf),
  );
});

test("invalid requests are rejected with etcd's errors, in etcd's order", async () => {
  const { running, client } = await startWithKeys(5);
  await running.run(call(client, methods.compact, { revision: 4n }));
  const errorOf = async (fields: object): Promise<unknown> => {
    const error: unknown = await running.run(stream(client, fields).catch((reason: unknown) => reason));
    return error instanceof GrpcError ? [error.code, error.message] : error;
  };
  const [descending, byValue] = [{ sortOrder: 2 }, { sortTarget: 4 }];
  expect(await errorOf({ ...descending, minModRevision: 1n })).toEqual([3, "etcdserver: key is not provided"]);
  expect(await errorOf({ ...everything, sortOrder: 7 })).toEqual([3, "etcdserver: invalid sort option"]);
  const sorted = [12, "RangeStream does not support custom sort orders"];
  expect(await errorOf({ ...everything, ...descending, minModRevision: 1n })).toEqual(sorted);
  expect(await errorOf({ ...everything, ...byValue, sortOrder: 1 })).toEqual(sorted);
  for (const bound of ["minModRevision", "maxModRevision", "minCreateRevision", "maxCreateRevision"]) {
    const filtered = [12, "RangeStream does not support revision filters"];
    expect(await errorOf({ ...everything, [bound]: 1n })).toEqual(filtered);
  }
  const compacted = [11, "etcdserver: mvcc: required revision has been compacted"];
  expect(await errorOf({ ...everything, revision: 3n })).toEqual(compacted);
  expect(await errorOf({ ...everything, revision: 3n, countOnly: true })).toEqual(compacted);
  const future = [11, "etcdserver: mvcc: required revision is a future revision"];
  expect(await errorOf({ ...everything, revision: 99n })).toEqual(future);

  const inKeyOrder = await running.run(stream(client, { ...everything, ...byValue }));
  expect(inKeyOrder.flatMap(({ kvs }) => kvs).map(({ key }) => Buffer.from(key).toString())).toEqual(
    [0, 1, 2, 3, 4].map(keyOf),
  );
});

test("a slow client gets a consistent view despite concurrent writes and compaction", async () => {
  const value = Buffer.alloc(64 * 1024, "v");
  const { running, client } = await startWithKeys(100, value);
  const slow = running.connect();
  await running.run(call(slow.client, methods.status, {}));
  slow.far.stalled = true;
  const reading = stream(slow.client, everything);
  await running.scheduler.runFor(1000);
  expect(slow.far.waitingBytes).toBeGreaterThan(0);
  expect(slow.far.waitingBytes).toBeLessThan(1 << 20);

  // The stream pins a view only once a compaction starts.
  expect(running.member.backend.openReaders).toBe(0);
  await running.run(put(client, keyOf(50), "changed"));
  await running.run(
    call(client, methods.deleteRange, { key: Buffer.from(keyOf(60)), rangeEnd: Buffer.from(keyOf(70)) }),
  );
  await running.run(put(client, keyOf(100), "new"));
  await running.run(call(client, methods.compact, { revision: 104n }));
  await running.scheduler.runFor(1000);
  expect(running.member.store.pendingCompactions).toBe(0);
  slow.far.flow();
  const responses = await running.run(reading);
  const kvs = responses.flatMap((response) => response.kvs);
  expect(kvs.map(({ key }) => Buffer.from(key).toString())).toEqual(Array.from({ length: 100 }, (_, at) => keyOf(at)));
  expect(kvs.every((kv) => value.equals(kv.value))).toBe(true);
  expect(responses.at(-1)).toMatchObject({ count: 100n, more: false, header: { revision: 101n } });
  expect(running.member.backend.openReaders).toBe(0);
});

test.each([2, 3])("a value just below 4 MiB shares no message with the rest of %i pairs", async (count) => {
  const running = await ServiceMember.start({ maxRequestBytes: 8 << 20 });
  const { client } = running.connect();
  const sizes = [50_000, 4_190_000, 50_000].slice(0, count);
  for (const [index, size] of sizes.entries()) await running.run(put(client, keyOf(index), Buffer.alloc(size)));
  const responses = await running.run(stream(client, everything));
  expect(responses.map(({ kvs }) => kvs.map(({ value }) => value.length))).toEqual(sizes.map((size) => [size]));
  expect(responses.at(-1)?.count).toBe(BigInt(count));
});
