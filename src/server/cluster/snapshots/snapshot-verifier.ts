/**
 * Verifies the database of a received snapshot before Raft sees it. bbolt pages have no checksums, so the sender cannot know
 * that its file is intact. `snapshotVerdict` weighs the local rows and the HashKV of the other voters:
 *
 *     confirmed        install the copy
 *     unknown, tied    install it, and mark it unverified; unverified-database.ts continues the verification
 *     rejected         the local database is unchanged
 *
 * If the newest local revisions all differ, the copy has another history and is rejected. A local file that differs and is replaced
 * nevertheless is kept. So is the file of a member that cannot distinguish lag from a cluster that formed without a peer.
 */
import { join } from "node:path";
import { CorruptionError } from "../../../base/corruption.ts";
import type { Steps } from "../../../base/steps.ts";
import { reading } from "../../../base/waits.ts";
import { formatId, isPublished } from "../../../membership/member.ts";
import { Membership } from "../../../membership/membership.ts";
import { type HashedBackend, hashBackend } from "../../../mvcc/hash-backend.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import { Backend } from "../../../storage/backend/backend.ts";
import { readConsistentIndex } from "../../../storage/backend/schema.ts";
import { EtcdError } from "../../../wire/errors.ts";
import { WireError } from "../../../wire/wire-error.ts";
import type { SnapshotConflict } from "../../contract/member.ts";
import { compareCreatedKeys } from "./created-keys.ts";
import { compareSharedRevisions, REVISIONS_OF_ANOTHER_HISTORY, type SharedRevisions } from "./shared-revisions.ts";
import { type Judgement, judgeCopy, type ReceivedCopy } from "./snapshot-evidence.ts";
import { awaitsCompactions, mismatchAdvice, mismatchFields, type WitnessParts } from "./snapshot-witnesses.ts";
import type { UnverifiedDatabase } from "./unverified-database.ts";
import type { LoadedState, VerifiedState } from "./verified-state.ts";

/** Also limits the read-ahead of the scan. */
const PAGE_CACHE_BYTES = 4 << 20;

export interface SnapshotVerifierParts extends WitnessParts {
  readonly database: UnverifiedDatabase;
  readonly verified: VerifiedState;
  readonly isolate: (peerId: bigint, difference: string) => void;
}

interface LoadedCopy {
  readonly hash: HashedBackend["hash"];
  readonly state: LoadedState;
}

export class SnapshotVerifier {
  conflict: SnapshotConflict | undefined;
  readonly #parts: SnapshotVerifierParts;
  /** See `ReceivedCopy.suspectId`. It holds while the local database stays at this index. */
  #suspect: { readonly id: bigint; readonly index: number } | undefined;

  constructor(parts: SnapshotVerifierParts) {
    this.#parts = parts;
    this.conflict = parts.database.storedConflict();
  }

  /** @throws {Error} when the database at `path` must not be installed. */
  async verifyReceived(path: string, index: number, senderId: bigint): Promise<void> {
    const {
      platform: { disk, clock },
      log,
      lifecycle,
    } = this.#parts.base;
    if (this.#parts.isIsolated(senderId)) throw new Error(`the history of ${formatId(senderId)} differs`);
    this.#parts.verified.drop();
    const file = await disk.statAsync(path);
    const copy = await Backend.open(disk, clock, log, path, { readOnly: true, pageCacheBytes: PAGE_CACHE_BYTES });
    let loading: Promise<LoadedCopy> | undefined;
    const load = (): Promise<LoadedCopy> =>
      (loading ??= slicerOf(clock).run("snapshot verification", this.#load(copy)));
    let judgement: Judgement;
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
      judgement = await this.#judge(copy, senderId, async () => (await load()).hash);
      const hasDifferingRows = newest.differing.size > 0 || (judgement.rows?.differing.size ?? 0) > 0;
      if (hasDifferingRows) this.conflict = { senderId, wasVerified: this.#parts.database.isVerified };
      else if (!this.#parts.database.isContradicted) this.conflict = undefined;
      if (judgement.verdict !== "rejected") {
        // With the snapshot's index, the file shows after a restart that the unverified copy was contradicted.
        const name = judgement.verdict === "tied" ? index : undefined;
        if (hasDifferingRows) this.#keepLocalFile(senderId, "error", "contradicts the local database", name);
        else if (isDoubtful) this.#keepLocalFile(senderId, "warn", "may belong to another history");
        // A row that the sender has lost looks like a compacted one.
        else if (judgement.verdict === "tied" && this.#parts.state.store.currentRevision > 1)
          this.#keepLocalFile(senderId, "warn", "a witness disputes");
      }
    } finally {
      await copy.close();
    }
    if (lifecycle.isStopping) throw new EtcdError("stopped");
    const { verdict, found, sender, witnesses } = judgement;
    if (verdict === "rejected")
      throw new Error(`the data of ${formatId(senderId)} differs from that of its peers; ${mismatchAdvice}`);
    if (verdict !== "confirmed") {
      await this.#parts.database.mark(index, {
        sender,
        revision,
        found,
        isContradicted: verdict === "tied" && !found.differs,
        isDeferred: awaitsCompactions(witnesses, found),
      });
    }
    const { state } = await load();
    if (file !== undefined && !lifecycle.isStopping) this.#parts.verified.keep(index, file, state);
  }

  *#load(copy: Backend): Steps<LoadedCopy> {
    const { log, platform } = this.#parts.base;
    const { clock, random } = platform;
    const seed = { low: random.uint32(), high: random.uint32() };
    const leases = yield* this.#parts.state.lessor.prepare(copy);
    const storeLog = log.withCaller("mvcc/store.ts");
    const { hash, loaded } = yield* hashBackend(copy, slicerOf(clock).meter, seed, {
      leases,
      warn: (message, fields) => storeLog.warn(message, fields),
    });
    return { hash, state: { leases, keys: loaded } };
  }

  async #judge(copy: Backend, senderId: bigint, hashCopy: ReceivedCopy["hashCopy"]): Promise<Judgement> {
    const { base, state, database } = this.#parts;
    const { index } = state.consistentIndex;
    const judgement = await judgeCopy(this.#parts, {
      copy,
      senderId,
      hashCopy,
      isLocalVerified: database.isVerified,
      suspectId: this.#suspect?.index === index ? this.#suspect.id : undefined,
      compareRows: () => this.#compareLocal(copy, "all"),
    });
    const { verdict, found, rows } = judgement;
    const fields = {
      ...mismatchFields(this.#parts, senderId, found),
      "differing-revisions": [...(rows?.differing ?? [])],
    };
    if (verdict === "rejected") {
      if (found.hashes.size > 1 && rows?.differing.size !== 0) this.#suspect = { id: senderId, index };
      const other = found.differs ? "the data of other members" : "the local database and that no witness can confirm";
      base.log.error(`rejected a snapshot that differs from ${other}`, fields);
    } else if (found.differs && verdict === "confirmed") {
      base.log.error("accepted a snapshot that differs from the data of a minority", fields);
    } else if (verdict === "tied") {
      const confirmed =
        found.differs && rows?.hasEqual === true && database.isVerified ? state.store.currentRevision : 0;
      base.log.error("accepted a snapshot although the members differ without a majority", {
        ...fields,
        "confirmed-up-to-revision": confirmed,
      });
    }
    return judgement;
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
  #keepLocalFile(
    senderId: bigint,
    level: "warn" | "error",
    reason: string,
    index = this.#parts.state.consistentIndex.index,
  ): void {
    const { platform, log, bootstrapped } = this.#parts.base;
    const path = join(bootstrapped.dirs.snapDir, "db");
    const quarantinePath = this.#parts.database.replacedPath(index);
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
}
