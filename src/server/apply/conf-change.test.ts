import { join } from "node:path";
import { afterEach, beforeEach, expect, test } from "vitest";
import { removeDirectory, temporaryDirectory } from "../../../test/support/fixture.ts";
import { testPlatform } from "../../../test/support/member.ts";
import { MemberTable } from "../../membership/member-table.ts";
import { confChangeContextToJson, type ClusterMember } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { type ConfChange, ConfChangeType } from "../../wire/raft/types.ts";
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
const life = [
  change(ConfChangeType.AddLearnerNode, learner),
  promotion,
  change(ConfChangeType.UpdateNode, learner),
  change(ConfChangeType.RemoveNode, learner),
];

test("each change has a line of its own", () => {
  const group = changes(Membership.open(backend, 1));
  for (const one of life) group.apply(one);
  expect(messages()).toEqual(["added member", "promote member", "updated member", "removed member"]);
  expect(JSON.parse(lines[3])).toMatchObject({
    "cluster-id": "1",
    "local-member-id": "2",
    "removed-remote-peer-id": "7",
    "removed-remote-peer-urls": ["http://10.0.0.7:2380"],
  });
});

test("a change that the database holds already is told as such, and changes nothing in it", () => {
  const membership = Membership.open(backend, 1);
  const group = changes(membership);
  for (const one of life) group.replay(one);
  expect(membership.members()).toEqual([]);
  expect(messages()).toEqual([
    "ignore already added member",
    "Skipped forcibly promoting non-existent member in v3store",
    "ignored already updated member",
    "ignore already removed member",
  ]);
});

test("a promotion that etcd 3.5 lost on the way to the database is repaired when the WAL is replayed", () => {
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
