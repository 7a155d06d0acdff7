import { expect, test } from "vitest";
import { call, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";

test("keep-alives get responses in request order, with a TTL of 0 for unknown leases", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (const id of [1n, 2n, 3n]) await running.run(call(client, methods.leaseGrant, { ID: id, TTL: 10n * id }));
  const stream = new TypedStream(client, methods.leaseKeepAlive);
  const ids = [3n, 99n, 1n, 1n, 98n, 2n, 3n];
  for (const ID of ids) stream.send({ ID });
  stream.stream.halfClose();
  const responses: [bigint, bigint][] = [];
  for (let count = 0; count < ids.length; count++) {
    const { ID, TTL } = await running.run(stream.next());
    responses.push([ID, TTL]);
  }
  expect(responses).toEqual(ids.map((id) => [id, id < 10n ? 10n * id : 0n]));
  await expect(running.run(stream.next())).rejects.toThrow("the stream is over");
});

test("a lease that is kept alive outlives its TTL, and expires when the keep-alives stop", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  await running.run(call(client, methods.leaseGrant, { ID: 1n, TTL: 5n }));
  const stream = new TypedStream(client, methods.leaseKeepAlive);
  for (let round = 0; round < 4; round++) {
    await running.scheduler.runFor(4000);
    stream.send({ ID: 1n });
    expect((await running.run(stream.next())).TTL).toBe(5n);
  }
  await running.scheduler.runFor(7000);
  expect((await running.run(call(client, methods.leaseTimeToLive, { ID: 1n }))).TTL).toBe(-1n);
});

test("leases are listed in order of expiry, to the millisecond, as in etcd", async () => {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  for (const ID of [3n, 1n, 2n]) {
    await running.run(call(client, methods.leaseGrant, { ID, TTL: 100n }));
    await running.scheduler.runFor(10);
  }
  await running.run(call(client, methods.leaseGrant, { ID: 4n, TTL: 50n }));
  const { leases } = await running.run(call(client, methods.leaseList, {}));
  expect(leases.map(({ ID }) => ID)).toEqual([4n, 3n, 1n, 2n]);
});

test.each([
  [100, 1_000, 2n],
  [1_000, 5_000, 7n],
  [300, 2_050, 3n],
])(
  "with a heartbeat of %i ms and an election timeout of %i ms, the minimum TTL is etcd's",
  async (heartbeatIntervalMs, electionTimeoutMs, TTL) => {
    const running = await ServiceMember.start({ heartbeatIntervalMs, electionTimeoutMs });
    expect(await running.run(call(running.connect().client, methods.leaseGrant, { TTL: 1n }))).toMatchObject({ TTL });
  },
);
