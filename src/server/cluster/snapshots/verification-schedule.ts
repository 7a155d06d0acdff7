/** Decides when the verification of an installed snapshot may compare hashes again, and when it may scan upstream members again. */
import { isDeepStrictEqual } from "node:util";
import { Backoff } from "../../../base/backoff.ts";
import type { ClusterMember } from "../../../membership/member.ts";

const RETRY_MS = { first: 2_000, max: 300_000 };
const COSTLY_SCAN_MS = { first: 30_000, max: 3_600_000 };

/** What a deferred verification waits for. */
export interface DeferralInputs {
  readonly compactRevision: number;
  /** The revision of the newest hash that a compaction has cached. */
  readonly cachedRevision: number | undefined;
  readonly mayScan: boolean;
}

type Witness = Pick<ClusterMember, "id" | "name" | "isLearner">;

export class VerificationSchedule {
  readonly #retries = new Backoff(RETRY_MS);
  readonly #scans = new Backoff(COSTLY_SCAN_MS);
  #retryAtMs = 0;
  #scanAtMs = 0;
  #observed: { readonly members: readonly Witness[]; readonly inputs: DeferralInputs } | undefined;

  /** A change of the members makes a comparison due. So does a change of the inputs, if the verification is deferred. */
  observe(current: readonly Witness[], inputs: DeferralInputs, isDeferred: boolean): void {
    const members = current.map(({ id, name, isLearner }) => ({ id, name, isLearner }));
    if (!isDeepStrictEqual(members, this.#observed?.members)) this.makeDue();
    if (isDeferred && !isDeepStrictEqual(inputs, this.#observed?.inputs)) this.makeDue();
    this.#observed = { members, inputs };
  }

  /** A comparison stays due until {@link noteComparison}. */
  makeDue(): void {
    this.#retryAtMs = 0;
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#retryAtMs;
  }

  noteComparison(nowMs: number): void {
    this.#retryAtMs = nowMs + this.#retries.nextMs();
  }

  allowsScan(nowMs: number): boolean {
    return nowMs >= this.#scanAtMs;
  }

  noteScan(nowMs: number): void {
    this.#scanAtMs = nowMs + this.#scans.nextMs();
  }
}
