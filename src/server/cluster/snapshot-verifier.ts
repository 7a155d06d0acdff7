/**
 * Verifies the database of a received snapshot before Raft sees it. bbolt pages have no checksums, so the sender cannot know
 * that its file is intact. The copy's HashKV is compared with that of the witnesses: the voters other than sender and receiver.
 *
 *     most members agree with the copy    install it
 *     they do not                         reject it; the local database is unchanged
 *     no witness is available             install it, because quorum may depend on this member, and mark it unverified
 *     a scan would block the witnesses    the same; unverified-database.ts continues the verification
 *
 * The local database is evidence too, for the revisions that it shares with the copy. If the newest all differ, the copy has
 * another history and is rejected. If the peers have only one independent copy, the local database votes. If it differs and is replaced
 * nevertheless, its file is kept. So is the file of a member that cannot distinguish lag from a cluster that formed without a peer.
 */
import { join } from "node:path";
import type { SnapshotVerdict } from "../../base/corruption-verdicts.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { reading } from "../../base/waits.ts";
import { isCostlyToScan, PRESENT } from "../../hashes/collector.ts";
import { isDeclined, type Tally } from "../../hashes/tally.ts";
import { type ClusterMember, formatId, isPublished } from "../../membership/member.ts";
import { Membership } from "../../membership/membership.ts";
import { hashBackend, hashedRevisions } from "../../mvcc/hash-backend.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { Backend } from "../../storage/backend/backend.ts";
import { readConsistentIndex } from "../../storage/backend/schema.ts";
import { EtcdError } from "../../wire/errors.ts";
import { WireError } from "../../wire/wire-error.ts";
import { compareCreatedKeys } from "./created-keys.ts";
import { hashKv } from "./peer-hashes.ts";
import { compareSharedRevisions, REVISIONS_OF_ANOTHER_HISTORY, type SharedRevisions } from "./shared-revisions.ts";
import {
  awaitsPromotion,
  mismatchAdvice,
  mismatchFields,
  reachableWitnesses,
  verdictOf,
  type WitnessParts,
  witnessesOf,
} from "./snapshot-witnesses.ts";
import type { UnverifiedDatabase } from "./unverified-database.ts";

/** Also limits the read-ahead of the scan. */
const PAGE_CACHE_BYTES = 4 << 20;

type Verdict = SnapshotVerdict | "deferred";

export interface SnapshotVerifierParts extends WitnessParts {
  readonly database: UnverifiedDatabase;
  readonly isolate: (peerId: bigint, difference: string) => void;
}

export class SnapshotVerifier {
  readonly #parts: SnapshotVerifierParts;

  constructor(parts: SnapshotVerifierParts) {
    this.#parts = parts;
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
    let revision: number;
    try {
      const databaseIndex = readConsistentIndex(copy);
      if (databaseIndex < index)
        throw new CorruptionError({ path }, `is at index ${databaseIndex}, but its snapshot is at index ${index}`);
      revision = await slicerOf(clock).run(
        "snapshot verification",
        reading(() => copy.lastRow()?.main ?? 0),
      );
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
    if (verdict === "unknown" || verdict === "deferred")
      await this.#parts.database.mark({ index, senderId }, revision, verdict === "deferred");
    if (verdict !== "disputed") return;
    throw new Error(`the data of ${formatId(senderId)} differs from that of its peers; ${mismatchAdvice}`);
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
      config,
      log,
    } = this.#parts.base;
    const members = Membership.open(copy, Infinity).members();
    const witnesses = witnessesOf(this.#parts, members, senderId);
    if (witnesses.length === 0) return "confirmed";
    const reachable = await reachableWitnesses(this.#parts, witnesses, copy.size);
    if (reachable.length === 0) return "unknown";
    // A repair that has found a corrupt peer must not install that peer's data again.
    const mayScan = awaitsPromotion(this.#parts, members) || config.corruptPeerIds?.includes(senderId) === true;
    if (!mayScan && (await Promise.all(reachable.map(isCostlyToScan))).every(Boolean)) return "deferred";
    const slicer = slicerOf(clock);
    const { hashes } = this.#parts;
    const revisions = await slicer.run("snapshot verification", hashedRevisions(copy));
    const seed = { low: random.uint32(), high: random.uint32() };
    const [responses, hash] = await Promise.all([
      hashes.askEarly(reachable, revisions, mayScan),
      slicer.run("snapshot verification", hashBackend(copy, slicer.meter, seed)),
    ]);
    let comparison = await hashes.confirm(reachable, hash, mayScan, responses);
    // Otherwise one corrupt witness would keep this member from catching up.
    if (comparison.omitted.length > 0 && verdictOf(comparison, witnesses.length) === "disputed")
      comparison = await hashes.confirm(reachable, hash, true);
    const differing = comparison.differing.flat();
    const verdict = verdictOf(comparison, witnesses.length);
    const fields = mismatchFields(senderId, comparison);
    if (differing.length === 0) {
      if (!this.#parts.database.isVerified || !(await this.#hasSingleSource(comparison, members, senderId)))
        return verdict;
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
    { agreeing, declining, omitted }: Tally,
    members: readonly ClusterMember[],
    senderId: bigint,
  ): Promise<boolean> {
    if (omitted.length > 0) return false;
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
    if (!this.#parts.database.isVerified || differing.length > 1) return false;
    const parties = members.filter(({ id }) => id === senderId || differing.includes(id));
    const { base, state, hashes } = this.#parts;
    const local = await hashKv({ store: state.store, clock: base.platform.clock }, PRESENT);
    const targets = parties.map((party) => hashes.target(party));
    const comparison = await hashes.confirm(targets, local, true);
    return comparison.agreeing.includes(senderId) && comparison.differing.length > 0;
  }
}
