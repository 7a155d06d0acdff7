/**
 * Delays the start of a member whose database is ahead of its WAL. It may have acknowledged entries that neither file
 * holds, and could then elect a leader that lacks them. That is impossible once a quorum of other voters has every
 * committed entry, which a linearizable read on each of them proves. Their history must also include the database.
 */
import { messageOf } from "../../base/errors.ts";
import { HashCollector } from "../../hashes/collector.ts";
import { peerTarget } from "../../hashes/peer-target.ts";
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { EntryChecksum } from "../../peer/history-handler.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex, readTerm } from "../../storage/backend/schema.ts";
import { EtcdError } from "../../wire/errors.ts";
import { createPeerClient } from "../cluster/peer-client.ts";
import { type MemberConfig, requestTimeoutMs } from "../contract/config.ts";

/** Long enough for machines that were restored together to boot. */
const WAIT_MS_MAX = 300_000;
const RETRY_MS = 1_000;
const REMINDER_MS = 30_000;
/** The largest index that the history endpoint accepts. */
const NEWEST_INDEX = 10 ** 15 - 1;
const LACKS_ENTRIES = "it lacks entries that the database has applied";

interface WaitingMember {
  readonly config: MemberConfig;
  readonly platform: Platform;
  readonly log: Logger;
  readonly backend: Backend;
  readonly membership: Membership;
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

/** Why the member must not start, or the highest term that a peer reported. */
type Confirmation = { readonly obstacle: string } | { readonly term: number };

export async function confirmWithPeers(member: WaitingMember): Promise<Confirmation> {
  const { config, platform, log, membership, memberId } = member;
  const { clock } = platform;
  const voters = membership.voters();
  const peers = voters.filter(({ id }) => id !== memberId);
  if (peers.length === 0) return { obstacle: "no other voter has the missing entries" };
  const quorum = Math.floor(voters.length / 2) + 1;
  // The other of two voters has every committed entry, and cannot serve a linearizable read alone.
  const needsRead = peers.length >= quorum;
  const needed = Math.min(quorum, peers.length);
  const client = createPeerClient(config, platform);
  let term = 0;
  const hasRevision = revisionCheck(member, client);
  const failureOf = async (peer: ClusterMember): Promise<{ name: string; reason: string }[]> => {
    const { name, peerUrls } = peer;
    const check = { needsRead, hasRevision: () => hasRevision(peer) };
    try {
      const reported = await Promise.any(peerUrls.map((url) => checkPeer(member, client, url, check)));
      term = Math.max(term, reported);
      return [];
    } catch (error) {
      const reasons = (error instanceof AggregateError ? error.errors : [error]).map(messageOf);
      return [{ name, reason: reasons.includes(LACKS_ENTRIES) ? LACKS_ENTRIES : reasons[0] }];
    }
  };
  const deadlineMs = clock.monotonic() + WAIT_MS_MAX;
  let loggedMs = -Infinity;
  try {
    for (;;) {
      const failed = (await Promise.all(peers.map(failureOf))).flat();
      const confirmed = peers.length - failed.length;
      if (confirmed >= needed) break;
      const failures = failed.map(({ name, reason }) => `${name}: ${reason}`);
      // After a linearizable read, a peer has every committed entry, so waiting cannot help.
      const isFinal = needsRead && confirmed === 0 && failed.some(({ reason }) => reason === LACKS_ENTRIES);
      const nowMs = clock.monotonic();
      if (isFinal || nowMs >= deadlineMs)
        return { obstacle: `too few peers have the missing entries (${failures.join("; ")})` };
      if (nowMs >= loggedMs + REMINDER_MS) {
        loggedMs = nowMs;
        const advice = "start the other members; if they cannot form a quorum, stop all and run `quorate recover`";
        log.warn("the database is ahead of the WAL; waiting for healthy peers", { failures, advice });
      }
      await sleep(clock, RETRY_MS);
    }
  } finally {
    client.close();
  }
  log.warn("the database is ahead of the WAL; catching up from the peers");
  return { term };
}

/** @returns the term of the peer's last committed entry; 0 if unknown. */
async function checkPeer(
  member: WaitingMember,
  client: PeerClient,
  url: string,
  { needsRead, hasRevision }: { readonly needsRead: boolean; readonly hasRevision: () => Promise<boolean> },
): Promise<number> {
  const timeoutMs = requestTimeoutMs(member.config);
  if ((await client.members(url, timeoutMs)).clusterId !== member.clusterId) throw new Error("cluster ID mismatch");
  // This endpoint makes a linearizable read, on upstream members too.
  if (needsRead) await client.downgradeEnabled(url, timeoutMs);
  const newest = (await client.history(url, NEWEST_INDEX, timeoutMs))?.entries.at(0);
  const includesDatabase =
    newest === undefined || (!needsRead && precedesDatabase(newest, member.backend))
      ? hasRevision()
      : hasEntry(member, client, url, newest);
  if (!(await includesDatabase)) throw new Error(LACKS_ENTRIES);
  return newest?.term ?? 0;
}

/** The commit index is not fsynced: until the next election, a restarted peer may report less than it has applied. */
function precedesDatabase({ index, term }: EntryChecksum, backend: Backend): boolean {
  return index < readConsistentIndex(backend) && term <= readTerm(backend);
}

async function hasEntry(
  { backend, config }: WaitingMember,
  client: PeerClient,
  url: string,
  newest: EntryChecksum,
): Promise<boolean> {
  const [index, term] = [readConsistentIndex(backend), readTerm(backend)];
  if (newest.index < index || newest.term < term) return false;
  const entry = (await client.history(url, index, requestTimeoutMs(config)))?.entries.at(0);
  // The peer may have compacted its log past the index.
  return entry === undefined || entry.term === term;
}

/**
 * A weaker check, for a peer that does not report the entry. An upstream member reports none. A peer that has the revision
 * scans its database, so it is asked only once.
 */
function revisionCheck(member: WaitingMember, client: PeerClient): (peer: ClusterMember) => Promise<boolean> {
  const { backend, clusterId, config, platform } = member;
  const collector = new HashCollector(platform.clock);
  const options = { client, clusterId, requestTimeoutMs: requestTimeoutMs(config), databaseBytes: backend.size };
  const results = new Map<bigint, Promise<boolean>>();
  const ask = async (peer: ClusterMember): Promise<boolean> => {
    const request = { revision: backend.lastRow()?.main ?? 0, mayScan: true };
    const [{ hash, error }] = await collector.collect([peerTarget(options, peer)], request);
    if (hash !== undefined) return true;
    results.delete(peer.id);
    if (error instanceof EtcdError) return error.reason === "compacted";
    throw error;
  };
  return (peer) => results.get(peer.id) ?? results.set(peer.id, ask(peer)).get(peer.id)!;
}
