/** Prefix quotas on a cluster in virtual time, through the gRPC services. */
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../../../test/support/counts.ts";
import { message, protobufObject } from "../../../../test/support/kubernetes-values.ts";
import { scanRows, totalsIn } from "../../../../test/support/prefix-quotas.ts";
import { outcomeOf, type ServedMember, startServedCluster } from "../../../../test/support/served-cluster.ts";
import { AlarmType } from "../../../alarm/alarm-store.ts";
import { runToCompletion } from "../../../base/steps.ts";
import { methods } from "../../../client/methods.ts";
import type { PrefixTotals } from "../../../mvcc/usage/usage.ts";
import { LockRequest, LockResponse } from "../../../wire/gen/v3lockpb/v3lock.ts";
import type { MemberConfig } from "../../contract/config.ts";
import type { QuotaRule } from "../../contract/prefix-quotas.ts";
import { spaceConfigDefaults } from "../../contract/space.ts";
import { prefixText } from "./rule-table.ts";

const full = "mvcc: database space exceeded";
const lockMethod = { path: "/v3lockpb.Lock/Lock", request: LockRequest, response: LockResponse, repeatable: false };
const bytes = (text: string): Buffer => Buffer.from(text);
const pair = (key: string, value: number | Buffer = 1, more: object = {}): object => ({
  key: bytes(key),
  value: typeof value === "number" ? Buffer.alloc(value, "v") : value,
  ...more,
});
const putOp = (...args: Parameters<typeof pair>): object => ({ requestPut: pair(...args) });
const put = (via: ServedMember, ...args: Parameters<typeof pair>) => outcomeOf(via.call(methods.put, pair(...args)));
const txn = (via: ServedMember, request: object) => outcomeOf(via.call(methods.txn, request));
const below = (prefix: string): object => ({ key: bytes(prefix), rangeEnd: bytes(`${prefix}~`) });
/** A Kubernetes object; a terminating one has a deletion timestamp. */
const object = (size: number, isTerminating = false): Buffer =>
  protobufObject("v1", "Thing", [1, isTerminating ? message([9, "now"]) : message([1, "n"])], [2, "x".repeat(size)]);

function quota(prefix: string, limits: Partial<PrefixTotals>, more: Partial<QuotaRule> = {}): QuotaRule {
  const all = { keys: Infinity, liveBytes: Infinity, historyBytes: Infinity, ...limits };
  return { name: prefix, prefix: bytes(prefix), isPerChild: false, isEnforced: true, limits: all, ...more };
}

async function start(quotas: QuotaRule[], changes: Partial<MemberConfig> = {}) {
  const served = await startServedCluster(changes);
  const configure = (...rules: QuotaRule[]): void => {
    for (const { member } of served.members) member.prefixQuotas.configure({ quotas: rules, fingerprint: "" });
  };
  configure(...quotas);
  return { ...served, configure };
}

const measure = ({ member }: ServedMember, count = 100) => runToCompletion(member.prefixQuotas.measure(count));

/** @returns how many writes succeed before the first is rejected. */
async function fill(write: (count: number) => Promise<string>): Promise<number> {
  for (let count = 0; count < 1_000; count++) {
    const outcome = await write(count);
    if (outcome === "ok") continue;
    expect(outcome).toBe(full);
    return count;
  }
  throw new Error("no write was rejected");
}

test("nested, per-child and reporting quotas all apply, without an alarm", async () => {
  const { leader } = await start([
    quota("/", { keys: 3 }, { isPerChild: true }),
    quota("/a/big/", { liveBytes: 2_500 }),
    quota("/b/", { keys: 1 }, { isEnforced: false }),
  ]);
  expect(await fill((count) => put(leader, `/a/big/${count}`, 1_000))).toBe(2);
  expect(await fill((count) => put(leader, `/a/${count}`))).toBe(1);
  expect(await fill((count) => put(leader, `/b/${count}`))).toBe(3);
  expect([await put(leader, "/c/0"), await put(leader, "other"), await put(leader, "/a/0")]).toEqual([
    "ok",
    "ok",
    "ok",
  ]);
  expect(leader.member.alarms.isRaised(AlarmType.NoSpace)).toBe(false);
  const usages = measure(leader, 2);
  expect(usages.map(({ exceededWrites }) => exceededWrites)).toEqual([2, 1, 2]);
  expect([usages[0].children, usages[0].prefixes.map(({ prefix }) => prefixText(prefix))]).toEqual([3, ["/a/", "/b/"]]);
});

test("every put of a transaction is charged: either branch, nested, wide, and with a range", async () => {
  const { leader } = await start([quota("/a/", { keys: 2 })], { maxTxnOps: 5_000 });
  const three = [putOp("/a/1"), putOp("/a/2"), putOp("/a/3")];
  const padding = Array.from({ length: 2_000 }, (_, at) => putOp(`/b/${at}`));
  const range = { requestRange: { key: bytes("x"), revision: 1n } };
  const shapes = (puts: object[]): object[] => [
    { failure: puts },
    { success: [puts[0]], failure: [{ requestTxn: { failure: [{ requestTxn: { success: puts.slice(1) } }] } }] },
    { success: [...padding, ...puts] },
    { success: [range, ...puts] },
  ];
  for (const request of shapes(three)) expect(await txn(leader, request)).toBe(full);
  expect(leader.member.store.keyCount).toBe(0);
  for (const request of shapes(three.slice(1))) expect(await txn(leader, request)).toBe("ok");
});

test("concurrent writes on one member do not exceed the quota, and failed ones release it", async () => {
  const { cluster, follower } = await start([quota("/a/", { keys: 10 })]);
  const many = (send: (key: string) => Promise<unknown>, count: number) =>
    Promise.all(Array.from({ length: count }, (_, at) => outcomeOf(send(`/a/${at}`))));
  const noLease = await cluster.run(many((key) => follower.send(methods.put, pair(key, 2_000, { lease: 7n })), 10));
  expect(new Set(noLease)).toEqual(new Set(["requested lease not found"]));
  expect(await put(follower, "/a/large", 2 << 20)).toBe("request is too large");
  // These never run their put, so only a leaked reservation could hold the quota.
  const resume = follower.pauseApply();
  const abort = new AbortController();
  const cancelled = many((key) => follower.sendUntil(abort.signal, methods.txn, { failure: [putOp(key)] }), 5);
  const timedOut = many((key) => follower.send(methods.txn, { failure: [putOp(key)] }), 5);
  await cluster.scheduler.runFor(100);
  abort.abort();
  expect((await cluster.run(timedOut)).join()).toMatch(/^(request timed out[^,]*,?){5}$/);
  expect(await cancelled).not.toContain("ok");
  resume();
  const outcomes = await cluster.run(many((key) => follower.send(methods.put, pair(key)), 200));
  expect(outcomes.filter((outcome) => outcome === "ok")).toHaveLength(10);
  expect(new Set(outcomes)).toEqual(new Set(["ok", full]));
});

test("concurrent writes of one new key count as one key", async () => {
  const { cluster, follower } = await start([quota("/a/", { keys: 2, liveBytes: 5_000 })]);
  const create = { compare: [{ key: bytes("/a/leader"), target: 1 }], success: [putOp("/a/leader", 2_000)] };
  for (const send of [() => follower.send(methods.txn, create), () => follower.send(methods.put, pair("/a/k"))]) {
    const outcomes = await cluster.run(Promise.all(Array.from({ length: 50 }, () => outcomeOf(send()))));
    expect(new Set(outcomes)).toEqual(new Set(["ok"]));
  }
  expect(await put(follower, "/a/third")).toBe(full);
});

test("after deletes, new keys may fill a prefix up to the sum of its limits", async () => {
  const { leader } = await start([quota("/a/", { liveBytes: 45_000, historyBytes: 85_000 })]);
  expect(await fill((count) => put(leader, `/a/${count}`, 10_000))).toBe(4);
  for (let count = 0; count < 6; count++) await put(leader, "/a/0", 10_000);
  await leader.call(methods.deleteRange, below("/a/"));
  expect(await fill((count) => put(leader, `/a/${count}`, 10_000))).toBe(2);
  expect(await put(leader, "/a/0", 10_000)).toBe(full);
});

test("a reload renews the reserve only of a quota that has changed", async () => {
  const { leader, configure } = await start([quota("/a/", { keys: 1 })]);
  const fillWithLeases = (name: string) => fill((count) => put(leader, `/a/leases/${name}/${count}`, object(10)));
  expect(await fillWithLeases("a")).toBe(1 + 11);
  configure(quota("/b/", { keys: 1 }), quota("/a/", { keys: 1 }, { name: "renamed" }));
  expect(await fillWithLeases("b")).toBe(0);
  configure(quota("/a/", { keys: 2 }));
  expect(await fillWithLeases("c")).toBe(11);
});

test("a lagging member does not reject a write for which an acknowledged delete made room", async () => {
  const { cluster, leader, follower } = await start([quota("/a/", { keys: 1 })]);
  await put(follower, "/a/1");
  const resume = follower.pauseApply();
  await leader.call(methods.deleteRange, below("/a/"));
  const outcome = outcomeOf(follower.send(methods.put, pair("/a/2")));
  await cluster.scheduler.runFor(100);
  resume();
  expect(await cluster.run(outcome)).toBe("ok");
});

test("a caller without permission learns nothing about a quota and holds none of it", async () => {
  const { cluster, leader } = await start([quota("/a/", { keys: 1 })]);
  for (const name of ["root", "user"]) {
    await leader.call(methods.userAdd, { name, options: { noPassword: true } });
    await leader.call(methods.roleAdd, { name });
    await leader.call(methods.userGrantRole, { user: name, role: name });
  }
  await leader.call(methods.authEnable, {});
  const [root, user] = ["root", "user"].map((username) =>
    leader.member.auth.tokens.assign({ username, revision: 0, prefix: username, index: 1, isProposer: true }),
  );
  const send = (key: string, token: string) => outcomeOf(leader.send(methods.put, pair(key), token));
  const outcomes = await cluster.run(Promise.all([send("/a/1", user), send("/a/2", root), send("/a/3", user)]));
  expect(outcomes).toEqual(["permission denied", "ok", "permission denied"]);
  expect(measure(leader)[0].exceededWrites).toBe(0);
});

test("a prefix far beyond its quota can delete and renew Leases, but not grow without bound", async () => {
  const { leader, configure } = await start([]);
  const lease = "/a/leases/kube-system/leader";
  await put(leader, lease, object(300));
  for (let at = 0; at < 3; at++) await put(leader, `/a/${at}`, object(500_000));
  configure(quota("/a/", { liveBytes: 100_000, keys: 2 }));
  expect(await put(leader, "/a/new", object(1))).toBe(full);
  expect(await put(leader, "/a/0", object(501_000))).toBe(full);
  // A deletion mark on a value that keeps growing: 7/8 of 64 KiB.
  expect(await fill((count) => put(leader, "/a/0", object(500_000 + 4_000 * (count + 1), true)))).toBe(14);
  expect(await put(leader, "/a/0", object(550_000, true))).toBe("ok");
  expect(await put(leader, lease, object(310))).toBe("ok");
  await leader.call(methods.deleteRange, { key: bytes("/a/0") });
  expect(await put(leader, "/a/1", object(504_000, true))).toBe("ok");
  expect(await fill((count) => put(leader, `/a/leases/n/${count}`, object(10)))).toBe(11);
});

test("writes through all members at once leave the reserve for deletions", async () => {
  const { cluster, leader, members } = await start([quota("/a/", { liveBytes: 1e6 })]);
  await put(leader, "/a/x", object(100));
  await cluster.run(Promise.all(members.map((via, at) => via.send(methods.put, pair(`/a/${at}`, 900_000)))));
  await cluster.scheduler.runFor(300);
  expect(measure(leader)[0].prefixes[0].liveBytes).toBeGreaterThan(2e6);
  expect(await put(leader, "/a/x", object(200, true))).toBe("ok");
});

test("lock keys are charged", async () => {
  const { leader } = await start([quota("/a/", { keys: 1 })]);
  const { ID: lease } = await leader.call(methods.leaseGrant, { TTL: 600n });
  const lock = async (count: number): Promise<string> =>
    outcomeOf(leader.call(lockMethod, { name: bytes(`/a/${count}`), lease }));
  expect(await fill(lock)).toBe(1 + 11);
});

test.each([
  { kind: "a value", write: pair("/a/k", object(500_000)), writes: 3 },
  { kind: "ignore_value", write: pair("/a/k", 0, { ignoreValue: true }), writes: 3 },
  { kind: "a terminating object", write: pair("/a/k", object(500_000, true)), writes: 3 + 4 },
])("rewriting $kind stops at the history limit, until old revisions are compacted", async ({ write, writes }) => {
  const space = { ...spaceConfigDefaults, historyMs: 20_000, isHistoryExplicit: true };
  const { cluster, follower } = await start([quota("/a/", { liveBytes: 1e6, historyBytes: 2e6 })], { space });
  const { store } = follower.member;
  const lease = "/a/leases/kube-system/leader";
  await put(follower, lease, object(300));
  await put(follower, "/a/k", object(500_000));
  const firstRevision = store.currentRevision;
  const rewrite = () => outcomeOf(follower.call(methods.put, write));
  expect(await fill(rewrite)).toBe(writes);
  await follower.call(methods.deleteRange, { key: bytes("/a/k") });
  expect(await put(follower, lease, object(300))).toBe("ok");
  await cluster.scheduler.runFor(15_000);
  expect(store.compactRevision).toBeLessThanOrEqual(firstRevision);
  await cluster.scheduler.runFor(15_000);
  expect(await put(follower, "/a/k", object(500_000))).toBe("ok");
  expect(await fill(rewrite)).toBe(writes);
});

test("updates of one encrypted object leave the history allowance for deletion marks", async () => {
  const { leader } = await start([quota("/a/", { historyBytes: 1_000 })]);
  await put(leader, "/a/pod", object(100_000));
  const encrypted = Buffer.concat([bytes("k8s:enc:aescbc:v1:key:"), Buffer.alloc(50_000)]);
  expect(await fill(() => put(leader, "/a/secret", encrypted))).toBeLessThan(15);
  expect(await put(leader, "/a/pod", object(100_000, true))).toBe("ok");
});

test("writes that store nothing leave the history allowance to the others", async () => {
  const { leader } = await start([quota("/", { historyBytes: 1_000 }), quota("/full/", { liveBytes: 1 })]);
  await fill(() => put(leader, "/a/k", object(500_000)));
  const marked = object(500_000, true);
  const compare = [{ key: bytes("/a/k"), target: 2, modRevision: 1n }];
  const leases = Array.from({ length: 16 }, (_, at) => putOp(`/full/leases/n/${at}`, object(4_000)));
  for (let count = 0; count < 12; count++) {
    expect(await txn(leader, { compare, success: [putOp("/a/k", marked)] })).toBe("ok");
    expect(await put(leader, "/a/k", marked, { lease: 7n })).toContain("lease not found");
  }
  for (let count = 0; count < 40; count++) expect(await txn(leader, { success: leases })).toBe(full);
  expect(await put(leader, "/a/k", marked)).toBe("ok");
  expect(await put(leader, "/a/leases/n/0", object(4_000))).toBe("ok");
});

test("a write beyond its prefix quota raises no alarm, even if the database cannot hold it", async () => {
  const space = { ...spaceConfigDefaults, compacts: false };
  const { leader } = await start([quota("/a/", { liveBytes: 1_000 })], { quotaBackendBytes: 500_000, space });
  expect(await put(leader, "/a/k", 1_000_000)).toBe(full);
  expect(await txn(leader, { success: [putOp("/a/k", 1_000_000)] })).toBe(full);
  expect(leader.member.alarms.isRaised(AlarmType.NoSpace)).toBe(false);
  expect(await put(leader, "/b/k", 1_000_000)).toBe(full);
  expect(leader.member.alarms.isRaised(AlarmType.NoSpace)).toBe(true);
});

test("creating and deleting Leases does not add history without bound", async () => {
  const { leader } = await start([quota("/a/", { historyBytes: 1_000 })]);
  const success = Array.from({ length: 16 }, (_, at) => putOp(`/a/leases/n/${at}`, object(4_000)));
  await fill(async () => {
    await leader.call(methods.deleteRange, below("/a/"));
    return txn(leader, { success });
  });
  expect(leader.member.store.usage.historyBytes / (4 << 20)).toBeCloseTo(1, 1);
});

test.each([
  { when: "in report mode", isEnforced: false, compacts: true },
  { when: "with compaction disabled", isEnforced: true, compacts: false },
])("history is kept $when", async ({ isEnforced, compacts }) => {
  const space = { ...spaceConfigDefaults, historyMs: 2_000, compacts };
  const { cluster, leader } = await start([quota("/a/", { historyBytes: 1_000 }, { isEnforced })], { space });
  for (let count = 0; count < 3; count++) await put(leader, "/a/k", 2_000);
  await cluster.scheduler.runFor(12_000);
  expect([leader.member.store.compactRevision, measure(leader)[0].exceededWrites]).toEqual([-1, 1]);
});

test("tombstones that no compaction can remove do not keep a prefix full", async () => {
  const { leader } = await start([quota("/a/", { historyBytes: 100 })]);
  for (let at = 0; at < 5; at++) await put(leader, `/a/${at}`);
  const { header } = await leader.call(methods.deleteRange, below("/a/"));
  expect(await put(leader, "/a/0")).toBe(full);
  await leader.call(methods.compact, { revision: header?.revision, physical: true });
  expect(await put(leader, "/a/0")).toBe("ok");
});

test("every member's counters equal a scan after random requests, expiries, compactions and reloads", async () => {
  const { cluster, leader, members, configure } = await start([]);
  const roomy = { liveBytes: 1e9 };
  const versions = [
    [quota("/", roomy, { isPerChild: true }), quota("/a/", { keys: 3 })],
    [quota("/a/", roomy, { isPerChild: true }), quota("/b", roomy), quota("/", roomy)],
    [],
  ];
  const folder = fc.constantFrom("/a/", "/a/x/", "/b/", "/bb/", "/", "c/");
  const key = fc.tuple(folder, fc.nat(3)).map((parts) => parts.join(""));
  const kind = fc.constantFrom("put", "put", "put", "txn", "lease", "delete", "wait", "compact", "reload");
  const steps = await fc.sample(fc.record({ kind, folder, key, other: key, size: fc.nat(300), via: fc.nat(2) }), {
    numRuns: fullOr(400, 100),
  });
  configure(...versions[0]);
  let compared = 0;
  for (const step of steps) {
    const via = members[step.via];
    if (step.kind === "put") await put(via, step.key, step.size);
    if (step.kind === "delete") await via.call(methods.deleteRange, below(step.folder));
    if (step.kind === "wait") await cluster.scheduler.runFor(step.size * 5);
    if (step.kind === "reload") configure(...versions[step.via]);
    if (step.kind === "txn") {
      const nested = { requestTxn: { success: [putOp(step.other, step.size)] } };
      await txn(via, { success: [{ requestDeleteRange: below(step.folder) }, nested, putOp(step.key)] });
    }
    if (step.kind === "lease") {
      await put(via, step.key, step.size, { lease: (await via.call(methods.leaseGrant, { TTL: 2n })).ID });
    }
    if (step.kind === "compact") {
      const revision = BigInt(leader.member.store.currentRevision - step.via);
      await outcomeOf(via.call(methods.compact, { revision, physical: true }));
      await cluster.scheduler.runFor(300);
    }
    for (const each of members) {
      const scanned = scanRows(each.member.backend);
      for (const { prefix, ...used } of measure(each).flatMap(({ prefixes }) => prefixes)) {
        expect(used).toEqual(totalsIn(scanned, prefixText(prefix)));
        compared++;
      }
    }
  }
  expect(compared).toBeGreaterThan(fullOr(1_000, 250));
  expect(members.some(({ member }) => member.counters.leaseExpired > 0)).toBe(true);
});
