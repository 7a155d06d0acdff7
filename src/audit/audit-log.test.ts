import { afterEach, expect, test, vi } from "vitest";
import type { AuditRecord } from "../../test/support/audit-records.ts";
import { startAudited as start } from "../../test/support/audited-member.ts";
import { call, put, TypedStream } from "../../test/support/service-member.ts";
import { methods } from "../client/methods.ts";
import { auditRefusalMessage } from "../wire/audit-refusal.ts";
import { EtcdError } from "../wire/errors.ts";
import { methodTypes } from "../wire/gen/schema.ts";
import * as election from "../wire/gen/v3electionpb/v3election.ts";
import { LockRequest, LockResponse } from "../wire/gen/v3lockpb/v3lock.ts";
import { keyPrefix } from "./rules.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const everything = [{ record: true }];
const lock = { path: "/v3lockpb.Lock/Lock", request: LockRequest, response: LockResponse, repeatable: false };
const campaign = {
  path: "/v3electionpb.Election/Campaign",
  request: election.CampaignRequest,
  response: election.CampaignResponse,
  repeatable: false,
};
const resign = {
  path: "/v3electionpb.Election/Resign",
  request: election.ResignRequest,
  response: election.ResignResponse,
  repeatable: false,
};
const putOp = (key: string, value = "v") => ({ requestPut: { key: bytes(key), value: bytes(value) } });

afterEach(() => void vi.restoreAllMocks());

test("by default, writes and administration are recorded without values, and reads are not", async () => {
  const { sink, recordOf, watch } = await start();
  expect(await recordOf(methods.put, { key: bytes('k\n"\xff'), value: bytes("VALUE") })).toMatchObject({
    method: "Put",
    class: "write",
    outcome: "success",
    keys: [{ op: "put", key: 'k\\x0a"\\xff' }],
    revision: 2,
  });
  expect(await recordOf(methods.range, { key: bytes("k") })).toBeUndefined();
  expect(await recordOf(methods.txn, { success: [{ requestRange: { key: bytes("k") } }] })).toBeUndefined();
  expect(await recordOf(methods.alarm, {})).toBeUndefined();
  expect(await watch({ key: bytes("k") })).toEqual([]);
  expect(await recordOf(methods.deleteRange, { key: bytes("k"), rangeEnd: bytes("l") })).toMatchObject({
    keys: [{ op: "delete", key: "k", end: "l" }],
    deleted: 1,
    revision: 3,
  });
  expect(await recordOf(methods.compact, { revision: 3n })).toMatchObject({ class: "admin", request: { revision: 3 } });
  expect(await recordOf(methods.memberUpdate, { ID: 255n, peerURLs: ["http://u:VALUE@h:1"] })).toMatchObject({
    outcome: "failure",
    request: { ID: "ff", peerURLs: ["http://h:1"] },
  });
  await recordOf(methods.userAdd, {
    name: "u",
    password: "VALUE",
    hashedPassword: "VALUE",
    options: { noPassword: true },
  });
  expect(sink.text).not.toContain("VALUE");
});

test.each([1, 10_000])("a transaction with a value of %i bytes lists the branch that it took", async (size) => {
  const { recordOf } = await start();
  const txn = {
    compare: [{ key: bytes("a"), version: 0n }],
    success: [putOp("a", "v".repeat(size))],
    failure: [{ requestTxn: { success: [putOp("b")] } }],
  };
  const compare = { op: "compare", key: "a" };
  expect(await recordOf(methods.txn, txn)).toMatchObject({
    branch: "success",
    keys: [compare, { key: "a" }],
    revision: 2,
  });
  expect(await recordOf(methods.txn, txn)).toMatchObject({
    branch: "failure",
    keys: [compare, { key: "b", nested: true }],
  });
});

test("a wide or deep transaction leaves one bounded record, and cannot hide a key from the rules", async () => {
  const rules = [{ record: true, prefixes: [keyPrefix("/secret")] }, { record: false }];
  const { recordOf } = await start(rules, { maxTxnOps: 1000 });
  const sizeOf = (record: AuditRecord): number => JSON.stringify(record).length;
  const wide = await recordOf(methods.txn, { success: Array.from({ length: 20_000 }, () => putOp("\xff".repeat(50))) });
  expect(wide).toMatchObject({ outcome: "failure", truncated: true });
  expect(sizeOf(wide)).toBeLessThan(2048);
  const long = Array.from({ length: 200 }, (_, index) => putOp(`${index}${"\xff".repeat(1000)}`));
  const accepted = await recordOf(methods.txn, { success: [...long, putOp("/secret")] });
  expect(accepted).toMatchObject({ outcome: "success", truncated: true });
  expect(sizeOf(accepted)).toBeLessThan(40_000);
  let deep: object = { success: [putOp("/secret")] };
  for (let depth = 0; depth < 40; depth++) deep = { success: [{ requestTxn: deep }] };
  expect(await recordOf(methods.txn, deep)).toMatchObject({ keys: [{ key: "/secret", nested: true }] });
  const reads = { requestTxn: { success: Array.from({ length: 60 }, () => ({ requestRange: { key: bytes("r") } })) } };
  const padded = {
    compare: [{ key: bytes("none"), version: 1n }],
    success: Array.from({ length: 30 }, () => reads),
    failure: [putOp("/secret")],
  };
  expect(await recordOf(methods.txn, padded)).toMatchObject({ keys: [{ key: "none" }, { key: "/secret" }] });
  expect(await recordOf(methods.txn, { success: [putOp("/other")] })).toBeUndefined();
});

test("the space error is a failure before the proposal, and unknown for an entry that was applied", async () => {
  const { member, recordOf, send } = await start([], { quotaBackendBytes: 200_000 });
  const request = { key: bytes("k"), value: new Uint8Array(300_000) };
  const error = new EtcdError("noSpace").message;
  const gate = vi.spyOn(member.spaceGate, "checkPut").mockReturnValueOnce(undefined);
  expect(await recordOf(methods.put, request)).toMatchObject({ outcome: "unknown", error, keys: [{ key: "k" }] });
  expect((await send(methods.range, { key: bytes("k") })).count).toBe(1n);
  gate.mockRestore();
  expect(await recordOf(methods.put, { ...request, key: bytes("l") })).toMatchObject({
    outcome: "failure",
    error,
    keys: [{ key: "l" }],
  });
  expect((await send(methods.range, { key: bytes("l") })).count).toBe(0n);
});

test("a write fails if applying rejects it, and is unknown after a timeout, a leader change or a disconnect", async () => {
  const { scheduler, member, client, records, recordOf } = await start();
  expect(await recordOf(methods.put, { key: bytes("k"), lease: 7n })).toMatchObject({
    outcome: "failure",
    code: "NotFound",
  });
  const propose = vi.spyOn(member, "propose");
  for (const reason of ["timeout", "leaderChanged", "stopped"] as const) {
    propose.mockImplementation(
      (_kind, _request, done) => void scheduler.after(5, () => done(new EtcdError(reason), undefined)),
    );
    expect(await recordOf(methods.put, { key: bytes("k") })).toMatchObject({ outcome: "unknown" });
  }
  propose.mockImplementation(() => undefined);
  expect(
    await recordOf(methods.txn, { success: [putOp("a")], failure: [putOp("b")] }, { timeoutMs: 50 }),
  ).toMatchObject({
    outcome: "unknown",
    keys: [{ branch: "success" }, { branch: "failure" }],
  });
  put(client, "k", "v").catch(() => undefined);
  await scheduler.runFor(10);
  client.close();
  expect(await records()).toMatchObject([{ outcome: "unknown", code: "Canceled", keys: [{ key: "k" }] }]);
});

test("locks and elections have their true outcomes", async () => {
  const { recordOf, send, enableAuth } = await start();
  for (const ID of [10n, 11n]) await send(methods.leaseGrant, { ID, TTL: 600n });
  const name = bytes("l");
  expect(await recordOf(lock, { name, lease: 10n })).toMatchObject({
    outcome: "success",
    response: { key: "l/a" },
    revision: 2,
  });
  expect(await recordOf(lock, { name, lease: 11n }, { timeoutMs: 50 })).toMatchObject({
    outcome: "unknown",
    keys: [{ key: "l/" }],
  });
  expect(await recordOf(lock, { name, lease: 12n })).toMatchObject({ outcome: "failure" });
  const { leader } = await send(campaign, { name: bytes("e"), lease: 10n });
  expect(await recordOf(resign, { leader: { ...leader, rev: 1n } })).toMatchObject({ outcome: "success", deleted: 0 });
  expect(await recordOf(resign, { leader })).toMatchObject({ keys: [{ key: "e/a" }], deleted: 1 });
  const as = await enableAuth();
  expect(await recordOf(campaign, { name, lease: 11n }, as("al"))).toMatchObject({ outcome: "denied", user: "al" });
});

test("every unary method can be recorded", async () => {
  const { scheduler, client, records } = await start(everything);
  const paths = Object.keys(methodTypes).filter((path) => !/(Watch|KeepAlive|Snapshot|Observe|Stream)$/.test(path));
  expect(paths.length).toBeGreaterThan(40);
  for (const path of paths) {
    await scheduler.run(client.unary(path, new Uint8Array(), { timeoutMs: 1_000 }).catch(() => undefined));
    expect((await records()).map(({ method }) => method)).toContain(path.split("/").at(-1));
  }
});

test("a request that the audit log cannot parse is rejected, so that its record cannot name another key", async () => {
  const { scheduler, client, records, send } = await start();
  await send(methods.put, { key: bytes("b") });
  await records();
  for (const hidden of ["\x7b\x7c", "\xf8\xff\xff\xff\xff\x01\x00"]) {
    const unlock = client.unary("/v3lockpb.Lock/Unlock", bytes(`\x0a\x01a${hidden}\x0a\x01b`));
    await expect(scheduler.run(unlock)).rejects.toThrow();
    expect(await records()).toMatchObject([{ method: "Unlock", outcome: "failure", truncated: true }]);
  }
  expect((await send(methods.range, { key: bytes("b") })).count).toBe(1n);
});

test("an election without a name reads every key below the slash", async () => {
  const { scheduler, client, records, send } = await start([{ record: true, prefixes: [keyPrefix("/secret")] }]);
  await send(methods.put, { key: bytes("/secret") });
  await records();
  await scheduler.run(client.unary("/v3electionpb.Election/Leader", new Uint8Array()));
  expect(await records()).toMatchObject([{ method: "Leader", keys: [{ key: "/", end: "0" }] }]);
});

test("a waiting lock is recorded before it ends", async () => {
  const { client, records, send } = await start();
  for (const ID of [10n, 11n]) await send(methods.leaseGrant, { ID, TTL: 600n });
  await send(lock, { name: bytes("l"), lease: 10n });
  await records();
  call(client, lock, { name: bytes("l"), lease: 11n }).catch(() => undefined);
  expect(await records()).toMatchObject([{ method: "Lock", outcome: "started", request: { lease: "b" } }]);
});

test("compares cannot displace a written key, and a put names its lease", async () => {
  const { recordOf, send } = await start();
  await send(methods.leaseGrant, { ID: 10n, TTL: 600n });
  const compare = Array.from({ length: 100 }, () => ({ key: bytes("\xff".repeat(512)) }));
  const leased = { key: bytes("k"), lease: 10n };
  const { keys, truncated } = await recordOf(methods.txn, { compare, success: [{ requestPut: leased }] });
  expect([(keys as unknown[]).at(-1), truncated]).toEqual([{ op: "put", key: "k", lease: "a" }, true]);
  expect(await recordOf(methods.put, leased)).toMatchObject({ keys: [{ key: "k", lease: "a" }] });
});

test("a write that returns the previous value counts as a read", async () => {
  const { recordOf } = await start([{ record: true, classes: ["read"] }, { record: false }]);
  const request = { key: bytes("k"), prevKv: true };
  expect(await recordOf(methods.put, { key: bytes("k") })).toBeUndefined();
  const expected = { keys: [{ key: "k", prev_kv: true }] };
  expect(await recordOf(methods.put, request)).toMatchObject(expected);
  expect(await recordOf(methods.txn, { success: [{ requestPut: request }] })).toMatchObject(expected);
  expect(await recordOf(methods.deleteRange, request)).toMatchObject(expected);
});

test("a read shows whether it returned old values, or none", async () => {
  const { recordOf } = await start(everything);
  const keysOf = async (request: object) => (await recordOf(methods.range, { key: bytes("k"), ...request }))["keys"];
  expect(await keysOf({})).toEqual([{ op: "range", key: "k" }]);
  expect(await keysOf({ revision: 1n, keysOnly: true })).toEqual([{ op: "range", key: "k", at: 1, keys_only: true }]);
  expect(await keysOf({ countOnly: true })).toEqual([{ op: "range", key: "k", count_only: true }]);
});

test("the membership event omits the credentials of a peer URL", async () => {
  const { scheduler, sink, send } = await start();
  await send(methods.memberAdd, { peerURLs: ["http://u:SECRET@h:1"], isLearner: true });
  await scheduler.runFor(2000);
  expect(sink.text).toContain("as a learner at http://h:1");
  expect(sink.text).not.toContain("SECRET");
});

test("in strict mode, a refused watch leaves the others of its stream", async () => {
  const rules = [{ record: true, prefixes: [keyPrefix("/secret")] }, { record: false }];
  const { scheduler, client, sink, send } = await start(rules, {}, true);
  const stream = new TypedStream(client, methods.watch);
  stream.send({ createRequest: { key: bytes("k") } });
  await scheduler.run(stream.next());
  sink.state = "failing";
  await send(methods.put, { key: bytes("/secret") });
  await scheduler.runFor(200);
  stream.send({ createRequest: { key: bytes("/secret") } });
  expect(await scheduler.run(stream.next())).toMatchObject({ canceled: true, cancelReason: auditRefusalMessage });
  await send(methods.put, { key: bytes("k") });
  expect((await scheduler.run(stream.next()))?.events).toHaveLength(1);
});

test("watches and snapshots have their outcomes and revisions", async () => {
  const { scheduler, client, records, send, watch, enableAuth } = await start(everything);
  const key = bytes("k");
  for (let count = 0; count < 3; count++) await send(methods.put, { key });
  await send(methods.compact, { revision: 3n });
  expect(await watch({ key, startRevision: 3n })).toMatchObject([
    { outcome: "success", request: { start_revision: 3 }, revision: 4 },
  ]);
  expect(await watch({ key, startRevision: 2n })).toMatchObject([
    { outcome: "failure", error: new EtcdError("compacted").message },
  ]);
  const snapshot = client.stream(methods.snapshot.path);
  const download = async (): Promise<void> => {
    await snapshot.send(new Uint8Array());
    snapshot.halfClose();
    for await (const _ of snapshot);
  };
  await scheduler.run(download());
  expect(await records()).toMatchObject([
    { outcome: "started" },
    { class: "snapshot", outcome: "success", revision: 4 },
  ]);
  const as = await enableAuth();
  expect(await watch({ key }, as("al"))).toMatchObject([
    { class: "denied", user: "al", keys: [{ op: "watch", key: "k" }] },
  ]);
});

test("denied reads are recorded, a user who revokes the own token is named, and a mistyped password is not", async () => {
  const { member, sink, recordOf, enableAuth } = await start();
  const as = await enableAuth();
  vi.spyOn(member.passwords, "matches").mockResolvedValue(false);
  expect(await recordOf(methods.range, { key: bytes("k") }, as("al"))).toMatchObject({
    outcome: "denied",
    user: "al",
    keys: [{ key: "k" }],
  });
  expect(await recordOf(methods.put, { key: bytes("k") }, { metadata: { token: "SECRET" } })).not.toHaveProperty(
    "user",
  );
  for (const name of ["root:SECRET", "SECRET"]) {
    expect(await recordOf(methods.authenticate, { name })).toMatchObject({
      outcome: "denied",
      request: { name: null },
    });
  }
  expect(await recordOf(methods.authenticate, { name: "al", password: "SECRET" })).toMatchObject({
    request: { name: "al" },
  });
  expect(await recordOf(methods.userGet, { name: "root:SECRET" }, as("root"))).toMatchObject({
    request: { name: null },
  });
  expect(await recordOf(methods.authDisable, {}, as("root"))).toMatchObject({ outcome: "success", user: "root" });
  expect(sink.text).not.toContain("SECRET");
});

test("identifying a client does not renew its token", async () => {
  const { scheduler, member, recordOf, enableAuth } = await start(everything, { authTokenTtlSeconds: 2 });
  const options = (await enableAuth())("al");
  await scheduler.runFor(1000);
  // Authenticate itself ignores the token.
  vi.spyOn(member.passwords, "matches").mockResolvedValue(false);
  expect(await recordOf(methods.authenticate, { name: "al" }, options)).toMatchObject({ user: "al" });
  await scheduler.runFor(800);
  expect(member.auth.tokens.identify(options.metadata.token, 1)).toBeUndefined();
});

test("the member is named for the expiry of a lease and for its events", async () => {
  const { scheduler, member, sink, recordOf, records } = await start();
  const { response } = await recordOf(methods.leaseGrant, { TTL: 2n });
  member.events.record({ kind: "repair", level: "notable", summary: "Installed a snapshot" });
  await scheduler.runFor(4000);
  expect(await records()).toMatchObject([
    { member: "m", protocol: "internal", method: "LeaseRevoke", request: { ID: (response as { ID: string }).ID } },
  ]);
  expect(sink.records.filter(({ event }) => event === "repair")).toHaveLength(1);
});

test.each([true, false])(
  "while the file fails, only strict mode (%s) refuses, and only recorded requests",
  async (isStrict) => {
    const { scheduler, sink, audit, records, send, watch } = await start(
      [{ record: true, classes: ["watch", "status"] }],
      {},
      isStrict,
    );
    sink.state = "failing";
    await send(methods.put, { key: bytes("admitted") });
    await scheduler.runFor(200);
    const outcome = await send(methods.put, { key: bytes("k") }).then(() => "served", String);
    expect(outcome).toMatch(isStrict ? "the audit log cannot be written" : "served");
    expect((await send(methods.range, { key: bytes("k") })).count).toBe(isStrict ? 0n : 1n);
    await send(methods.status, {});
    await watch({ key: bytes("k") });
    expect(audit.counters).toMatchObject({ refused: isStrict ? 2 : 0, isFailing: true });
    sink.state = "working";
    await scheduler.runFor(1500);
    await send(methods.put, { key: bytes("k") });
    const refusable = isStrict ? "failure" : "success";
    expect((await records()).map((record) => record["outcome"])).toEqual([
      "success",
      refusable,
      "success",
      refusable,
      "success",
    ]);
  },
);

test("strict mode serves health checks while the file fails, but no read of data that resembles one", async () => {
  const { scheduler, sink, records, send } = await start(everything, {}, true);
  for (const key of ["health", "/secrets/health", "/deleted/health"]) await send(methods.put, { key: bytes(key) });
  sink.state = "failing";
  await send(methods.deleteRange, { key: bytes("/deleted/health") });
  await records();
  const probes = ["health", "/registry/health", "a"];
  for (const key of probes) await send(methods.range, { key: bytes(key) });
  await send(methods.alarm, {});
  for (const request of [
    { key: bytes("/secrets/health") },
    { key: bytes("/deleted/health"), revision: 4n },
    { key: bytes("health"), rangeEnd: bytes("z") },
    { key: bytes("healthy") },
  ]) {
    await expect(send(methods.range, request)).rejects.toThrow(auditRefusalMessage);
  }
  await expect(send(methods.put, { key: bytes("health") })).rejects.toThrow(auditRefusalMessage);
  sink.state = "working";
  await scheduler.runFor(1500);
  const served = (await records()).filter(({ method, outcome }) => method === "Range" && outcome === "success");
  expect(served).toMatchObject(probes.map((key) => ({ keys: [{ key }] })));
});

test("strict mode serves Authenticate while the file fails, until its record could be lost", async () => {
  const { scheduler, sink, audit, records, send } = await start([], {}, true);
  const name = "\u00ff".repeat(256);
  await send(methods.userAdd, { name, options: { noPassword: true } });
  sink.state = "failing";
  await send(methods.put, { key: bytes("k") });
  await records();
  const isRefused = async (): Promise<boolean> =>
    (await send(methods.authenticate, { name }).then(() => "", String)).includes(auditRefusalMessage);
  let served = 0;
  while (served < 1000 && !(await isRefused())) served++;
  expect(served).toBeGreaterThan(100);
  expect(audit.counters).toMatchObject({ refused: 1, lost: 0 });
  sink.state = "working";
  await scheduler.runFor(1500);
  expect((await records()).filter(({ method }) => method === "Authenticate")).toHaveLength(served + 1);
});
