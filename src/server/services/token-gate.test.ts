/** Requests with a token that their member has not applied yet. */
import { expect, test } from "vitest";
import { outcomeOf, startServedCluster } from "../../../test/support/served-cluster.ts";
import { TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import { Code } from "../../wire/errors.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import { noCall } from "../contract/member.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const key = Buffer.from("k");
const count = (length: number): number[] => Array.from({ length }, (_, index) => index);

/** Logs in at the leader. The follower applies that only in `catchUp`. */
async function logIn(waitingBytes = 32 << 20) {
  const memory = { ...memoryBudget(undefined), waitingBytes };
  const { cluster, leader, follower } = await startServedCluster({ memory, maxRequestBytes: waitingBytes / 32 });
  await leader.call(methods.userAdd, { name: "root", hashedPassword: btoa("unused") });
  await leader.call(methods.userGrantRole, { user: "root", role: "root" });
  await leader.call(methods.leaseGrant, { ID: 1n, TTL: 600n });
  await leader.call(methods.authEnable, {});
  await cluster.scheduler.runFor(300);
  const resume = follower.pauseApply();
  const token = `prefix.${leader.member.raft.appliedIndex}`;
  // Passwords are checked on a thread, outside virtual time.
  const entry = InternalAuthenticateRequest.encode({ name: "root", password: "", simpleToken: "prefix" }).finish();
  await cluster.run(new Promise((resolve) => leader.member.propose("authenticate", entry, resolve, noCall)));
  const catchUp = async <T>(result: Promise<T>): Promise<T> => {
    await cluster.scheduler.runFor(3_000);
    resume();
    return cluster.run(result);
  };
  return { cluster, leader, follower, token, options: { metadata: { token } }, catchUp };
}

async function read<Response>(stream: { next(): Promise<Response> }, length: number): Promise<Response[]> {
  const responses: Response[] = [];
  while (responses.length < length) responses.push(await stream.next());
  return responses;
}

test("every watch is created, in order", async () => {
  const { follower, options, catchUp } = await logIn();
  const stream = new TypedStream(follower.client, methods.watch, options);
  for (const index of count(3_000)) stream.send({ createRequest: { key, watchId: BigInt(index + 1) } });
  const created = await catchUp(read(stream, 3_000));
  expect(created.map(({ watchId }) => Number(watchId) - 1)).toEqual(count(3_000));
});

test("every renewal gets its response before a half-closed stream ends", async () => {
  const { follower, options, catchUp, cluster } = await logIn();
  const stream = new TypedStream(follower.client, methods.leaseKeepAlive, options);
  for (const _ of count(300)) stream.send({ ID: 1n });
  stream.stream.halfClose();
  expect(new Set((await catchUp(read(stream, 300))).map(({ TTL }) => TTL))).toEqual(new Set([600n]));
  await expect(cluster.run(stream.next())).rejects.toThrow("the stream is over");
});

test("every call is served", async () => {
  const { follower, token, catchUp } = await logIn();
  const calls = count(2_000).map(() => outcomeOf(follower.send(methods.range, { key, serializable: true }, token)));
  expect(new Set(await catchUp(Promise.all(calls)))).toEqual(new Set(["ok"]));
});

test("flow control lets a connection send more than the account holds", async () => {
  const { follower, token, catchUp } = await logIn();
  const request = { key: Buffer.alloc(15_000, 1), serializable: true };
  const calls = count(4_000).map(() => outcomeOf(follower.send(methods.range, request, token)));
  expect(new Set(await catchUp(Promise.all(calls)))).toEqual(new Set(["ok"]));
});

test("a stream whose messages do not fit ends with an error that clients retry", async () => {
  const { cluster, follower, options } = await logIn(64 << 10);
  const stream = new TypedStream(follower.client, methods.watch, options);
  for (const _ of count(1_000)) stream.send({ createRequest: { key } });
  await expect(cluster.run(stream.next())).rejects.toMatchObject({ code: Code.Unavailable });
});

test("a token that names an entry beyond the log is invalid", async () => {
  const { leader } = await logIn();
  expect(await outcomeOf(leader.call(methods.range, { key }, "prefix.999999"))).toBe("invalid auth token");
});
