/** Corruption checks on demand. Unlike the periodic checks they run on any member. */
import { CorruptionError } from "../../../base/corruption.ts";
import { PRESENT } from "../../../hashes/collector.ts";
import { type Comparison, decisive } from "../../../hashes/comparison.ts";
import { formatId } from "../../../membership/member.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import type { CopyOutcome, DataIntegrity, PeerResponses, SnapshotConflict } from "../../contract/member.ts";
import { type CorruptionCheckParts, majorityOf, raiseAlarm, targetsOf } from "./corruption-check.ts";
import { hashKv, type LocalHash, unasked } from "./peer-hashes.ts";

export interface IntegrityParts extends CorruptionCheckParts {
  readonly isVerificationDeferred: () => boolean;
  readonly disputingIds: () => readonly bigint[];
  readonly snapshotConflict: () => SnapshotConflict | undefined;
  readonly isolatedMemberIds: () => readonly bigint[];
  readonly proposeAlarm: (request: Uint8Array) => void;
}

export class MemberIntegrity implements DataIntegrity {
  readonly #parts: IntegrityParts;
  /** A compaction whose hashes differ, although a later scan found equal data. */
  #outdatedRevision = 0;

  constructor(parts: IntegrityParts) {
    this.#parts = parts;
  }

  get isVerified(): boolean {
    return this.#parts.isVerified();
  }

  get isVerificationDeferred(): boolean {
    return this.#parts.isVerificationDeferred();
  }

  get disputingIds(): readonly bigint[] {
    return this.#parts.disputingIds();
  }

  get snapshotConflict(): SnapshotConflict | undefined {
    return this.#parts.snapshotConflict();
  }

  get isolatedMemberIds(): readonly bigint[] {
    return this.#parts.isolatedMemberIds();
  }

  requestHashes(revisions: Omit<KeyValueHash, "hash">): Promise<PeerResponses> {
    const reachable = targetsOf(this.#parts);
    return this.#parts.hashes.askEarly({ reachable, sufficient: reachable.length }, revisions, false);
  }

  async compare(hash: KeyValueHash, responses?: PeerResponses): ReturnType<DataIntegrity["compare"]> {
    const comparison = await this.#compare({ ...hash, keyCount: this.#parts.store.keyCount }, responses);
    const hasPeer = comparison.hashes.size > 1;
    return {
      outcome: this.#outcomeOf(comparison),
      comparedRevision: hasPeer ? comparison.revision : undefined,
      isCompared: hasPeer ? !comparison.isCached : comparison.missing.size === 0,
    };
  }

  #outcomeOf(comparison: Comparison): CopyOutcome {
    const { log } = this.#parts;
    const { revision } = comparison;
    if (comparison.hashes.size > 1) {
      log.info("compared the backup with the peers", { "up-to-revision": revision });
    } else if (comparison.absent("omitted").length > 0) {
      // This may last forever, so it does not continue a dispute. The CORRUPT alarm does.
      const advice = "backups are compared after two compactions; to compare now, run `quorate doctor --scan-upstream`";
      log.info("the backup was not compared, because a scan would block the writes of upstream members", { advice });
    } else if (majorityOf(this.#parts, comparison) === "none") return "uncompared";
    if (!comparison.differs) return "undisputed";
    return ({ local: "confirmed", none: "disputed", peers: "outvoted" } as const)[majorityOf(this.#parts, comparison)];
  }

  async check(): Promise<void> {
    const { log, memberId } = this.#parts;
    log.info("starting on-demand corruption check");
    const corrupt = await this.#findCorrupt().catch((error: unknown) => {
      if (!(error instanceof CorruptionError)) throw error;
      log.error("failed to check hash KV", { error });
      return [memberId];
    });
    for (const id of corrupt) raiseAlarm(this.#parts, id);
    log.log(corrupt.length > 0 ? "error" : "info", "finished on-demand corruption check", {
      "corrupt-member-ids": corrupt.map(formatId),
    });
  }

  /** ID 0 stands for the whole cluster, as in upstream's compaction hash check: the members differ without a majority. */
  async #findCorrupt(): Promise<readonly bigint[]> {
    const parts = this.#parts;
    // Both jobs pin the same state. This comparison also works without peers.
    const [file, cache] = await Promise.all([hashKv(parts, PRESENT, "file"), hashKv(parts, PRESENT, "cache")]);
    if (file.hash !== cache.hash) return [parts.memberId];
    const comparison = await this.#compare(file);
    if (!comparison.differs) return [];
    const { differing } = comparison.against(parts.memberId);
    return { local: differing.flat(), peers: [parts.memberId], none: [0n] }[majorityOf(parts, comparison)];
  }

  /**
   * Large upstream members scan only to decide a difference. The alarm stops all writes, so it must not depend on a cached hash,
   * which also covers values that no longer exist.
   */
  async #compare(hash: LocalHash, responses: PeerResponses = []): Promise<Comparison> {
    const parts = this.#parts;
    const { hashes, membership, memberId } = parts;
    const peers = targetsOf(parts);
    const scan = async (mayScan: boolean, earlier: PeerResponses = []): Promise<Comparison> =>
      hashes.compare(hash, [...earlier, ...(await hashes.counterparts(unasked(peers, earlier), hash, { mayScan }))]);
    // A peer may have been removed since it responded.
    const ofVoters = responses.filter(({ target }) => peers.some(({ id }) => id === target.id));
    const scanned = await scan(false, ofVoters);
    if (scanned.absent("omitted").length === 0) return scanned;
    if (scanned.differs && majorityOf(parts, scanned) !== "none") return scanned;
    const cached = await hashes.compareCached(peers);
    const found =
      cached === undefined || cached.revision === this.#outdatedRevision ? scanned : decisive([scanned, cached]);
    if (!found.differs) return scanned.hashes.size > 1 ? scanned : found;
    if (!membership.members().some(({ id, isLearner }) => id === memberId && !isLearner)) return found;
    const decided = await scan(true);
    const differing = found.against(memberId).differing.flat();
    if (found.isCached && differing.every((id) => decided.against(memberId).agreeing.includes(id))) {
      this.#outdatedRevision = found.revision;
      const fields = { revision: found.revision, "differing-peer-ids": differing.map(formatId) };
      parts.log.warn("the members differed in values that were compacted since; check their disks", fields);
    }
    return decided.hashes.size > 1 ? decided : scanned;
  }
}
