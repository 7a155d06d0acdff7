import { expect, test } from "vitest";
import { memberToJson } from "../../membership/member.ts";
import { MemoryStorage } from "../../raft/memory-storage.ts";
import { encodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import { ConfChangeType, type Entry, EntryType } from "../../wire/raft/types.ts";
import { membersOfLog } from "./initial-members.ts";

const urlOf = (id: bigint): string => `http://10.0.0.${id}:2380`;

function change(index: number, type: ConfChangeType, nodeId: bigint, peerUrls = [urlOf(nodeId)]): Entry {
  const member = { id: nodeId, peerUrls, isLearner: false, name: "", clientUrls: [] };
  const context = Buffer.from(memberToJson(member));
  return { type: EntryType.ConfChange, term: 1, index, data: encodeConfChange({ id: 0n, type, nodeId, context }) };
}

test("the peers are the members that committed entries add and do not remove", () => {
  const storage = new MemoryStorage();
  storage.append([
    change(1, ConfChangeType.AddNode, 1n),
    change(2, ConfChangeType.AddNode, 2n),
    change(3, ConfChangeType.AddNode, 3n),
    { type: EntryType.Normal, term: 1, index: 4, data: new Uint8Array(0) },
    change(5, ConfChangeType.RemoveNode, 2n),
    change(6, ConfChangeType.AddNode, 4n),
  ]);
  storage.setHardState({ term: 1, vote: 0n, commit: 5 });
  expect(membersOfLog(storage, 1n)).toMatchObject([{ id: 3n, peerUrls: ["http://10.0.0.3:2380"] }]);
});

test("a learner that was promoted keeps its URLs", () => {
  const storage = new MemoryStorage();
  const promotion = change(2, ConfChangeType.AddNode, 2n, []);
  storage.append([change(1, ConfChangeType.AddLearnerNode, 2n), promotion]);
  storage.setHardState({ term: 1, vote: 0n, commit: 2 });
  expect(membersOfLog(storage, 1n)).toMatchObject([{ id: 2n, peerUrls: ["http://10.0.0.2:2380"] }]);
});

test("an empty Raft log has no members", () => {
  expect(membersOfLog(new MemoryStorage(), 1n)).toEqual([]);
});
