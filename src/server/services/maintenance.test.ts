import { createHash } from "node:crypto";
import { expect, test } from "vitest";
import { call, put, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import { DiskError } from "../../platform/disk.ts";
import type { SnapshotResponse } from "../../wire/gen/etcdserverpb/rpc.ts";

async function startWithData(): Promise<ServiceMember> {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (let index = 0; index < 40; index++) {
    await running.run(put(client, `key-${index}`, Buffer.alloc(32 * 1024, `${index}`)));
  }
  return running;
}

test("a snapshot is the whole database followed by its SHA-256, and every message reports the remaining bytes", async () => {
  const running = await startWithData();
  const stream = new TypedStream(running.connect().client, methods.snapshot);
  stream.send({});
  stream.stream.halfClose();
  const parts: SnapshotResponse[] = [await running.run(stream.next())];
  const total = BigInt(parts[0].blob.length) + parts[0].remainingBytes;
  let received = BigInt(parts[0].blob.length);
  while (received < total) {
    const part = await running.run(stream.next());
    received += BigInt(part.blob.length);
    expect(part.remainingBytes).toBe(total - received);
    parts.push(part);
  }
  const digest = await running.run(stream.next());
  const image = Buffer.concat(parts.map(({ blob }) => blob));
  expect(Buffer.from(digest.blob)).toEqual(createHash("sha256").update(image).digest());
  expect(digest.remainingBytes).toBe(0n);
  expect(image.length % 4096).toBe(0);
  expect([...parts, digest].every(({ version }) => version === "3.6.0")).toBe(true);
  await expect(running.run(stream.next())).rejects.toThrow("the stream is over");
});

test("a cancelled snapshot releases the database", async () => {
  const running = await startWithData();
  const stream = new TypedStream(running.connect().client, methods.snapshot);
  stream.send({});
  stream.stream.halfClose();
  await running.run(stream.next());
  expect(running.member.backend.openReaders).toBe(1);
  stream.stream.cancel();
  await running.scheduler.runFor(100);
  expect(running.member.backend.openReaders).toBe(0);
});

test("a defragmentation calls onDefragment, and a disk error fails only the client's call", async () => {
  const states: boolean[] = [];
  const running = await ServiceMember.start({}, { onDefragment: (isActive) => states.push(isActive) });
  const { client } = running.connect();
  await running.run(call(client, methods.defragment, {}));
  expect(states).toEqual([true, false]);

  const { backend } = running.member;
  backend.defragment = () => Promise.reject(new DiskError("ENOSPC", "/data", "no space left on device"));
  await expect(running.run(call(client, methods.defragment, {}))).rejects.toMatchObject({
    code: 2,
    message: "no space left on device",
  });
  expect(states).toEqual([true, false, true, false]);
  await running.run(put(client, "still", "here"));
});

test.each([
  [6, "memberID:1 alarm:NOSPACE "],
  [7, "memberID:1 alarm:NOSPACE"],
])("the status of a 3.%i member prints an alarm as %j", async (minor, text) => {
  const running = await ServiceMember.start({ requestedVersion: { major: 3, minor, patch: 0 } });
  const { client } = running.connect();
  await running.run(call(client, methods.alarm, { action: 1, memberID: 1n, alarm: 1 }));
  expect((await running.run(call(client, methods.status, {}))).errors).toEqual([text]);
});

test("an alarm of an unknown type is rejected only while 3.5 members, which it would crash, may be present", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  const activate = (alarm: number): Promise<unknown> => running.run(call(client, methods.alarm, { action: 1, alarm }));
  await activate(3);
  running.member.membership.setClusterVersion({ major: 3, minor: 5, patch: 0 });
  await expect(activate(4)).rejects.toThrow("unknown method");
  expect(running.member.alarms.list().map(({ alarm }) => alarm)).toEqual([3]);
});
