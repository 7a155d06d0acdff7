/**
 * Repeats the verification of a snapshot that was installed before any witness confirmed it. Meanwhile only the receivers of
 * other snapshots get its hash, marked as a copy's. So it can dispute them, but never counts as a second vote for its source.
 *
 * If the witnesses are large upstream members, the verification is *deferred* until their compactions have cached a hash that
 * covers the snapshot. That is no fault, and may last forever. They scan only if something waits for the verdict, and their
 * agreement would decide it.
 */
import { join } from "node:path";
import { AlarmType } from "../../../alarm/alarm-store.ts";
import { scanCanConfirm, type SnapshotEvidence, snapshotVerdict } from "../../../base/corruption-verdicts.ts";
import { isCostlyToScan, PRESENT } from "../../../hashes/collector.ts";
import { Comparison } from "../../../hashes/comparison.ts";
import { formatId } from "../../../membership/member.ts";
import { markers as markerKinds, type UnverifiedSnapshot } from "../../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../../storage/member/member-files.ts";
import type { SnapshotConflict } from "../../contract/member.ts";
import { hashKv } from "../integrity/peer-hashes.ts";
import {
  awaitsCompactions,
  awaitsPromotion,
  evidenceOf,
  mismatchFields,
  requestVerifications,
  type Sender,
  type Witnesses,
  witnessesOfInstalled,
  type WitnessParts,
} from "./snapshot-witnesses.ts";
import { VerificationSchedule } from "./verification-schedule.ts";

/** How often the schedule is consulted. Besides events, the passage of time can make an attempt due. */
const POLL_MS = 1_000;

/** What is known about a snapshot when it is installed. Only the markers outlast a restart. */
export interface Installation {
  readonly sender: Sender;
  /** A cached hash confirms the snapshot only from this revision on. */
  readonly revision: number;
  readonly found?: Comparison;
  /** The rows that the snapshot replaces contradict it, and no witness has decided between them. */
  readonly isContradicted: boolean;
  readonly isDeferred?: boolean;
}

/** The progress of the verification of one snapshot. */
interface Verification extends Omit<Installation, "found" | "isDeferred"> {
  readonly index: number;
  /** The witnesses whose hash differed, and the revision of that hash. */
  readonly dissenters: Map<bigint, number>;
  readonly startedMs: number;
  readonly schedule: VerificationSchedule;
  /** What a peer needs the verdict for, while it waits for the response. */
  request?: "repair" | "promotion" | undefined;
  /** It has contradicted the local rows, which justifies one scan of the witnesses. */
  needsScan: boolean;
  /** It waits for the compactions of large upstream members. An attempt that reaches no witness leaves this unchanged. */
  isDeferred: boolean;
}

export class UnverifiedDatabase {
  readonly #parts: WitnessParts;
  readonly #files: MemberFiles;
  /** In ascending index order. */
  readonly #markers: UnverifiedSnapshot[];
  /** The dissenters that have a marker. */
  readonly #storedDissenters: Set<bigint>;
  #current: Verification | undefined;

  constructor(parts: WitnessParts) {
    this.#parts = parts;
    this.#files = new MemberFiles(parts.base.platform.disk, parts.base.bootstrapped.dirs.memberDir);
    this.#markers = this.#files.list(markerKinds.unverified).sort((a, b) => a.index - b.index);
    this.#storedDissenters = new Set(this.#files.list(markerKinds.disputed));
  }

  get isVerified(): boolean {
    return this.#markers.length === 0;
  }

  get isDeferred(): boolean {
    return this.#current?.isDeferred === true;
  }

  /** Rows that a snapshot has replaced contradict this copy, so only a majority verifies it. */
  get isContradicted(): boolean {
    return this.#current?.isContradicted === true;
  }

  /** The members whose hash differed from this copy's without a majority for the copy. */
  get disputingIds(): bigint[] {
    return [...(this.#current?.dissenters.keys() ?? [])].filter((id) => !this.#parts.state.membership.isRemoved(id));
  }

  /** Resumes the verification of a snapshot that was installed before the restart. */
  start(): void {
    const newest = this.#markers.at(-1);
    // A release that ignores the dissenters' markers may have completed the verification.
    if (newest === undefined) return void this.#storeDissent();
    const { dissenters, revision } = this.#begin(newest.index, {
      sender: { id: newest.senderId, isIndependent: undefined },
      revision: this.#parts.state.store.currentRevision,
      isContradicted: this.storedConflict() !== undefined,
    });
    for (const id of this.#storedDissenters) dissenters.set(id, revision);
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
  async mark(index: number, installation: Installation): Promise<void> {
    const marker = { index, senderId: installation.sender.id };
    await this.#files.add(markerKinds.unverified, marker);
    this.#markers.push(marker);
    const verification = this.#begin(index, installation);
    // The sender's data replaces the copy that it has disputed.
    verification.dissenters.delete(installation.sender.id);
    if (installation.found !== undefined) this.#noteDissent(verification, installation.found);
    if (installation.isDeferred === true) this.#defer(verification);
    await this.#storeDissent();
    if (verification.isDeferred) return;
    this.#parts.base.log.warn(
      "no second member can confirm the snapshot; excluded from corruption checks until one does",
      {
        "snapshot-index": marker.index,
        "remote-snapshot-sender-id": formatId(marker.senderId),
      },
    );
  }

  /** Compares at once, with a scan if necessary. A learner repeats its request, so that only ends a deferral. */
  async verifyFor(request: "repair" | "promotion"): Promise<void> {
    const verification = this.#current;
    if (verification === undefined || (request === "promotion" && !verification.isDeferred)) return;
    verification.request = request;
    verification.schedule.makeDue();
    await this.#verify(verification).finally(() => (verification.request = undefined));
  }

  #begin(index: number, { sender, revision, isContradicted }: Installation): Verification {
    this.#current = {
      index,
      sender,
      revision,
      isContradicted: isContradicted || this.isContradicted,
      dissenters: new Map(this.#current?.dissenters),
      startedMs: this.#nowMs,
      schedule: new VerificationSchedule(),
      needsScan: isContradicted,
      isDeferred: false,
    };
    this.#poll(this.#current);
    return this.#current;
  }

  get #nowMs(): number {
    return this.#parts.base.platform.clock.monotonic();
  }

  #poll(verification: Verification): void {
    const { lifecycle } = this.#parts.base;
    if (lifecycle.isStopping || verification !== this.#current) return;
    lifecycle.after(POLL_MS, () => void this.#verify(verification).then(() => this.#poll(verification)));
  }

  async #verify(verification: Verification): Promise<void> {
    const { log, lifecycle, bootstrapped } = this.#parts.base;
    const found = await this.#attempt(verification).catch((error: unknown) => {
      log.warn("failed to verify the installed snapshot", { error });
    });
    if (lifecycle.isStopping || verification !== this.#current) return;
    if (found === undefined) return this.#storeDissent();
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
    await this.#storeDissent();
  }

  /** Keeps a dispute across a restart, because the dissenter may be down then, or too large to scan. */
  async #storeDissent(): Promise<void> {
    const [stored, current] = [this.#storedDissenters, this.disputingIds];
    const added = current.filter((id) => !stored.has(id));
    const ended = [...stored].filter((id) => !current.includes(id));
    // A failure is not retried, so that a failing disk does not fill the server log.
    for (const id of added) stored.add(id);
    for (const id of ended) stored.delete(id);
    try {
      for (const id of added) await this.#files.add(markerKinds.disputed, id);
      for (const id of ended) await this.#files.remove(markerKinds.disputed, id);
    } catch (error) {
      this.#parts.base.log.warn("failed to record which members dispute the installed snapshot", { error });
    }
  }

  /** @returns the confirmation. No peer agrees in it if none is left that could differ. */
  async #attempt(verification: Verification): Promise<Comparison | undefined> {
    const { base, state } = this.#parts;
    if (!this.#isDue(verification)) return undefined;
    const { id, isIndependent } = verification.sender;
    const witnesses = await witnessesOfInstalled(this.#parts, id, verification.request === "repair");
    const { ids, reachable, hasUpstreamSender } = witnesses;
    if (ids.length + reachable.length === 0 && !verification.isContradicted)
      return new Comparison(state.store.currentRevision, []);
    const needsThird = ids.some((other) => other !== id);
    if (!reachable.some((witness) => witness.id !== id || !needsThird) || base.lifecycle.isStopping) return undefined;
    const sender = { id, isIndependent: isIndependent ?? hasUpstreamSender };
    // Probes are cheap; only comparisons back off.
    const found = await this.#compare(verification, witnesses, sender).finally(() => {
      verification.schedule.noteComparison(this.#nowMs);
    });
    if (found === undefined) return undefined;
    const isConfirmed = snapshotVerdict(this.#evidence(verification, witnesses, sender, found)) === "confirmed";
    if (!isConfirmed) this.#noteDissent(verification, found);
    if (found.differs) {
      verification.needsScan = false;
      const fields = mismatchFields(this.#parts, id, found);
      base.log.error("the installed snapshot differs from the data of other members", fields);
    }
    if (!isConfirmed && !found.differs && awaitsPromotion(this.#parts, state.membership.members()))
      await requestVerifications(witnesses, found);
    return isConfirmed && found.revision >= verification.revision ? found : undefined;
  }

  #evidence(
    { isContradicted }: Verification,
    witnesses: Witnesses,
    sender: Sender,
    found: Comparison,
  ): SnapshotEvidence {
    return { ...evidenceOf(this.#parts, witnesses, sender, found), isContradicted };
  }

  #noteDissent(verification: Verification, found: Comparison): void {
    const { dissenters } = verification;
    const { agreeing, differing } = found.against(this.#parts.base.bootstrapped.memberId);
    for (const id of agreeing) if (found.revision >= (dissenters.get(id) ?? 0)) dissenters.delete(id);
    for (const id of differing.flat()) dissenters.set(id, found.revision);
    if (found.differs) verification.isDeferred = false;
  }

  #isDue(verification: Verification): boolean {
    const { base, state } = this.#parts;
    if (verification !== this.#current || base.applied.index < verification.index) return false;
    const { compactRevision, compactionHashes } = state.store;
    const cachedRevision = compactionHashes.at(-1)?.revision;
    const inputs = { compactRevision, cachedRevision, mayScan: this.#mayScan(verification) };
    verification.schedule.observe(state.membership.members(), inputs, verification.isDeferred);
    return verification.schedule.isDue(this.#nowMs);
  }

  async #compare(verification: Verification, witnesses: Witnesses, sender: Sender): Promise<Comparison | undefined> {
    const { base, state, hashes } = this.#parts;
    const { reachable } = witnesses;
    const isCostly = await Promise.all(reachable.map(isCostlyToScan));
    const mayScan = this.#mayScan(verification);
    if (isCostly.includes(true)) {
      const cached = await hashes.compareCached(reachable);
      if (cached !== undefined) {
        const evidence = this.#evidence(verification, witnesses, sender, cached);
        const isDecided = snapshotVerdict(evidence) === "confirmed" || evidence.differing > 0;
        const agreeing = cached.confirming(base.bootstrapped.memberId).filter((id) => id !== sender.id);
        if ((isDecided && cached.revision >= verification.revision) || evidence.differing > agreeing.length)
          return cached;
      }
      if (!mayScan) this.#defer(verification);
      if (!mayScan && reachable.every(({ id }, at) => isCostly[at] || id === sender.id)) return cached;
    }
    const { currentRevision: revision, compactRevision } = state.store;
    const [own, responses] = await Promise.all([
      hashKv({ store: state.store, clock: base.platform.clock }, PRESENT),
      hashes.askEarly({ reachable, sufficient: reachable.length }, { revision, compactRevision }, false),
    ]);
    let found = await hashes.confirm(witnesses, own, false, responses);
    const evidence = this.#evidence(verification, witnesses, sender, found);
    if (mayScan && scanCanConfirm(evidence, found.absent("omitted").length)) {
      verification.schedule.noteScan(this.#nowMs);
      found = await hashes.confirm(witnesses, own, true);
    }
    if (awaitsCompactions(witnesses, found) && !found.differs) this.#defer(verification);
    else if (!isCostly.includes(true)) verification.isDeferred = false;
    return found;
  }

  /** Whether a promotion, a repair or a configured corruption check needs the verdict. */
  #mayScan({ startedMs, schedule, request, needsScan }: Verification): boolean {
    const { base, state } = this.#parts;
    const { corruptCheckTimeMs } = base.config;
    if (!schedule.allowsScan(this.#nowMs)) return false;
    if (request !== undefined || needsScan) return true;
    if (state.membership.member(base.bootstrapped.memberId)?.isLearner !== false)
      return awaitsPromotion(this.#parts, state.membership.members());
    const isCheckDue = corruptCheckTimeMs > 0 && this.#nowMs >= startedMs + corruptCheckTimeMs;
    return isCheckDue || state.alarms.isRaised(AlarmType.Corrupt);
  }

  #defer(verification: Verification): void {
    if (verification.isDeferred || verification.isContradicted || this.disputingIds.length > 0) return;
    verification.isDeferred = true;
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
