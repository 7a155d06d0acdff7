import { describe, expect, test } from "vitest";
import { outcomeOf, type ServedCluster, startServedCluster } from "../../../test/support/served-cluster.ts";
import { AlarmType } from "../../alarm/alarm-store.ts";
import { type Method, methods } from "../../client/methods.ts";
import { formatMinor, releases } from "../../membership/version.ts";
import { ClusterVersionSetRequest } from "../../wire/gen/membershippb/membership.ts";
import { noCall } from "../contract/member.ts";

const bytes = (text: string): Buffer => Buffer.from(text);
const put = (key: string, more: object = {}): object => ({ requestPut: { key: bytes(key), ...more } });
const range = (key: string, revision = 0n): object => ({ requestRange: { key: bytes(key), revision } });

/** Sends a request to the follower while it has not applied what `before` did through the leader. */
async function onLaggingFollower(
  { cluster, follower }: ServedCluster,
  before: () => Promise<unknown>,
  request: () => Promise<unknown>,
): Promise<string> {
  const resume = follower.pauseApply();
  await before();
  const outcome = outcomeOf(request());
  await cluster.scheduler.runFor(100);
  resume();
  return cluster.run(outcome);
}

async function revisionsOf({ cluster, members }: ServedCluster): Promise<number[]> {
  await cluster.scheduler.runFor(300);
  return members.map(({ member }) => member.store.currentRevision);
}

/** Enables authentication. The user may read and write "w". */
async function enableAuth({ cluster, leader }: ServedCluster): Promise<{ root: string; user: string }> {
  for (const name of ["root", "user"]) {
    await leader.call(methods.userAdd, { name, options: { noPassword: true } });
    await leader.call(methods.roleAdd, { name });
    await leader.call(methods.userGrantRole, { user: name, role: name });
  }
  await leader.call(methods.roleGrantPermission, { name: "user", perm: { permType: 2, key: bytes("w") } });
  await leader.call(methods.authEnable, {});
  await cluster.scheduler.runFor(300);
  // Passwords are hashed on a thread, outside virtual time.
  const login = (username: string): string =>
    cluster.members.map(({ member }) =>
      member.auth.tokens.assign({ username, revision: 0, prefix: username, index: 1, isProposer: true }),
    )[0];
  return { root: login("root"), user: login("user") };
}

describe.each(releases.map((version) => [formatMinor(version), version] as const))(
  "at cluster version %s",
  (_, minimumVersion) => {
    test("a lagging follower accepts a transaction that needs what the leader has acknowledged", async () => {
      const served = await startServedCluster({ requestedVersion: minimumVersion, maxTxnOps: 5_000 });
      const { leader, follower } = served;
      const manyPuts = Array.from({ length: 1_500 }, (__, at) => put(`wide${at}`));
      const cases: [() => Promise<unknown>, object[]][] = [
        [() => leader.call(methods.put, { key: bytes("a") }), [range("a", 2n), put("b")]],
        [() => leader.call(methods.leaseGrant, { ID: 7n, TTL: 600n }), [range("a", 2n), put("c", { lease: 7n })]],
        [() => leader.call(methods.put, { key: bytes("d") }), [range("a", 2n), put("d", { ignoreValue: true })]],
        [() => leader.call(methods.put, { key: bytes("e") }), [range("e", 7n), ...manyPuts]],
      ];
      for (const [before, success] of cases) {
        expect(await onLaggingFollower(served, before, () => follower.send(methods.txn, { success }))).toBe("ok");
      }
    });

    test("no member writes a transaction whose range is compacted after the proposer received it", async () => {
      const served = await startServedCluster({ requestedVersion: minimumVersion });
      const { leader, follower } = served;
      for (let count = 0; count < 3; count++) await leader.call(methods.put, { key: bytes("a") });
      await revisionsOf(served);
      const outcome = await onLaggingFollower(
        served,
        () => leader.call(methods.compact, { revision: 4n }),
        () => follower.send(methods.txn, { success: [range("a", 2n), put("b")] }),
      );
      expect(outcome).toBe("mvcc: required revision has been compacted");
      expect(await revisionsOf(served)).toEqual([4, 4, 4]);
    });

    test("the response has the client's ranges at their positions", async () => {
      const { leader, follower } = await startServedCluster({ requestedVersion: minimumVersion });
      for (const value of ["1", "2"]) await leader.call(methods.put, { key: bytes("a"), value: bytes(value) });
      const ops = [range("a"), { requestTxn: { success: [range("a", 2n)] } }, put("b"), range("a", 2n)];
      const fails = { key: bytes("a"), target: 0, version: 9n };
      for (const txn of [{ success: ops }, { compare: [fails], success: [range("a", 3n)], failure: ops }]) {
        const { responses } = await follower.call(methods.txn, txn);
        expect(responses.map(({ responseRange }) => responseRange?.kvs[0].modRevision)).toEqual([
          3n,
          undefined,
          undefined,
          2n,
        ]);
        expect(responses[1].responseTxn?.responses[0].responseRange?.kvs[0].modRevision).toBe(2n);
      }
    });

    test("a lagging follower decides permissions on the leader's state", async () => {
      const served = await startServedCluster({ requestedVersion: minimumVersion });
      const { leader, follower } = served;
      const { root, user } = await enableAuth(served);
      const txn = (): Promise<unknown> => follower.send(methods.txn, { success: [range("r"), put("w")] }, user);
      const compact = (): Promise<unknown> => follower.send(methods.compact, { revision: 2n }, user);
      const perm = { permType: 0, key: bytes("r") };
      const lagging = <Request extends object, Response>(
        change: Method<Request, Response>,
        fields: object,
        request: () => Promise<unknown>,
      ): Promise<string> => onLaggingFollower(served, () => leader.call(change, fields, root), request);

      expect(await served.cluster.run(outcomeOf(txn()))).toBe("permission denied");
      expect(await lagging(methods.roleGrantPermission, { name: "user", perm }, txn)).toBe("ok");
      expect(await lagging(methods.roleRevokePermission, { role: "user", ...perm }, txn)).toBe(
        "revision of auth store is old",
      );
      expect(await revisionsOf(served)).toEqual([2, 2, 2]);
      expect(await lagging(methods.userGrantRole, { user: "user", role: "root" }, compact)).toBe("ok");
      expect(await lagging(methods.userRevokeRole, { name: "user", role: "root" }, compact)).toBe("permission denied");
      await leader.call(methods.leaseGrant, { ID: 7n, TTL: 600n }, root);
      await leader.call(methods.put, { key: bytes("r"), lease: 7n }, root);
      await revisionsOf(served);
      const keys = (): Promise<unknown> => follower.send(methods.leaseTimeToLive, { ID: 7n, keys: true }, user);
      expect(await lagging(methods.roleGrantPermission, { name: "user", perm }, keys)).toBe("ok");
      expect(await lagging(methods.roleRevokePermission, { role: "user", ...perm }, keys)).toBe("permission denied");
      expect(await lagging(methods.authDisable, {}, () => follower.send(methods.leaseGrant, { TTL: 9n }))).toBe("ok");
    });
  },
);

test("a forbidden range is not written when the alarm that the follower still sees is disarmed", async () => {
  const served = await startServedCluster();
  const { leader, follower } = served;
  const { root, user } = await enableAuth(served);
  const alarm = { memberID: 1n, alarm: AlarmType.Corrupt };
  await leader.call(methods.alarm, { ...alarm, action: 1 }, root);
  await revisionsOf(served);
  const txn = (): Promise<unknown> => follower.send(methods.txn, { success: [range("r"), put("w")] }, user);
  expect(await served.cluster.run(outcomeOf(txn()))).toBe("corrupt cluster");
  const disarm = (): Promise<unknown> => leader.call(methods.alarm, { ...alarm, action: 2 }, root);
  expect(await onLaggingFollower(served, disarm, txn)).toBe("permission denied");
  expect(await revisionsOf(served)).toEqual([1, 1, 1]);
});

test("under an alarm in a 3.5 cluster, a rejected request does not enter the log", async () => {
  const served = await startServedCluster();
  const { cluster, leader } = served;
  const { root, user } = await enableAuth(served);
  await leader.call(methods.alarm, { memberID: 1n, alarm: AlarmType.NoSpace, action: 1 }, root);
  const version = ClusterVersionSetRequest.encode({ ver: "3.5.0" }).finish();
  leader.member.propose("downgradeInfoSet", Buffer.from("\x08\x01\x12\x053.5.0"), () => undefined, noCall);
  await cluster.run(new Promise((resolve) => leader.member.propose("clusterVersionSet", version, resolve, noCall)));
  const { commitIndex } = leader.member.raft;
  const outcomes = [
    leader.send(methods.deleteRange, { key: bytes("r") }, user),
    leader.send(methods.roleAdd, { name: "more" }, user),
    leader.send(methods.txn, { success: [{ requestTxn: { success: [put("w")] } }] }, user),
  ].map(outcomeOf);
  expect(await cluster.run(Promise.all(outcomes))).toEqual([
    "permission denied",
    "permission denied",
    "mvcc: database space exceeded",
  ]);
  expect(leader.member.raft.commitIndex).toBe(commitIndex);
  // 3.5 applies the delete although the auth revision changes between its check and its entry.
  const concurrent = [
    leader.send(methods.roleAdd, { name: "more" }, root),
    leader.send(methods.deleteRange, { key: bytes("w") }, user),
  ].map(outcomeOf);
  expect(await cluster.run(Promise.all(concurrent))).toEqual(["ok", "ok"]);
});

test("a lease gets another ID if the one that the member chose is in use", async () => {
  const { leader, follower } = await startServedCluster();
  const { ID } = await follower.call(methods.leaseGrant, { TTL: 600n });
  await leader.call(methods.leaseGrant, { ID: ID + 1n, TTL: 600n });
  expect((await follower.call(methods.leaseGrant, { TTL: 600n })).ID).toBe(ID + 2n);
  await expect(follower.call(methods.leaseGrant, { ID, TTL: 600n })).rejects.toThrow("lease already exists");
});

test("a put that keeps the value of a key that the transaction has deleted is rejected before the proposal", async () => {
  const served = await startServedCluster();
  const { leader } = served;
  await leader.call(methods.put, { key: bytes("b") });
  const deleteFrom = (key: string): object => ({ requestDeleteRange: { key: bytes(key), rangeEnd: bytes("\0") } });
  const keep = put("b", { ignoreValue: true });
  const outcome = (...success: object[]): Promise<string> => outcomeOf(leader.call(methods.txn, { success }));
  expect(await outcome(deleteFrom("a"), keep)).toBe("duplicate key given in txn request");
  expect(await outcome({ requestTxn: { failure: [deleteFrom("b")] } }, keep)).toBe(
    "duplicate key given in txn request",
  );
  expect(await revisionsOf(served)).toEqual([2, 2, 2]);
  expect(await outcome(deleteFrom("c"), keep)).toBe("ok");
  expect(await outcome({ requestTxn: { success: [keep], failure: [deleteFrom("a")] } })).toBe("ok");
  expect(await outcome(keep, deleteFrom("a"))).toBe("ok");
});

test.each([
  ["compaction", methods.compact, { revision: 1n }],
  ["alarm", methods.alarm, { action: 1, alarm: AlarmType.Corrupt }],
  ["member update", methods.memberUpdate, { ID: 9n, peerURLs: ["http://10.0.1.1:2380"] }],
] as const)(
  "an isolated follower does not propose an anonymous %s once authentication is enabled",
  async (_, method, fields) => {
    const served = await startServedCluster();
    const { cluster, leader, follower, other } = served;
    for (const { virtual } of [leader, other]) cluster.internet.cut(follower.virtual.host, virtual.host);
    await enableAuth(served);
    await cluster.scheduler.runUntil(() => follower.member.raft.leaderId === 0n);
    const outcome = outcomeOf(follower.send<object, unknown>(method, fields));
    await cluster.scheduler.runFor(100);
    cluster.internet.healAll();
    expect(await cluster.run(outcome)).toBe("user name is empty");
  },
);

test("a MemberUpdate entry for a learner has isLearner set", async () => {
  const { leader, follower } = await startServedCluster();
  const { member } = await leader.call(methods.memberAdd, { peerURLs: ["http://10.0.1.1:2380"], isLearner: true });
  let entry = "";
  leader.member.committedLog.onApplied = ({ data }) => void (entry = Buffer.from(data).toString());
  await follower.call(methods.memberUpdate, { ID: member?.ID, peerURLs: ["http://10.0.1.2:2380"] });
  expect(entry).toContain('"peerURLs":["http://10.0.1.2:2380"],"isLearner":true');
});

test("a lagging follower evaluates compares and lists a lease's keys on the leader's state", async () => {
  const served = await startServedCluster();
  const { leader, follower } = served;
  const { root, user } = await enableAuth(served);
  const compare = async (): Promise<void> => {
    const exists = { key: bytes("w"), target: 0, version: 1n };
    expect((await follower.send(methods.txn, { compare: [exists] }, user)).succeeded).toBe(true);
  };
  expect(await onLaggingFollower(served, () => leader.call(methods.put, { key: bytes("w") }, root), compare)).toBe(
    "ok",
  );
  await leader.call(methods.leaseGrant, { ID: 7n, TTL: 600n }, root);
  const outcome = await onLaggingFollower(
    served,
    () => leader.call(methods.put, { key: bytes("secret"), lease: 7n }, root),
    () => follower.send(methods.leaseTimeToLive, { ID: 7n, keys: true }, user),
  );
  expect(outcome).toBe("permission denied");
});
