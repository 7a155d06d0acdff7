import { expect, test } from "vitest";
import { call, put, ServiceMember } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";

const valueBytes = 64 * 1024;
const keyCount = 200;
const noSpace = "etcdserver: mvcc: database space exceeded";
const everything = { key: Buffer.from([0]), rangeEnd: Buffer.from([0]) };

test("a large range that is read slowly buffers little of its response and does not block other requests", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (let index = 0; index < keyCount; index++) {
    await running.run(put(client, `key-${index}`, Buffer.alloc(valueBytes, "v")));
  }
  const slow = running.connect();
  await running.run(call(slow.client, methods.status, {}));
  slow.far.stalled = true;
  const reading = call(slow.client, methods.range, everything);
  await running.scheduler.runFor(1000);
  expect(slow.far.waitingBytes).toBeGreaterThan(0);
  expect(slow.far.waitingBytes).toBeLessThan(1 << 20);

  // The response shows the state at the time of the request.
  await running.run(put(client, "key-0", "changed"));
  await running.run(call(client, methods.compact, { revision: BigInt(keyCount + 2), physical: true }));
  slow.far.flow();
  const { kvs, header } = await running.run(reading);
  expect(kvs).toHaveLength(keyCount);
  expect(kvs.every((kv) => kv.value.length === valueBytes)).toBe(true);
  expect(header?.revision).toBe(BigInt(keyCount + 1));
});

test("a client that disconnects during a large range releases its database view", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (let index = 0; index < 20; index++) await running.run(put(client, `key-${index}`, Buffer.alloc(valueBytes)));
  const slow = running.connect();
  await running.run(call(slow.client, methods.status, {}));
  slow.far.stalled = true;
  const reading = call(slow.client, methods.range, everything);
  await running.scheduler.runFor(100);
  expect(running.member.backend.openReaders).toBe(1);
  slow.client.close();
  await expect(running.run(reading)).rejects.toMatchObject({ code: 14 });
  await running.scheduler.runFor(100);
  expect(running.member.backend.openReaders).toBe(0);
});

test("a physical compaction of an already compacted revision responds when the running compaction is done", async () => {
  const running = await ServiceMember.start({ compactionBatchLimit: 10, compactionSleepIntervalMs: 10 });
  const { client } = running.connect();
  for (let index = 0; index < 100; index++) await running.run(put(client, "key", `${index}`));
  const { store } = running.member;
  await running.run(call(client, methods.compact, { revision: 90n }));
  expect(store.pendingCompactions).toBe(1);
  await expect(running.run(call(client, methods.compact, { revision: 90n }))).rejects.toThrow("has been compacted");
  expect(store.pendingCompactions).toBe(1);
  await expect(running.run(call(client, methods.compact, { revision: 50n, physical: true }))).rejects.toThrow(
    "has been compacted",
  );
  expect(store.pendingCompactions).toBe(0);
});

test("errors that reject the whole transaction take precedence over an error in one of its ranges", async () => {
  const running = await ServiceMember.start({ maxRequestBytes: 1000 });
  const { client } = running.connect();
  for (let index = 0; index < 3; index++) await running.run(put(client, "key", `${index}`));
  await running.run(call(client, methods.compact, { revision: 4n }));
  const compacted = { requestRange: { key: Buffer.from("key"), revision: 2n } };
  const write = (bytes: number): object => ({ requestPut: { key: Buffer.from("other"), value: Buffer.alloc(bytes) } });
  const outcome = (bytes: number): Promise<unknown> =>
    running.run(call(client, methods.txn, { success: [compacted, write(bytes)] }).catch((error: unknown) => error));
  const raise = (alarm: number): Promise<unknown> =>
    running.run(call(client, methods.alarm, { action: 1, memberID: 1n, alarm }));
  expect(String(await outcome(10))).toContain("has been compacted");
  expect(String(await outcome(2000))).toContain("request is too large");
  await raise(1);
  expect(String(await outcome(10))).toContain(noSpace);
  await raise(2);
  expect(String(await outcome(10))).toContain("etcdserver: corrupt cluster");
  expect(running.member.store.currentRevision).toBe(4);
});
