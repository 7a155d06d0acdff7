/** What a call showed, in terms that do not depend on the cluster: revisions and terms are named after the scenario's steps. */
import { isSet, type Message, messagesOf, numberOf, rewrite, textOf, type Value, without } from "../message.ts";
import { type Fixture, leaseSeconds, type Limit, type Transport } from "./calls.ts";
import type { Cluster } from "./cluster.ts";

export interface Observation {
  readonly call: string;
  readonly transport: Transport;
  readonly limit: Limit;
  /** The status, and for HTTP the status code, content type and completeness of the body. */
  readonly end: string;
  readonly responses: string;
  /** The call's keys and leases after the cluster has healed. */
  readonly left: string;
  /**
   * The milliseconds to the end of the call from each step: the call is sent, the fault ends, the members and the proxy serve, and
   * the waiters are released. If the call ended earlier, the first value is 0 and the others are negative. Empty if it is open.
   */
  readonly times: readonly number[];
}

export interface Marks {
  /** The revision and the term of all members when the transition began. */
  readonly revision: number;
  readonly term: number;
  /** The revision that the other members reached during the transition, if they could write. */
  readonly advanced: number | undefined;
}

export interface Context {
  readonly cluster: Cluster;
  readonly marks: Marks;
  readonly fixture: Fixture;
  /** The response arrived after the fault had ended, so it raced with the writes of other calls. */
  readonly isHealed: boolean;
}

function revisionName(revision: number, { marks, isHealed }: Context): string {
  if (revision < marks.revision) return "earlier";
  if (marks.advanced === undefined && isHealed) return "current";
  if (revision === marks.revision) return "initial";
  return revision < (marks.advanced ?? 0) ? "intermediate" : "current";
}

function termName(term: number, { marks }: Context): string {
  if (term === marks.term) return "initial";
  return term < marks.term ? "earlier" : "later";
}

/** Either of the other members may win an election. */
function memberName(id: string, { cluster }: Context): string {
  if (id === cluster.probed.id) return "probed";
  return cluster.members.some((member) => member.id === id) ? "other" : id;
}

const count = (value: Value): number => (value as readonly Value[]).length;

/** By field: replaces a value that differs between two upstream clusters. A zero stays absent. */
const relative: Readonly<Record<string, (value: Value, context: Context) => Value>> = {
  cluster_id: (id, { cluster }) => (id === cluster.id ? "own" : id),
  member_id: (id, context) => memberName(id as string, context),
  leader: (id, context) => (typeof id === "object" ? id : memberName(id as string, context)),
  ID: (id, context) => (id === context.fixture.lease ? "own" : memberName(id as string, context)),
  lease: (id, { fixture }) => (id === fixture.lease ? "own" : id === fixture.holder ? "holder" : id),
  revision: (revision, context) => revisionName(Number(revision), context),
  create_revision: (revision, context) => revisionName(Number(revision), context),
  mod_revision: (revision, context) => revisionName(Number(revision), context),
  rev: (revision, context) => revisionName(Number(revision), context),
  raft_term: (term, context) => termName(Number(term), context),
  raftTerm: (term, context) => termName(Number(term), context),
  TTL: (seconds) => (Math.abs(leaseSeconds - Number(seconds)) < 120 ? "running" : seconds),
  peerURLs: count,
  clientURLs: count,
};

export function relativeResponse(response: Message, context: Context): Message {
  return rewrite(response, (original) => {
    let message = original;
    if (isSet(message, "dbSize")) {
      const version = textOf(message, "version").replace(/\.\d+$/, "");
      message = { ...without(message, "dbSize", "dbSizeInUse", "raftIndex", "raftAppliedIndex"), version };
    }
    if (isSet(message, "members")) {
      const byName = (a: Message, b: Message): number => textOf(a, "name").localeCompare(textOf(b, "name"));
      message = { ...message, members: messagesOf(message, "members").toSorted(byName) };
    }
    // Other calls grant and revoke leases concurrently.
    if (isSet(message, "leases")) {
      message = { ...message, leases: messagesOf(message, "leases").filter(({ ID }) => ID === "own") };
    }
    const fields = Object.entries(message).sort(([a], [b]) => a.localeCompare(b));
    return Object.fromEntries(
      fields.map(([field, value]) => [field, (value && relative[field]?.(value, context)) ?? value]),
    );
  });
}

/** @param kvs - all keys of the cluster. */
export function leftBehind({ key, lease, holder }: Fixture, kvs: readonly Message[], leases: Set<number>): string {
  const names = new Map([
    [key, "key"],
    [`${key}/${lease.toString(16)}`, "own lock key"],
    [`${key}/${holder.toString(16)}`, "holder's key"],
  ]);
  const keys = kvs
    .filter((kv) => textOf(kv, "key").startsWith(key))
    .map((kv) => {
      const name = names.get(textOf(kv, "key")) ?? textOf(kv, "key");
      return `${name}=${textOf(kv, "value")} (version ${numberOf(kv, "version")})`;
    });
  const granted = [...(leases.has(lease) ? ["own lease"] : []), ...(leases.has(holder) ? ["holder's lease"] : [])];
  return [...keys, ...granted].join(", ");
}

/** Omits what identifies the call, so that equal differences of several calls are reported once. */
export function textOfResponse(response: Message, { key, lease, holder }: Fixture): string {
  return JSON.stringify(response)
    .replaceAll(`"${key}/${lease.toString(16)}"`, "own")
    .replaceAll(`"${key}/${holder.toString(16)}"`, "holder")
    .replaceAll(`"${key}"`, "own")
    .replaceAll(/["\\]/g, "");
}
