/**
 * Checks at every step what a member applies before its WAL has it. Which entries are durable is taken from the WAL's
 * callbacks, not from the member's own indexes.
 */
import { entryMemory } from "../../src/raft/memory-storage.ts";
import { RawNode } from "../../src/raft/raw-node.ts";
import { decodeEntryRequest } from "../../src/server/apply/entry-request.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { Wal } from "../../src/storage/wal/wal.ts";
import { type Entry, EntryType } from "../../src/wire/raft/types.ts";
import type { Violation } from "../history/history.ts";
import type { World } from "./world.ts";
import { type Undo, wrap } from "./wrap.ts";

const membershipKinds = ["v2Request", "clusterVersionSet", "clusterMemberAttrSet", "downgradeInfoSet"];

export function observeApplyAhead(world: World, report: (violation: Violation) => void): Undo[] {
  const unsynced = new WeakSet<Entry>();
  const leads = new WeakMap<RawNode, Entry[]>();
  return [
    wrap(Wal.prototype, "save", function (this: Wal, save, hardState, entries, mustSync, done) {
      for (const entry of entries) unsynced.add(entry);
      save.call(this, hardState, entries, mustSync, (error) => {
        if (error === undefined) for (const entry of entries) unsynced.delete(entry);
        done(error);
      });
    }),
    wrap(RawNode.prototype, "ready", function (this: RawNode, ready) {
      const result = ready.call(this);
      const added = result.committedEntries.filter((entry) => unsynced.has(entry) || result.entries.includes(entry));
      const lead = [...(leads.get(this) ?? []).filter((entry) => unsynced.has(entry)), ...added];
      leads.set(this, lead);
      if (lead.length === 0) return result;
      // A member that is still starting has no owner yet.
      const machine = world.machines.find(({ member }) => member?.memberId === this.id);
      const problem = machine?.member && problemOf(machine.member, lead, added);
      const message = `${machine?.name} ${problem}`;
      if (problem !== undefined) report({ checker: "apply ahead", message, details: [`at entry ${lead[0].index}`] });
      return result;
    }),
  ];
}

function problemOf({ config, raft }: Member, lead: readonly Entry[], added: readonly Entry[]): string | undefined {
  const { raftLogBytes, writeBufferBytes } = config.memory;
  const bytesMax = config.applyAhead ? Math.min(raftLogBytes, writeBufferBytes) : 0;
  if (entryMemory(lead) > bytesMax) return `applies more than ${bytesMax} bytes ahead of its WAL`;
  if (added.some(changesMembership)) return "applies a change of the membership ahead of its WAL";
  return raft.durableIndex < lead[0].index ? undefined : "reports an entry as durable that its WAL lacks";
}

function changesMembership({ type, data }: Entry): boolean {
  return type !== EntryType.Normal || (data.length > 0 && membershipKinds.includes(decodeEntryRequest(data).kind));
}
