/**
 * Repeats the verification of a snapshot that was installed before any witness confirmed it. Meanwhile the member declines hash
 * requests, so a copy never counts as a second vote for its source.
 *
 * If the witnesses are large upstream members, the verification is *deferred* until their compactions have cached a hash that
 * covers the snapshot. That is no fault, and may last forever. They scan only if something waits for the verdict.
 */
import { join } from "node:path";
import { AlarmType } from "../../alarm/alarm-store.ts";
import { Backoff } from "../../base/backoff.ts";
import { snapshotVerdict } from "../../base/corruption-verdicts.ts";
import { isCostlyToScan, PRESENT } from "../../hashes/collector.ts";
import { Comparison } from "../../hashes/comparison.ts";
import { formatId } from "../../membership/member.ts";
import { markers as markerKinds, type UnverifiedSnapshot } from "../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../storage/member/member-files.ts";
import type { SnapshotConflict } from "../contract/member.ts";
import { hashKv } from "./peer-hashes.ts";
import {
  awaitsPromotion,
  evidenceOf,
  findWitnesses,
  mismatchFields,
  type Witnesses,
  type WitnessParts,
} from "./snapshot-witnesses.ts";

const POLL_MS = 1_000;
const RETRY_MS = { first: 2_000, max: 300_000 };
const COSTLY_SCAN_MS = { first: 30_000, max: 3_600_000 };

/** The progress of the verification of one snapshot. */
interface Verification extends UnverifiedSnapshot {
  /** A cached hash confirms the snapshot only from this revision on. */
  readonly revision: number;
  readonly startedMs: number;
  readonly retries: Backoff;
  readonly scans: Backoff;
  retryAtMs: number;
  scanAtMs: number;
  /** A peer wants to repair itself from this database. */
  isRequested?: boolean;
  /** It has contradicted the local rows, which justifies one scan of the witnesses. */
  needsScan: boolean;
  /** A change of this text makes a deferred attempt due. */
  inputs: string;
  state: "unconfirmed" | "deferred" | "disputed";
}

/** `disputed` by a witness, or `contradicted` by the rows that it has replaced. */
type InitialState = "unconfirmed" | "disputed" | "contradicted";

export class UnverifiedDatabase {
  readonly #parts: WitnessParts;
  readonly #files: MemberFiles;
  /** In ascending index order. */
  readonly #markers: UnverifiedSnapshot[];
  #current: Verification | undefined;

  constructor(parts: WitnessParts) {
    this.#parts = parts;
    this.#files = new MemberFiles(parts.base.platform.disk, parts.base.bootstrapped.dirs.memberDir);
    this.#markers = this.#files.list(markerKinds.unverified).sort((a, b) => a.index - b.index);
  }

  get isVerified(): boolean {
    return this.#markers.length === 0;
  }

  get isDeferred(): boolean {
    return this.#current?.state === "deferred";
  }

  /** Resumes the verification of a snapshot that was installed before the restart. */
  start(): void {
    const newest = this.#markers.at(-1);
    const state = this.storedConflict() === undefined ? "unconfirmed" : "contradicted";
    if (newest !== undefined) this.#begin(newest, this.#parts.state.store.currentRevision, state);
  }

  /** Where a database is kept that a snapshot replaces. */
  replacedPath(index: number): string {
    return join(this.#parts.base.bootstrapped.dirs.snapDir, `db.${index}.replaced`);
  }

  /** Whether the unverified snapshot has replaced rows that contradict it. Call at startup. */
  storedConflict(): SnapshotConflict | undefined {
    const at = this.#markers.findIndex(({ index }) => this.#parts.base.platform.disk.exists(this.replacedPath(index)));
    return at < 0 ? undefined : { senderId: this.#markers[at].senderId, wasVerified: at === 0 };
  }

  /** Call before the snapshot is installed. */
  async mark(marker: UnverifiedSnapshot, revision: number, state: InitialState | "deferred"): Promise<void> {
    await this.#files.add(markerKinds.unverified, marker);
    this.#markers.push(marker);
    const verification = this.#begin(marker, revision, state === "deferred" ? "unconfirmed" : state);
    if (state === "deferred") return this.#defer(verification);
    this.#parts.base.log.warn(
      "no second member can confirm the snapshot; excluded from corruption checks until one does",
      {
        "snapshot-index": marker.index,
        "remote-snapshot-sender-id": formatId(marker.senderId),
      },
    );
  }

  /** Ends a deferral with a scan. */
  async verifyForRepair(): Promise<void> {
    const verification = this.#current;
    if (verification?.state !== "deferred") return;
    verification.isRequested = true;
    await this.#verify(verification).finally(() => (verification.isRequested = false));
  }

  #begin(marker: UnverifiedSnapshot, revision: number, state: InitialState): Verification {
    this.#current = {
      ...marker,
      revision,
      startedMs: this.#nowMs,
      retries: new Backoff(RETRY_MS),
      scans: new Backoff(COSTLY_SCAN_MS),
      retryAtMs: 0,
      scanAtMs: 0,
      inputs: "",
      needsScan: state === "contradicted",
      state: state === "contradicted" ? "disputed" : state,
    };
    this.#schedule(this.#current);
    return this.#current;
  }

  get #nowMs(): number {
    return this.#parts.base.platform.clock.monotonic();
  }

  #schedule(verification: Verification): void {
    const { lifecycle } = this.#parts.base;
    if (lifecycle.isStopping || verification !== this.#current) return;
    lifecycle.after(POLL_MS, () => void this.#verify(verification).then(() => this.#schedule(verification)));
  }

  async #verify(verification: Verification): Promise<void> {
    const { log, lifecycle, bootstrapped } = this.#parts.base;
    const found = await this.#attempt(verification).catch((error: unknown) => {
      log.warn("failed to verify the installed snapshot", { error });
    });
    if (lifecycle.isStopping || verification !== this.#current || found === undefined) return;
    this.#current = undefined;
    log.info("verified the installed snapshot", {
      revision: found.revision,
      "agreeing-peer-ids": found.against(bootstrapped.memberId).agreeing.map(formatId),
    });
    try {
      for (const marker of this.#markers.splice(0)) await this.#files.remove(markerKinds.unverified, marker);
    } catch (error) {
      log.warn("failed to remove a marker; the next start repeats the verification", { error });
    }
  }

  /** @returns the confirmation. No peer agrees in it if none can ever vote. */
  async #attempt(verification: Verification): Promise<Comparison | undefined> {
    const { base, state } = this.#parts;
    if (!this.#isDue(verification)) return undefined;
    const witnesses = await findWitnesses(
      this.#parts,
      state.membership.members(),
      verification.senderId,
      state.backend.size,
    );
    if (witnesses.count === 0) return new Comparison(state.store.currentRevision, []);
    if (witnesses.reachable.length === 0 || base.lifecycle.isStopping) return undefined;
    // Probes are cheap; only comparisons back off.
    const found = await this.#compare(verification, witnesses).finally(() => {
      verification.retryAtMs = this.#nowMs + verification.retries.nextMs();
    });
    if (found === undefined) return undefined;
    const verdict = snapshotVerdict(await evidenceOf(this.#parts, witnesses, found));
    if (found.differs) {
      verification.needsScan = false;
      if (verdict !== "confirmed") verification.state = "disputed";
      const fields = mismatchFields(this.#parts, verification.senderId, found);
      base.log.error("the installed snapshot differs from the data of other members", fields);
    }
    return verdict === "confirmed" && found.revision >= verification.revision ? found : undefined;
  }

  #isDue(verification: Verification): boolean {
    const { base, state } = this.#parts;
    if (verification !== this.#current || base.applied.index < verification.index) return false;
    const { compactRevision, compactionHashes } = state.store;
    const inputs = [compactRevision, compactionHashes.at(-1)?.revision, this.#mayScan(verification)].join();
    const hasNewInputs = inputs !== verification.inputs && verification.state === "deferred";
    verification.inputs = inputs;
    return hasNewInputs || this.#nowMs >= verification.retryAtMs;
  }

  async #compare(verification: Verification, { reachable: witnesses }: Witnesses): Promise<Comparison | undefined> {
    const { base, state, hashes } = this.#parts;
    const isCostly = await Promise.all(witnesses.map(isCostlyToScan));
    const mayScan = this.#mayScan(verification);
    if (isCostly.includes(true)) {
      const cached = await hashes.compareCached(witnesses);
      const isCovered = cached !== undefined && cached.revision >= verification.revision && cached.hashes.size > 1;
      const { agreeing = [], differing = [] } = cached?.against(base.bootstrapped.memberId) ?? {};
      if (isCovered || differing.flat().length > agreeing.length) return cached;
      if (mayScan) verification.scanAtMs = this.#nowMs + verification.scans.nextMs();
      else this.#defer(verification);
      if (!mayScan && !isCostly.includes(false)) return cached;
    } else if (verification.state === "deferred") verification.state = "unconfirmed";
    return hashes.confirm(
      witnesses,
      await hashKv({ store: state.store, clock: base.platform.clock }, PRESENT),
      mayScan,
    );
  }

  /** Whether a promotion, a repair or a configured corruption check needs the verdict. */
  #mayScan({ startedMs, scanAtMs, isRequested, needsScan }: Verification): boolean {
    const { base, state } = this.#parts;
    const { corruptCheckTimeMs } = base.config;
    if (this.#nowMs < scanAtMs) return false;
    if (isRequested === true || needsScan) return true;
    if (state.membership.member(base.bootstrapped.memberId)?.isLearner !== false)
      return awaitsPromotion(this.#parts, state.membership.members());
    const isCheckDue = corruptCheckTimeMs > 0 && this.#nowMs >= startedMs + corruptCheckTimeMs;
    return isCheckDue || state.alarms.isRaised(AlarmType.Corrupt);
  }

  #defer(verification: Verification): void {
    if (verification.state !== "unconfirmed") return;
    verification.state = "deferred";
    this.#parts.base.log.info(
      "the snapshot was not compared, because a scan would block the writes of upstream members",
      {
        "snapshot-index": verification.index,
        revision: verification.revision,
        advice:
          "it is compared after two compactions at or after this revision; to compare now, run `quorate doctor --scan-upstream`",
      },
    );
  }
}
