import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { testPlatform } from "../../../test/support/member.ts";
import { startServedCluster } from "../../../test/support/served-cluster.ts";
import { MemberTable } from "../../membership/member-table.ts";
import { confChangeContextToJson, type ClusterMember } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { type ConfChange, ConfChangeType, createConfState } from "../../wire/raft/types.ts";
import { ConfChangeApplier } from "./conf-change.ts";

const learner: ClusterMember = {
  id: 7n,
  peerUrls: ["http://10.0.0.7:2380"],
  isLearner: true,
  name: "",
  clientUrls: [],
};

let directory: string;
let backend: Backend;
let lines: string[];

beforeEach(async () => {
  directory = temporaryDirectory();
  lines = [];
  const { disk, clock, log } = testPlatform();
  backend = await Backend.open(disk, clock, log, join(directory, "db"), { noSync: true });
});

afterEach(async () => {
  await backend.close();
  removeDirectory(directory);
});

function changes(membership: Membership, replayed: readonly ClusterMember[] = []): ConfChangeApplier {
  const { log } = testPlatform(lines);
  return new ConfChangeApplier(
    { membership, replayTable: new MemberTable(replayed), clusterId: 1n, memberId: 2n },
    log,
  );
}

function change(type: ConfChangeType, member: ClusterMember, isPromote = false): ConfChange {
  const context = new Uint8Array(Buffer.from(confChangeContextToJson({ member, isPromote })));
  return { id: 0n, type, nodeId: member.id, context };
}

function messages(): string[] {
  return lines.map((line) => (JSON.parse(line) as { msg: string }).msg);
}

const promotion = change(ConfChangeType.AddNode, { ...learner, peerUrls: [], isLearner: false }, true);
const lifecycleChanges = [
  change(ConfChangeType.AddLearnerNode, learner),
  promotion,
  change(ConfChangeType.UpdateNode, learner),
  change(ConfChangeType.RemoveNode, learner),
];

test("each type of change is logged with its own message", () => {
  const applier = changes(Membership.open(backend, 1));
  for (const confChange of lifecycleChanges) applier.apply(confChange);
  expect(messages()).toEqual(["added member", "promote member", "updated member", "removed member"]);
  expect(JSON.parse(lines[3])).toMatchObject({
    "cluster-id": "1",
    "local-member-id": "2",
    "removed-remote-peer-id": "7",
    "removed-remote-peer-urls": ["http://10.0.0.7:2380"],
  });
});

test("replaying a change that the database already contains logs it as ignored and changes nothing", () => {
  const membership = Membership.open(backend, 1);
  const applier = changes(membership);
  for (const confChange of lifecycleChanges) applier.replay(confChange);
  expect(membership.members()).toEqual([]);
  expect(messages()).toEqual([
    "ignore already added member",
    "Skipped forcibly promoting non-existent member in v3store",
    "ignored already updated member",
    "ignore already removed member",
  ]);
});

test("a promotion that etcd 3.5 failed to write to the database is repaired when the WAL is replayed", () => {
  const membership = Membership.open(backend, 1);
  membership.apply(change(ConfChangeType.AddLearnerNode, learner));
  changes(membership, [learner]).replay(promotion);
  changes(membership, [learner]).replay(promotion);
  expect(messages()).toEqual([
    "Forcibly apply member promotion request in v3store",
    "ignore already promoted member in v3store",
  ]);
  expect(Membership.open(backend, 1).member(7n)?.isLearner).toBe(false);
});

test("a replayed learner without its proposer's limit is accepted if, and only if, the database has it", () => {
  const membership = Membership.open(backend, 1);
  const [second, third] = [8n, 9n].map((id) => ({ ...learner, id, peerUrls: [`http://10.0.0.${id}:2380`] }));
  for (const member of [learner, second]) membership.apply(change(ConfChangeType.AddLearnerNode, member));
  expect(changes(membership, [learner]).validate(change(ConfChangeType.AddLearnerNode, second), false)).toBeUndefined();
  expect(changes(membership).validate(change(ConfChangeType.AddLearnerNode, third), false)).toBe("tooManyLearners");
});

test("a learner that was rejected and then added as a voter is a voter after a restart", async () => {
  const { cluster, leader, follower } = await startServedCluster();
  const { changes: reconfiguration, membership } = leader.member;
  await cluster.run(reconfiguration.add(["http://10.0.1.1:2380"], true));
  // An ID is derived from the URLs and the current second.
  await cluster.scheduler.runFor(1_000 - (leader.virtual.platform.clock.now() % 1_000));
  // Like upstream's entries, this entry does not carry the limit.
  vi.spyOn(membership, "maxLearners", "get").mockReturnValueOnce(undefined as never);
  await expect(cluster.run(reconfiguration.add(["http://10.0.1.2:2380"], true))).rejects.toThrow("too many learner");
  await cluster.run(reconfiguration.add(["http://10.0.1.2:2380"], false));
  await cluster.scheduler.runFor(500);
  await follower.restart();
  const configuration = (lines: string[]): unknown =>
    /switched to configuration [^"]*/.exec(
      lines.findLast((line) => line.includes("switched to configuration")) ?? "",
    )?.[0];
  expect(configuration(leader.virtual.lines)).toMatch(/voters=\((\d+ ){3}\d+\)/);
  expect(configuration(follower.virtual.lines)).toBe(configuration(leader.virtual.lines));
});

test("after any history, snapshot and learner limit, a replay ends with the configuration of the database", async () => {
  const kinds = fc.constantFrom("voter", "learner", "learner", "promote", "remove");
  const history = fc.array(fc.tuple(kinds, fc.integer({ min: 1, max: 5 }), fc.nat(3), fc.nat(2)), {
    maxLength: 20,
    size: "max",
  });
  await fc.assert(
    fc.property(history, fc.nat(10), (steps, snapshotIndex) => {
      const table = new MemberTable([{ ...learner, id: 1n, isLearner: false }]);
      let snapshot = new MemberTable(table.list());
      const log: ConfChange[] = [];
      for (const [index, [kind, id, url, limit]] of steps.entries()) {
        const member = { ...learner, id: BigInt(id), peerUrls: [`http://a:${url}`], isLearner: kind === "learner" };
        const addition = member.isLearner ? ConfChangeType.AddLearnerNode : ConfChangeType.AddNode;
        const next = change(kind === "remove" ? ConfChangeType.RemoveNode : addition, member, kind === "promote");
        // The leader promotes only a learner, and the last voter stays.
        if (kind === "promote" && table.get(member.id)?.isLearner !== true) continue;
        if (kind === "remove" && table.voters().every((voter) => voter.id === member.id)) continue;
        if (table.validate(next, limit) === undefined) table.apply(next);
        if (index < snapshotIndex) snapshot = new MemberTable(table.list(), table.removedIds());
        else log.push(next);
      }
      const membership = {
        member: (id: bigint) => table.get(id),
        isRemoved: (id: bigint) => table.isRemoved(id),
        promote: (id: bigint) => table.get(id),
      };
      const applier = changes(membership as Membership, snapshot.list());
      const rolesOf = (members: MemberTable): Map<bigint, boolean> =>
        new Map(members.list().map(({ id, isLearner }) => [id, isLearner]));
      const roles = rolesOf(snapshot);
      const idsOf = (isLearner: boolean): bigint[] => [...roles.keys()].filter((id) => roles.get(id) === isLearner);
      const confState = () => ({ ...createConfState(), voters: idsOf(false), learners: idsOf(true) });
      const applyToRaft = ({ type, nodeId }: ConfChange): void => {
        if (type === ConfChangeType.RemoveNode) roles.delete(nodeId);
        else roles.set(nodeId, type === ConfChangeType.AddLearnerNode);
        expect(idsOf(false)).not.toEqual([]);
      };
      for (const replayed of log) {
        if (applier.validate(replayed, false) !== undefined) continue;
        applier.replay(replayed);
        if (applier.keepsVoter(replayed, confState())) applyToRaft(replayed);
      }
      applier.corrections(confState()).forEach(applyToRaft);
      expect(roles).toEqual(rolesOf(table));
    }),
    { numRuns: 500 },
  );
});
