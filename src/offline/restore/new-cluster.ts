/**
 * Validates the membership of a restored cluster and derives its IDs and initial Raft log. As at bootstrap, the log has
 * one committed entry per member, sorted by ID, at term 1. A snapshot covers it, and every member records a vote for the
 * first. Sources: etcd server/config/config.go (`VerifyBootstrap`), etcdutl/snapshot/v3_snapshot.go.
 */
import { type ClusterMember, memberToJson } from "../../membership/member.ts";
import { type NamedUrls, parseUrlsMap } from "../../membership/peer-urls.ts";
import { deriveClusterId, deriveMemberId } from "../../server/consensus/ids.ts";
import { rejectDuplicateUrls } from "../../server/bootstrap/initial-cluster.ts";
import { encodeConfChange } from "../../wire/raft/conf-change-codec.ts";
import {
  type ConfState,
  ConfChangeType,
  createConfState,
  type Entry,
  EntryType,
  type HardState,
} from "../../wire/raft/types.ts";
import { quote } from "../../base/quote.ts";

/** The flags of one member. */
export interface ClusterFlags {
  readonly name: string;
  /** `name=url,name=url,...`; a name is repeated for each of its URLs. */
  readonly initialCluster: string;
  readonly initialClusterToken: string;
}

export interface NewCluster {
  readonly clusterId: bigint;
  /** The ID of the restored member. */
  readonly memberId: bigint;
  /** Ascending by id. */
  readonly members: readonly ClusterMember[];
  readonly entries: readonly Entry[];
  readonly hardState: HardState;
  readonly confState: ConfState;
}

const restoreTerm = 1;

/** @throws {Error} with etcd's text when the flags contradict each other. */
export function newCluster(flags: ClusterFlags): NewCluster {
  const named = parseUrlsMap(flags.initialCluster);
  const own = named.find(({ name }) => name === flags.name);
  if (own === undefined) {
    throw new Error(`couldn't find local name ${quote(flags.name)} in the initial cluster configuration`);
  }
  rejectDuplicateUrls(named, "initial");
  const members = named.map((member) => toMember(member, flags.initialClusterToken));
  members.sort((a, b) => (a.id < b.id ? -1 : 1));
  const ids = members.map(({ id }) => id);
  const repeated = ids.find((id, index) => index > 0 && ids[index - 1] === id);
  if (repeated !== undefined) throw new Error(`member exists with identical ID ${repeated.toString(16)}`);
  return {
    clusterId: deriveClusterId(ids),
    memberId: toMember(own, flags.initialClusterToken).id,
    members,
    entries: members.map((member, index) => addNodeEntry(member, index + 1)),
    hardState: { term: restoreTerm, vote: ids[0], commit: ids.length },
    confState: { ...createConfState(), voters: ids },
  };
}

function toMember({ name, peerUrls }: NamedUrls, token: string): ClusterMember {
  return { id: deriveMemberId(peerUrls, token), peerUrls, isLearner: false, name, clientUrls: [] };
}

function addNodeEntry(member: ClusterMember, index: number): Entry {
  const context = new Uint8Array(Buffer.from(memberToJson(member), "utf8"));
  const data = encodeConfChange({ id: 0n, type: ConfChangeType.AddNode, nodeId: member.id, context });
  return { type: EntryType.ConfChange, term: restoreTerm, index, data };
}
