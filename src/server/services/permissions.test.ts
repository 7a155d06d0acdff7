/** Tests permissions over gRPC. Most are regression tests for authorization bypasses that some etcd version has had. */
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { runToCompletion } from "../../base/steps.ts";
import { call, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { type Method, methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { GrpcError } from "../../grpc/status.ts";
import { Permission_Type as PermissionType } from "../../wire/gen/authpb/auth.ts";
import { InternalAuthenticateRequest } from "../../wire/gen/etcdserverpb/raft_internal.ts";
import * as rpc from "../../wire/gen/etcdserverpb/rpc.ts";
import { ClusterVersionSetRequest } from "../../wire/gen/membershippb/membership.ts";
import * as election from "../../wire/gen/v3electionpb/v3election.ts";
import * as lock from "../../wire/gen/v3lockpb/v3lock.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import type { ApplyResult } from "../contract/apply-result.ts";
import { noCall } from "../contract/member.ts";
import { permissionFor } from "./method-permissions.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const hashedPassword = Buffer.from("no hash at all").toString("base64");

let running: ServiceMember;
let client: GrpcClient;
/** The call metadata of each test identity. */
let as: Record<"root" | "al" | "bo" | "invalidToken" | "anonymous", { metadata: Record<string, string> }>;

/** al may read and write `al/` and write `drop`. bo may read the single key `bo`. */
beforeEach(async () => {
  running = await ServiceMember.start();
  ({ client } = running.connect());
  await allow("root", "root");
  await allow("al", "al", ["al/", "al0", PermissionType.READWRITE], ["drop", "", PermissionType.WRITE]);
  await allow("bo", "bo", ["bo", "", PermissionType.READ]);
  await apply("put", rpc.PutRequest.encode({ ...putDefaults, key: bytes("secret"), value: bytes("s") }).finish());
  await apply("put", rpc.PutRequest.encode({ ...putDefaults, key: bytes("drop"), value: bytes("d") }).finish());
  await apply("leaseGrant", rpc.LeaseGrantRequest.encode({ ID: 7n, TTL: 1000n }).finish());
  await apply("put", rpc.PutRequest.encode({ ...putDefaults, key: bytes("leased"), lease: 7n }).finish());
  await apply("authEnable", new Uint8Array(0));
  as = {
    root: await authenticate("root"),
    al: await authenticate("al"),
    bo: await authenticate("bo"),
    invalidToken: { metadata: { token: "aaaaaaaaaaaaaaaa.1" } },
    anonymous: { metadata: {} },
  };
});

afterEach(() => running.run(running.member.stop()));

const putDefaults = { value: bytes(""), lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };

function apply(kind: RequestKind, request: Uint8Array): Promise<ApplyResult> {
  const applied = new Promise<ApplyResult>((resolve, reject) => {
    running.member.propose(
      kind,
      request,
      (error, result) => (error === undefined ? resolve(result!) : reject(error)),
      noCall,
    );
  });
  return running.run(applied);
}

async function allow(
  name: string,
  role: string,
  ...granted: (readonly [string, string, PermissionType])[]
): Promise<void> {
  const user = { name, password: "", options: undefined, hashedPassword };
  await apply("authUserAdd", rpc.AuthUserAddRequest.encode(user).finish());
  await apply("authRoleAdd", rpc.AuthRoleAddRequest.encode({ name: role }).finish());
  await apply("authUserGrantRole", rpc.AuthUserGrantRoleRequest.encode({ user: name, role }).finish());
  for (const [key, rangeEnd, permType] of granted) {
    const perm = { permType, key: bytes(key), rangeEnd: bytes(rangeEnd) };
    await apply("authRoleGrantPermission", rpc.AuthRoleGrantPermissionRequest.encode({ name: role, perm }).finish());
  }
}

async function authenticate(name: string): Promise<{ metadata: Record<string, string> }> {
  const request = { name, password: "", simpleToken: "abcdefghijklmnop" };
  const result = await apply("authenticate", InternalAuthenticateRequest.encode(request).finish());
  return { metadata: { token: result.kind === "authenticate" ? result.token : "" } };
}

type Identity = keyof typeof as;

/** Returns the response, or the error message if the call fails. */
async function callAs<Request extends object, Response>(
  identity: Identity,
  method: Method<Request, Response>,
  fields: object = {},
): Promise<Response | string> {
  try {
    return await running.run(call(client, method, fields, as[identity]));
  } catch (error) {
    if (error instanceof GrpcError) return error.message;
    throw error;
  }
}

const denied = "etcdserver: permission denied";
const noUser = "etcdserver: user name is empty";
const badToken = "etcdserver: invalid auth token";
const current = (): number => running.member.store.currentRevision;

const put = (key: string, changes: object = {}): object => ({ key: bytes(key), value: bytes("v"), ...changes });
const toTheEnd = { rangeEnd: bytes("\0") };

describe("past authorization bypasses in etcd", () => {
  test("both branches of a nested transaction are checked", async () => {
    const { requestPut } = { requestPut: put("secret") };
    const inner = { success: [{ requestPut }] };
    expect(await callAs("al", methods.txn, { success: [{ requestTxn: inner }] })).toBe(denied);
    expect(await callAs("al", methods.txn, { failure: [{ requestTxn: { failure: [{ requestPut }] } }] })).toBe(denied);
    const compare = [{ key: bytes("secret"), target: 3, value: bytes("s") }];
    expect(await callAs("al", methods.txn, { success: [{ requestTxn: { compare } }] })).toBe(denied);
    const range = { requestRange: { key: bytes("secret") } };
    expect(await callAs("al", methods.txn, { success: [{ requestTxn: { success: [range] } }] })).toBe(denied);
  });

  test("compares require read permission, whether or not they succeed", async () => {
    const compare = (text: string): object[] => [{ key: bytes("secret"), target: 3, value: bytes(text) }];
    expect(await callAs("al", methods.txn, { compare: compare("s") })).toBe(denied);
    expect(await callAs("al", methods.txn, { compare: compare("x") })).toBe(denied);
    expect(await callAs("al", methods.txn, { compare: [{ key: bytes("\0"), ...toTheEnd }] })).toBe(denied);
  });

  test("prev_kv requires read permission, also in transactions and deletes", async () => {
    expect(await callAs("al", methods.put, put("drop", { prevKv: true }))).toBe(denied);
    expect(await callAs("al", methods.txn, { success: [{ requestPut: put("drop", { prevKv: true }) }] })).toBe(denied);
    const remove = { key: bytes("drop"), prevKv: true };
    expect(await callAs("al", methods.deleteRange, remove)).toBe(denied);
    expect(await callAs("al", methods.txn, { success: [{ requestDeleteRange: remove }] })).toBe(denied);
    expect(await callAs("al", methods.put, put("drop"))).toMatchObject({ prevKv: undefined });
  });

  test("without write permission on a lease's keys, a user cannot attach to, revoke or renew it", async () => {
    expect(await callAs("al", methods.put, put("al/1", { lease: 7n }))).toBe(denied);
    expect(await callAs("al", methods.txn, { success: [{ requestPut: put("al/1", { lease: 7n }) }] })).toBe(denied);
    expect(await callAs("al", methods.leaseRevoke, { ID: 7n })).toBe(denied);
    const stream = new TypedStream(client, methods.leaseKeepAlive, as.al);
    stream.send({ ID: 7n });
    await expect(running.run(stream.next())).rejects.toThrow(denied);
    expect(runToCompletion(running.member.lessor.keysOf(7n)).map((key) => Buffer.from(key).toString())).toEqual([
      "leased",
    ]);
  });

  test("listing the keys of a lease requires read permission on all of them", async () => {
    expect(await callAs("al", methods.leaseTimeToLive, { ID: 7n, keys: true })).toBe(denied);
    expect(await callAs("al", methods.leaseTimeToLive, { ID: 7n })).toMatchObject({ grantedTTL: 1000n, keys: [] });
    expect(await callAs("anonymous", methods.leaseTimeToLive, { ID: 7n })).toBe(noUser);
    expect(await callAs("al", methods.leaseList)).toBe(denied);
    expect(await callAs("root", methods.leaseTimeToLive, { ID: 7n, keys: true })).toMatchObject({
      keys: [new Uint8Array(bytes("leased"))],
    });
  });

  test.each([
    ["to the end of the keyspace", "bo", "\0"],
    ["beyond the key", "bo", "c"],
    ["everything", "\0", "\0"],
    ["everything, with an empty key", "", "\0"],
    ["another key", "secret", ""],
  ])("a permission on one key does not allow a wider watch: %s", async (_what, key, end) => {
    const stream = new TypedStream(client, methods.watch, as.bo);
    stream.send({ createRequest: { key: bytes(key), rangeEnd: bytes(end) } });
    expect(await running.run(stream.next())).toMatchObject({
      watchId: -1n,
      created: true,
      canceled: true,
      cancelReason: `rpc error: code = PermissionDenied desc = ${denied}`,
    });
    stream.send({ createRequest: { key: bytes("bo") } });
    expect(await running.run(stream.next())).toMatchObject({ created: true, canceled: false });
    stream.stream.cancel();
  });

  test("a watch with missing or invalid credentials is cancelled with etcd's message", async () => {
    for (const [identity, reason] of [
      ["anonymous", `rpc error: code = InvalidArgument desc = ${noUser}`],
      ["invalidToken", `rpc error: code = Unauthenticated desc = ${badToken}`],
    ] as const) {
      const stream = new TypedStream(client, methods.watch, as[identity]);
      stream.send({ createRequest: { key: bytes("bo") } });
      expect(await running.run(stream.next())).toMatchObject({ canceled: true, cancelReason: reason });
      stream.stream.cancel();
    }
  });

  const adminMethods = [
    ["defragment", methods.defragment],
    ["HashKV", methods.hashKv],
    ["moving the leader", methods.moveLeader],
    ["downgrade", methods.downgrade],
    ["disarming alarms", methods.alarm, { action: 2, memberID: 1n, alarm: 1 }],
    ["raising alarms", methods.alarm, { action: 1, memberID: 1n, alarm: 1 }],
    ["compaction", methods.compact, { revision: 2n }],
    ["adding a member", methods.memberAdd, { peerURLs: ["http://127.0.0.1:1"] }],
    ["removing a member", methods.memberRemove],
    ["updating a member", methods.memberUpdate],
    ["promoting a member", methods.memberPromote],
    ["adding a user", methods.userAdd, { name: "x", options: { noPassword: true } }],
    ["disabling authentication", methods.authDisable],
    ["listing users", methods.userList],
    ["reading another user's roles", methods.userGet, { name: "root" }],
    ["reading a role that the user does not have", methods.roleGet, { role: "bo" }],
    ["granting oneself a role", methods.userGrantRole, { user: "al", role: "root" }],
  ] as unknown as [string, Method<object, unknown>, object | undefined][];

  test.each(adminMethods)("%s requires root", async (_what, method, fields = {}) => {
    const before = current();
    expect(await callAs("anonymous", method, fields)).toBe(noUser);
    expect(await callAs("invalidToken", method, fields)).toBe(badToken);
    expect(await callAs("al", method, fields)).toBe(denied);
    expect(current()).toBe(before);
    expect(running.member.alarms.list()).toEqual([]);
  });

  test("a snapshot requires root", async () => {
    for (const [identity, text] of [
      ["anonymous", noUser],
      ["invalidToken", badToken],
      ["al", denied],
    ] as const) {
      const stream = new TypedStream(client, methods.snapshot, as[identity]);
      stream.send({});
      stream.stream.halfClose();
      await expect(running.run(stream.next())).rejects.toThrow(text);
    }
  });

  test.each([
    ["status", methods.status],
    ["the list of alarms", methods.alarm],
    ["the list of members", methods.memberList],
    ["granting a lease", methods.leaseGrant],
  ] as unknown as [string, Method<object, unknown>][])(
    "%s is allowed for any authenticated user",
    async (_what, method) => {
      expect(await callAs("anonymous", method, { TTL: 10n })).toBe(noUser);
      expect(await callAs("invalidToken", method, { TTL: 10n })).toBe(badToken);
      expect(await callAs("al", method, { TTL: 10n })).toBeTypeOf("object");
    },
  );

  test("the operation limit of a transaction includes nested transactions", async () => {
    const op = { requestRange: { key: bytes("al/1") } };
    const tooMany = "etcdserver: too many operations in txn request";
    expect(await callAs("al", methods.txn, { success: Array.from({ length: 129 }, () => op) })).toBe(tooMany);
    const inner = { success: Array.from({ length: 128 }, () => op) };
    expect(await callAs("al", methods.txn, { success: [{ requestTxn: inner }] })).toBe(tooMany);
  });

  test("a transaction with a forbidden top-level range is neither applied nor proposed", async () => {
    const ops = [{ requestRange: { key: bytes("secret") } }, { requestPut: put("al/1") }];
    const { commitIndex } = running.member.raft;
    const before = current();
    expect(await callAs("al", methods.txn, { success: ops })).toBe(denied);
    expect([current(), running.member.raft.commitIndex]).toEqual([before, commitIndex]);
  });

  test("locks and elections use the caller's permissions", async () => {
    const lockMethod = { path: "/v3lockpb.Lock/Lock", request: lock.LockRequest, response: lock.LockResponse } as never;
    const unlockMethod = {
      path: "/v3lockpb.Lock/Unlock",
      request: lock.UnlockRequest,
      response: lock.UnlockResponse,
    } as never;
    const leader = {
      path: "/v3electionpb.Election/Leader",
      request: election.LeaderRequest,
      response: election.LeaderResponse,
    } as never;
    expect(await callAs("anonymous", lockMethod, { name: bytes("al") })).toBe(noUser);
    expect(await callAs("al", lockMethod, { name: bytes("secret") })).toBe(denied);
    expect(await callAs("al", unlockMethod, { key: bytes("secret") })).toBe(denied);
    expect(await callAs("bo", leader, { name: bytes("al") })).toBe(denied);
    expect(await callAs("al", lockMethod, { name: bytes("al") })).toBeTypeOf("object");
  });
});

test("a method missing from the permission table requires admin", () => {
  expect(permissionFor("/etcdserverpb.Maintenance/Unheard")).toBe("admin");
});

test("requests within a user's permissions are served", async () => {
  expect(await callAs("al", methods.put, put("al/1", { prevKv: true }))).toBeTypeOf("object");
  expect(await callAs("al", methods.range, { key: bytes("al/"), rangeEnd: bytes("al0") })).toMatchObject({ count: 1n });
  expect(await callAs("al", methods.range, { key: bytes("al/"), ...toTheEnd })).toBe(denied);
  expect(await callAs("bo", methods.range, { key: bytes("bo"), serializable: true })).toMatchObject({ count: 0n });
  expect(await callAs("bo", methods.range, { key: bytes("bo\0"), serializable: true })).toBe(denied);
  expect(await callAs("al", methods.roleGet, { role: "al" })).toBeTypeOf("object");
  expect(await callAs("al", methods.userGet, { name: "al" })).toMatchObject({ roles: ["al"] });
  expect(await callAs("root", methods.range, { key: bytes("\0"), ...toTheEnd })).toMatchObject({ count: 4n });
});

test("a RangeStream requires permission for the whole range, and an unchanged auth revision when it ends", async () => {
  const value = Buffer.alloc(64_000, "v");
  for (let index = 0; index < 12; index++) await callAs("al", methods.put, put(`al/${index}`, { value }));
  const slow = running.connect();
  const list = async (identity: Identity, rangeEnd: string): Promise<{ pairs: number; error: unknown }> => {
    const stream = new TypedStream(slow.client, methods.rangeStream, as[identity]);
    stream.send({ key: bytes("al/"), rangeEnd: bytes(rangeEnd) });
    stream.stream.halfClose();
    let pairs = 0;
    try {
      for (;;) pairs += (await stream.next()).rangeResponse!.kvs.length;
    } catch (error) {
      return { pairs, error: error instanceof GrpcError ? error.message : undefined };
    }
  };
  expect(await running.run(list("al", "\0"))).toEqual({ pairs: 0, error: denied });
  expect(await running.run(list("anonymous", "al0"))).toEqual({ pairs: 0, error: noUser });
  expect(await running.run(list("al", "al0"))).toEqual({ pairs: 12, error: undefined });
  slow.far.stalled = true;
  const reading = list("al", "al0");
  await running.scheduler.runFor(100);
  expect(await callAs("root", methods.roleAdd, { name: "another" })).toBeTypeOf("object");
  slow.far.flow();
  expect(await running.run(reading)).toEqual({ pairs: 12, error: "etcdserver: revision of auth store is old" });
});

test("a token is accepted in `authorization`, with at most one `Bearer` prefix", async () => {
  const { token } = as.al.metadata;
  as.anonymous = { metadata: { authorization: token } };
  expect(await callAs("anonymous", methods.put, put("al/1"))).toBeTypeOf("object");
  as.anonymous = { metadata: { authorization: `Bearer ${token}` } };
  expect(await callAs("anonymous", methods.put, put("al/1"))).toBeTypeOf("object");
  as.anonymous = { metadata: { authorization: `Bearer Bearer ${token}` } };
  expect(await callAs("anonymous", methods.put, put("al/1"))).toBe(badToken);
});

test("an expired lease is revoked regardless of who owns its keys", async () => {
  await apply("leaseGrant", rpc.LeaseGrantRequest.encode({ ID: 8n, TTL: 1n }).finish());
  expect(await callAs("al", methods.put, put("al/leased", { lease: 8n }))).toBeTypeOf("object");
  const revoked = new Promise<void>((resolve) => {
    const poll = (): void => {
      if (running.member.lessor.lookup(8n) === undefined) resolve();
      else running.platform.clock.setTimer(poll, 100);
    };
    poll();
  });
  await running.run(revoked);
  expect(running.member.store.keyValueAt(bytes("al/leased"), current())).toBeUndefined();
});

test("AuthStatus requires root before cluster version 3.7, and no credentials from 3.7 on", async () => {
  const callAs = (identity: Identity): Promise<unknown> =>
    running.run(call(client, methods.authStatus, {}, as[identity]));
  await expect(callAs("anonymous")).rejects.toThrow("user name is empty");
  await expect(callAs("al")).rejects.toThrow("permission denied");
  await apply("clusterVersionSet", ClusterVersionSetRequest.encode({ ver: "3.7.0" }).finish());
  expect(await callAs("anonymous")).toMatchObject({ enabled: true });
  expect(await callAs("al")).toMatchObject({ enabled: true });
});
