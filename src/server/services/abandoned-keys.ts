/** Deletes the keys of failed Lock and Campaign calls, and repeats that until it succeeds. See docs/decisions/0020-failed-lock-calls.md. */
import { backoffMs } from "../../base/backoff.ts";
import { prefixEnd } from "../../base/bytes.ts";
import { orTimeout } from "../../platform/or-timeout.ts";
import { sleep } from "../../platform/sleep.ts";
import { EtcdError } from "../../wire/errors.ts";
import { CompareResult, type TxnRequest } from "../../wire/hot/types.ts";
import type { Member } from "../contract/member.ts";
import { createRevisionIs, deleteIfCreatedAt, isTransient, withdrawal } from "../contract/waiter-keys.ts";
import { get, pairsOf, rangeOf } from "./local-client.ts";
import type { RunningRecipes } from "./running-recipes.ts";
import { type Claim, cleanUpOf, isAbandoned, isExclusive, type Place, WaiterClaims } from "./waiter-claims.ts";

/** Limits the connections to the leader. */
const concurrentDeletionsMax = 16;
const retryDelayMsMax = 5_000;

export class AbandonedKeys {
  readonly claims: WaiterClaims;
  readonly #member: Member;
  readonly #recipes: RunningRecipes;
  /** The failed attempts for each claim, and the monotonic time of the next. */
  readonly #queue = new Map<Claim, { readonly failures: number; readonly nextMs: number }>();
  #isRunning = false;

  constructor(member: Member, recipes: RunningRecipes) {
    this.#member = member;
    this.#recipes = recipes;
    this.claims = new WaiterClaims(member, (claim) => this.add(claim));
  }

  add(claim: Claim): void {
    this.#queue.set(claim, { failures: 0, nextMs: -Infinity });
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#recipes.add(this.#run().catch((error: Error) => this.#member.lifecycle.fail(error)));
  }

  /**
   * Deletes the key if an older waiter exists, which is safe under any leader: nobody can hold the lock with such a key. Proposes
   * nothing to a leader that may be cut off, because the proposal could reach it after a retry has begun to wait with the key.
   *
   * @returns a revision at which the key is first; undefined if it is gone, or the outcome is unknown.
   */
  async leaveUnlessFirst(claim: Claim, createRevision: number): Promise<number | undefined> {
    const { place, begun } = claim;
    const isObsolete = (): boolean => cleanUpOf(claim, createRevision)?.state !== "due" || claim.begun !== begun;
    if (isObsolete() || !this.#member.waiterKeys.isInContact) return undefined;
    const end = (): void => this.claims.endCleanUp(claim, createRevision);
    const leaving = place.client.cleanUp(deleteUnlessFirst(place, createRevision), isObsolete).then((outcome) => {
      const isFirst = outcome.succeeded && pairsOf(outcome.responses[0])[0]?.createRevision === createRevision;
      if (isFirst) this.claims.foundFirst(claim, createRevision);
      else end();
      return isFirst ? outcome.revision : undefined;
    });
    return this.#outcomeOf(leaving, end);
  }

  /** @param giveUp - called after an error that a repetition would have too. @returns undefined after any error, or a timeout. */
  #outcomeOf<Outcome>(proposing: Promise<Outcome>, giveUp: () => void): Promise<Outcome | undefined> {
    const { platform, config } = this.#member;
    const outcome = proposing.catch((error: unknown) => {
      if (isFinal(error)) giveUp();
      return undefined;
    });
    // A lost proposal fails only after the request timeout. A slow one still takes effect on the claim.
    return orTimeout(platform.clock, outcome, config.electionTimeoutMs, () => undefined);
  }

  async #run(): Promise<void> {
    const { platform, config, lifecycle } = this.#member;
    while (this.#queue.size > 0 && !lifecycle.isStopping) {
      const batch = this.#nextBatch();
      // The ReadIndex applies the joins of the retries that were made while this member was cut off.
      const isCurrent = batch.length > 0 && (await new Promise((done) => this.#member.readIndex(done))) === undefined;
      if (isCurrent) await Promise.all(batch.map((claim) => this.#attempt(claim)));
      else await sleep(platform.clock, config.heartbeatIntervalMs);
    }
    this.#isRunning = false;
  }

  #nextBatch(): Claim[] {
    const nowMs = this.#member.platform.clock.monotonic();
    const batch: Claim[] = [];
    for (const [claim, { nextMs }] of this.#queue)
      if (nextMs <= nowMs && batch.push(claim) === concurrentDeletionsMax) break;
    return batch;
  }

  async #attempt(claim: Claim): Promise<void> {
    const { platform, config } = this.#member;
    if (claim.running === 0) await Promise.all([this.#delete(claim), this.#withdraw(claim)]);
    const { failures } = this.#queue.get(claim)!;
    const delayMs = backoffMs({ first: config.heartbeatIntervalMs, max: retryDelayMsMax }, failures);
    this.#queue.delete(claim);
    if (isAbandoned(claim))
      this.#queue.set(claim, { failures: failures + 1, nextMs: platform.clock.monotonic() + delayMs });
  }

  async #delete(claim: Claim): Promise<void> {
    const { cleanUp } = claim;
    if (cleanUp.state !== "due") return;
    const { createRevision } = cleanUp;
    const { client, key } = claim.place;
    try {
      const outcome = isExclusive(cleanUp) ? await client.deleteUnlessJoined(key, createRevision) : undefined;
      if (outcome === "done") return this.claims.endCleanUp(claim, createRevision);
      if (outcome === "again" || claim.running > 0) return;
      if (!cleanUp.isFirst) await this.leaveUnlessFirst(claim, createRevision);
      const remaining = cleanUpOf(claim, createRevision);
      if (remaining?.isFirst === true && (outcome === "unsupported" || !isExclusive(remaining)))
        this.claims.leaveToRetries(claim, remaining);
    } catch (error) {
      if (isFinal(error)) this.claims.endCleanUp(claim, createRevision);
    }
  }

  /** Returns the key to the member that has left it to these joins. */
  async #withdraw(claim: Claim): Promise<void> {
    const requestIds = [...claim.toWithdraw];
    if (requestIds.length === 0) return;
    const forget = (): void => this.claims.forget(claim, requestIds);
    const withdrawing = claim.place.client.cleanUp(withdrawal(claim.place.key, requestIds), () => false);
    await this.#outcomeOf(withdrawing.then(forget), forget);
  }
}

/** @throws the error, unless it is an {@link EtcdError}. */
function isFinal(error: unknown): boolean {
  if (!(error instanceof EtcdError)) throw error;
  return !isTransient(error);
}

function deleteUnlessFirst({ prefix, key }: Place, createRevision: number): TxnRequest {
  const noneIsOlder = {
    ...createRevisionIs(prefix, createRevision - 1),
    rangeEnd: prefixEnd(prefix),
    result: CompareResult.Greater,
  };
  const leave = deleteIfCreatedAt(key, createRevision);
  return { compare: [noneIsOlder], success: [get(rangeOf(key))], failure: [{ kind: "txn", txn: leave }] };
}
