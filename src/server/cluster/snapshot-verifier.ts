/**
 * Verifies the database of a received snapshot before Raft sees it. bbolt pages have no checksums, so the sender cannot know
 * that its file is intact. The copy's HashKV is compared with that of the witnesses: the voters other than sender and receiver.
 *
 *     most members agree with the copy    install it
 *     they do not                         reject it; the local database is unchanged
 *     no witness is available             install it, because quorum may depend on this member, and mark it unverified
 *
 * An unverified member declines hash requests until a witness confirms it, so a copy never counts as a second vote for its source.
 *
 * The local database is evidence too, for the revisions that it shares with the copy. If the newest all differ, the copy has
 * another history and is rejected. If the peers have only one independent copy, the local database votes. If it differs and is replaced
 * nevertheless, its file is kept. So is the file of a member that cannot distinguish lag from a cluster that formed without a peer.
 */
import { join } from "node:path";
import {
  snapshotVerdict,
  type SnapshotVerdict as Verdict,
  sufficientWitnesses,
} from "../../base/corruption-verdicts.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { type ClusterMember, formatId, isPublished } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import { hashBackend } from "../../mvcc/hash-backend.ts";
import type { PeerClient } from "../../peer/client.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex } from "../../storage/backend/schema.ts";
import { markers as markerKinds, type UnverifiedSnapshot } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import { EtcdError } from "../../wire/errors.ts";
import { WireError } from "../../wire/wire-error.ts";
import type { MemberState } from "../apply/state.ts";
import type { MemberContext } from "../consensus/member-context.ts";
import { requestTimeoutMs } from "../contract/config.ts";
import { compareCreatedKeys } from "./created-keys.ts";
import { compareWithPeers, type HashComparison, hashKv, isDeclined, type LocalHash, PRESENT } from "./peer-hashes.ts";
import { compareSharedRevisions, REVISIONS_OF_ANOTHER_HISTORY, type SharedRevisions } from "./shared-revisions.ts";

const RETRY_MS_MIN = 1_000;
const RETRY_MS_MAX = 300_000;
const PAGE_CACHE_BYTES = 1 << 20;
const advice = "compare `etcdctl endpoint hashkv --cluster`, then remove or repair the member whose data is wrong";

export interface SnapshotVerifierParts {
  readonly base: MemberContext;
  readonly state: MemberState;
  readonly client: PeerClient;
  readonly isIsolated: (peerId: bigint) => boolean;
  readonly isolate: (peerId: bigint, difference: string) => void;
}

export class SnapshotVerifier {
  readonly #parts: SnapshotVerifierParts;
  readonly #files: MemberFiles;
  /** In ascending index order. */
  #markers: readonly UnverifiedSnapshot[];
  #retryMs = RETRY_MS_MIN;

  constructor(parts: SnapshotVerifierParts) {
    this.#parts = parts;
    this.#files = new MemberFiles(parts.base.platform.disk, parts.base.bootstrapped.dirs.memberDir);
    this.#markers = this.#files.list(markerKinds.unverified).sort((a, b) => a.index - b.index);
  }

  get isVerified(): boolean {
    return this.#markers.length === 0;
  }

  /** Resumes the verification of a snapshot that was installed before the restart. */
  start(): void {
    if (!this.isVerified) this.#scheduleRetry(RETRY_MS_MIN);
  }

  /** @throws {Error} when the database at `path` must not be installed. */
  async verifyReceived(path: string, index: number, senderId: bigint): Promise<void> {
    const {
      platform: { disk, clock },
      log,
      lifecycle,
    } = this.#parts.base;
    if (this.#parts.isIsolated(senderId)) throw new Error(`the history of ${formatId(senderId)} differs`);
    const copy = await Backend.open(disk, clock, log, path, { readOnly: true, pageCacheBytes: PAGE_CACHE_BYTES });
    let verdict: Verdict;
    try {
      const databaseIndex = readConsistentIndex(copy);
      if (databaseIndex < index)
        throw new CorruptionError({ path }, `is at index ${databaseIndex}, but its snapshot is at index ${index}`);
      const isDoubtful = this.#mayPrecedeLocalCluster(copy);
      const newest = await this.#compareLocal(copy, isDoubtful ? "restored" : "newest");
      this.#rejectOtherHistory(copy, newest, senderId);
      verdict = await this.#judgeCopy(copy, senderId);
      if (verdict !== "disputed") {
        if (newest.differing.size > 0) this.#keepLocalFile(senderId, "error", "contradicts the local database");
        else if (isDoubtful) this.#keepLocalFile(senderId, "warn", "may belong to another history");
      }
    } finally {
      await copy.close();
    }
    if (lifecycle.isStopping) throw new EtcdError("stopped");
    if (verdict === "unknown") await this.#mark({ index, senderId });
    if (verdict !== "disputed") return;
    throw new Error(`the data of ${formatId(senderId)} differs from that of its peers; ${advice}`);
  }

  /** A newer state of the same history includes this member's publication and revisions. No witness overrules that. */
  #rejectOtherHistory(copy: Backend, newest: SharedRevisions, senderId: bigint): void {
    const { base, state, isolate } = this.#parts;
    const { memberId } = base.bootstrapped;
    if (!this.#isNewer(copy)) return;
    const reject = (reason: string): never => {
      const difference = `the snapshot of ${formatId(senderId)} ${reason}`;
      isolate(senderId, difference);
      throw new Error(difference);
    };
    const copied = Membership.open(copy, Infinity);
    const isListed = isPublished(copied.member(memberId)) || copied.isRemoved(memberId);
    if (!isListed && isPublished(state.membership.member(memberId))) {
      reject("belongs to a cluster that formed without this member");
    }
    if (!newest.hasEqual && newest.differing.size >= REVISIONS_OF_ANOTHER_HISTORY) {
      reject("contradicts the newest revisions of this member");
    }
  }

  /**
   * Whether an initial member has started in the copy, but not in the cluster that this member has served in. Either this
   * member lags since before that start, or its cluster was restored without that member.
   */
  #mayPrecedeLocalCluster(copy: Backend): boolean {
    const { membership } = this.#parts.state;
    if (!this.#isNewer(copy) || !isPublished(membership.member(this.#parts.base.bootstrapped.memberId))) return false;
    const copied = Membership.open(copy, Infinity);
    return membership
      .members()
      .filter((member) => member.name !== "" && !isPublished(member))
      .some(({ id }) => isPublished(copied.member(id)) || copied.isRemoved(id));
  }

  #isNewer(copy: Backend): boolean {
    return readConsistentIndex(copy) >= this.#parts.state.consistentIndex.index;
  }

  async #compareLocal(copy: Backend, scope: "newest" | "all" | "restored"): Promise<SharedRevisions> {
    const { base, state } = this.#parts;
    const noEvidence = { hasEqual: false, differing: new Set<number>() };
    if (base.lifecycle.isStopping) throw new EtcdError("stopped");
    if (!this.#isNewer(copy)) return noEvidence;
    const slicer = slicerOf(base.platform.clock);
    const local = state.backend.pin();
    try {
      const shared = compareSharedRevisions(local, copy, scope === "all" ? "all" : "newest", slicer.meter);
      const found = await slicer.run("snapshot verification", shared);
      if (scope !== "restored") return found;
      const created = await slicer.run("snapshot verification", compareCreatedKeys(local, copy, slicer.meter));
      // Revisions from before a restore are equal in both histories, so equal rows prove nothing.
      return { hasEqual: false, differing: new Set([...found.differing, ...created]) };
    } catch (error) {
      // A snapshot must be able to replace a local file that cannot be read.
      if (!(error instanceof CorruptionError || error instanceof WireError)) throw error;
      return noEvidence;
    } finally {
      local.release();
    }
  }

  /** One differing revision may be corruption on either side, or all that another history has written. */
  #keepLocalFile(senderId: bigint, level: "warn" | "error", reason: string): void {
    const { platform, log, bootstrapped } = this.#parts.base;
    const path = join(bootstrapped.dirs.snapDir, "db");
    const quarantinePath = `${path}.${this.#parts.state.consistentIndex.index}.replaced`;
    const fields = { "remote-snapshot-sender-id": formatId(senderId), "set-aside": quarantinePath };
    try {
      // The installation syncs the directory.
      if (!platform.disk.exists(quarantinePath)) platform.disk.link(path, quarantinePath);
      log[level](`accepted a snapshot that ${reason}; the old file is kept`, fields);
    } catch (error) {
      log.error(`accepted a snapshot that ${reason}; failed to keep the old file`, {
        ...fields,
        error,
      });
    }
  }

  async #judgeCopy(copy: Backend, senderId: bigint): Promise<Verdict> {
    const {
      platform: { clock, random },
      log,
    } = this.#parts.base;
    const members = Membership.open(copy, Infinity).members();
    const witnesses = this.#witnesses(members, senderId);
    if (witnesses.length === 0) return "confirmed";
    const reachable = await this.#reachable(witnesses);
    if (reachable.length === 0) return "unknown";
    const slicer = slicerOf(clock);
    const hash = await slicer.run(
      "snapshot verification",
      hashBackend(copy, slicer.meter, { low: random.uint32(), high: random.uint32() }),
    );
    const comparison = await this.#compare(reachable, hash, copy.size);
    const differing = comparison.differing.flat();
    const verdict = verdictOf(comparison, witnesses.length);
    const fields = { ...mismatchFields(senderId, hash, comparison), advice };
    if (differing.length === 0) {
      if (!this.isVerified || !(await this.#hasSingleSource(comparison, members, senderId))) return verdict;
      if ((await this.#compareLocal(copy, "all")).differing.size === 0) return verdict;
      log.error("rejected a snapshot that differs from the local database and that no witness can confirm", fields);
      return "disputed";
    }
    if (verdict === "confirmed" || (await this.#sidesWithSender(members, senderId, differing))) {
      log.error("accepted a snapshot that differs from the data of a minority", fields);
      return "confirmed";
    }
    log.error("rejected a snapshot that differs from the data of other members", fields);
    return verdict;
  }

  /** Whether only one responding member has data of its own. The local database may then be the last independent copy. */
  async #hasSingleSource(
    { agreeing, declining }: HashComparison,
    members: readonly ClusterMember[],
    senderId: bigint,
  ): Promise<boolean> {
    if (agreeing.length !== 1) return agreeing.length === 0 && declining.length > 0;
    const { client, base } = this.#parts;
    // The sender may be an unverified copy of that witness. A request for a future revision shows that without a scan.
    const isCopy = (url: string): Promise<boolean> =>
      client.hashKv(url, base.bootstrapped.clusterId, Number.MAX_SAFE_INTEGER, base.config.electionTimeoutMs).then(
        () => false,
        (error: unknown) => isDeclined(error, "unverified"),
      );
    const urls = members.find(({ id }) => id === senderId)?.peerUrls ?? [];
    return (await Promise.all(urls.map(isCopy))).includes(true);
  }

  /** The local database breaks a tie if, at its older revision, it matches the sender and not the one dissenting witness. */
  async #sidesWithSender(
    members: readonly ClusterMember[],
    senderId: bigint,
    differing: readonly bigint[],
  ): Promise<boolean> {
    if (!this.isVerified || differing.length > 1) return false;
    const parties = members.filter(({ id }) => id === senderId || differing.includes(id));
    const comparison = await this.#compare(parties, await this.#localHash(), this.#parts.state.backend.size);
    return comparison.agreeing.includes(senderId) && comparison.differing.length > 0;
  }

  async #mark(marker: UnverifiedSnapshot): Promise<void> {
    const { log } = this.#parts.base;
    await this.#files.add(markerKinds.unverified, marker);
    log.warn("no second member can confirm the snapshot; excluded from corruption checks until one does", {
      "snapshot-index": marker.index,
      "remote-snapshot-sender-id": formatId(marker.senderId),
    });
    if (this.isVerified) this.#scheduleRetry(RETRY_MS_MIN);
    this.#retryMs = RETRY_MS_MIN;
    this.#markers = [...this.#markers, marker];
  }

  #scheduleRetry(delayMs: number): void {
    this.#parts.base.lifecycle.after(delayMs, () => void this.#retry());
  }

  async #retry(): Promise<void> {
    const { log, lifecycle } = this.#parts.base;
    const markers = this.#markers;
    const verdict = await this.#judgeInstalled(markers[markers.length - 1]).catch((error: unknown) => {
      log.warn("failed to verify the installed snapshot", { error });
    });
    if (lifecycle.isStopping) return;
    if (verdict !== "confirmed" || markers !== this.#markers) return this.#scheduleRetry(this.#retryMs);
    this.#markers = [];
    log.info("verified the installed snapshot");
    try {
      for (const marker of markers) await this.#files.remove(markerKinds.unverified, marker);
    } catch (error) {
      log.warn("failed to remove a marker; the next start repeats the verification", { error });
    }
  }

  async #judgeInstalled({ index, senderId }: UnverifiedSnapshot): Promise<Verdict> {
    const {
      base: { applied, log, lifecycle },
      state,
    } = this.#parts;
    if (applied.index < index) return "unknown";
    const witnesses = this.#witnesses(state.membership.members(), senderId);
    if (witnesses.length === 0) return "confirmed";
    const reachable = await this.#reachable(witnesses);
    if (reachable.length === 0 || lifecycle.isStopping) return "unknown";
    // Probes are cheap; only hashing backs off.
    this.#retryMs = Math.min(2 * this.#retryMs, RETRY_MS_MAX);
    const hash = await this.#localHash();
    const comparison = await this.#compare(reachable, hash, state.backend.size);
    if (comparison.differing.length > 0) {
      log.error("the installed snapshot differs from the data of other members", {
        ...mismatchFields(senderId, hash, comparison),
        advice,
      });
    }
    return verdictOf(comparison, witnesses.length);
  }

  /** A member without a name has never started, and has no data. */
  #witnesses(members: readonly ClusterMember[], senderId: bigint): ClusterMember[] {
    const { bootstrapped, config } = this.#parts.base;
    const excluded = [bootstrapped.memberId, senderId, ...(config.corruptPeerIds ?? [])];
    return members.filter(({ id, name, isLearner }) => name !== "" && !isLearner && !excluded.includes(id));
  }

  /** Keeps a dead witness from delaying the snapshot by the long timeout of a hash request. An isolated one has other data. */
  async #reachable(members: readonly ClusterMember[]): Promise<ClusterMember[]> {
    const { client, base, isIsolated } = this.#parts;
    const probe = async (member: ClusterMember, url: string): Promise<ClusterMember[]> => {
      await client.versions(url, base.config.electionTimeoutMs);
      return [{ ...member, peerUrls: [url] }];
    };
    const probes = members
      .filter(({ id }) => !isIsolated(id))
      .map((member) => Promise.any(member.peerUrls.map((url) => probe(member, url))).catch(() => []));
    return (await Promise.all(probes)).flat();
  }

  #localHash(): Promise<LocalHash> {
    const { base, state } = this.#parts;
    return hashKv({ store: state.store, clock: base.platform.clock }, PRESENT);
  }

  #compare(peers: readonly ClusterMember[], hash: LocalHash, databaseBytes: number): Promise<HashComparison> {
    const {
      client,
      base: {
        bootstrapped: { memberId, clusterId },
        platform: { clock },
        log,
        config,
      },
    } = this.#parts;
    const parts = { memberId, clusterId, client, clock, log, requestTimeoutMs: requestTimeoutMs(config) };
    return compareWithPeers(parts, peers, hash, databaseBytes, sufficientWitnesses(peers.length));
  }
}

function verdictOf({ agreeing, differing, declining }: HashComparison, witnesses: number): Verdict {
  return snapshotVerdict({
    witnesses,
    agreeing: agreeing.length,
    differing: differing.flat().length,
    declining: declining.length,
  });
}

function mismatchFields(
  senderId: bigint,
  { revision }: LocalHash,
  { agreeing, differing }: HashComparison,
): Record<string, unknown> {
  return {
    "remote-snapshot-sender-id": formatId(senderId),
    revision,
    "agreeing-peer-ids": agreeing.map(formatId),
    "differing-peer-ids": differing.flat().map(formatId),
  };
}
