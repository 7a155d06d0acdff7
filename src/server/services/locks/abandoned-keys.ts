/** Deletes the keys of failed Lock and Campaign calls, and repeats that until it succeeds. See docs/decisions/0020-failed-lock-calls.md. */
import { backoffMs } from "../../../base/backoff.ts";
import type { WaiterOutcome } from "../../../peer/waiter-handler.ts";
import { orTimeout } from "../../../platform/or-timeout.ts";
import { sleep } from "../../../platform/sleep.ts";
import type { Member } from "../../contract/member.ts";
import { deleteUnlessFirst, isFinal, withdrawal } from "../../contract/waiter-keys.ts";
import { pairsOf } from "./local-client.ts";
import type { RunningRecipes } from "./running-recipes.ts";
import { type Claim, cleanUpOf, isAbandoned, isExclusive, WaiterClaims } from "./waiter-claims.ts";

/** The keys that share one ReadIndex, and their connections to the leader. */
const batchMax = 1_024;
const connectionsMax = 16;
const retryDelayMsMax = 5_000;

export class AbandonedKeys {
  readonly claims: WaiterClaims;
  readonly #member: Member;
  readonly #recipes: RunningRecipes;
  /** The failed attempts for each claim, and the monotonic time of the last. */
  readonly #queue = new Map<Claim, { readonly failures: number; readonly failedMs: number }>();
  /** The latest request on each connection to the leader. */
  readonly #requests: Promise<unknown>[] = [];
  #isRunning = false;

  constructor(member: Member, recipes: RunningRecipes) {
    this.#member = member;
    this.#recipes = recipes;
    this.claims = new WaiterClaims(member, (claim) => this.add(claim));
  }

  add(claim: Claim): void {
    this.#queue.set(claim, { failures: 0, failedMs: -Infinity });
    if (!this.#member.waiterKeys.isInContact) {
      const connection = this.#queue.size % connectionsMax;
      this.#start((this.#requests[connection] = this.#requestEarly(claim, this.#requests[connection])));
    }
    if (this.#isRunning) return;
    this.#isRunning = true;
    this.#start(this.#run());
  }

  #start(task: Promise<void>): void {
    this.#recipes.add(task.catch((error: Error) => this.#member.lifecycle.fail(error)));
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
    const leaving = place.client.cleanUp(deleteUnlessFirst(place.key, createRevision), isObsolete).then((outcome) => {
      const isFirst = outcome.succeeded && pairsOf(outcome.responses[0])[0]?.createRevision === createRevision;
      if (isFirst) this.claims.foundFirst(claim, createRevision);
      else end();
      return isFirst ? outcome.revision : undefined;
    });
    return this.#outcomeOf(leaving, end);
  }

  /** @param giveUp - called after an error that a repetition would have too. @returns undefined after any error, or a timeout. */
  #outcomeOf<Result>(proposing: Promise<Result>, giveUp: () => void): Promise<Result | undefined> {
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
      if (batch.length > 0 && (await this.#catchUp()))
        await Promise.all(batch.map((each, at) => this.#attempt(each, at)));
      else await sleep(platform.clock, config.heartbeatIntervalMs);
    }
    this.#isRunning = false;
  }

  #nextBatch(): Claim[] {
    const nowMs = this.#member.platform.clock.monotonic();
    const first = this.#member.config.heartbeatIntervalMs;
    const backoff = { first, max: this.#recipes.isStopping ? first : retryDelayMsMax };
    const batch: Claim[] = [];
    for (const [claim, { failures, failedMs }] of this.#queue)
      if (nowMs >= failedMs + backoffMs(backoff, failures - 1) && batch.push(claim) === batchMax) break;
    return batch;
  }

  /** Applies the joins of the retries that were made while this member was cut off. @returns false after an error. */
  #catchUp(): Promise<boolean> {
    return new Promise((resolve) => this.#member.readIndex((error) => resolve(error === undefined)));
  }

  async #attempt(claim: Claim, position: number): Promise<void> {
    await Promise.all([this.#delete(claim, position % connectionsMax), this.#withdraw(claim)]);
    const failures = this.#queue.get(claim)!.failures + 1;
    this.#queue.delete(claim);
    if (isAbandoned(claim)) this.#queue.set(claim, { failures, failedMs: this.#member.platform.clock.monotonic() });
  }

  async #delete(claim: Claim, connection: number): Promise<void> {
    const outcome = isExclusive(claim)
      ? await (this.#requests[connection] = this.#request(claim, this.#requests[connection]))
      : undefined;
    // The request may have waited long for its connection.
    if (outcome === "done" || outcome === "again" || (outcome !== undefined && !(await this.#catchUp()))) return;
    const { cleanUp, running } = claim;
    if (cleanUp.state !== "due" || running > 0) return;
    if (!cleanUp.isFirst) await this.leaveUnlessFirst(claim, cleanUp.createRevision);
    const remaining = cleanUpOf(claim, cleanUp.createRevision);
    if (remaining?.isFirst === true && (outcome === "unsupported" || !isExclusive(claim)))
      this.claims.leaveToRetries(claim, remaining);
  }

  async #request(claim: Claim, previous: Promise<unknown> | undefined): Promise<WaiterOutcome> {
    await previous;
    const { cleanUp, place, running } = claim;
    if (cleanUp.state !== "due" || running > 0 || !isExclusive(claim)) return "again";
    const deleting = place.client.deleteUnlessJoined(place.key, cleanUp.createRevision);
    const outcome = await deleting.catch((error: unknown) => (isFinal(error) ? "done" : "again"));
    if (outcome === "done") this.claims.endCleanUp(claim, cleanUp.createRevision);
    return outcome;
  }

  /**
   * A busy leader or member misses heartbeats too, and a member that lags may not complete a ReadIndex before it installs a snapshot.
   * The outcome is ignored, because it may result from outdated permissions.
   */
  async #requestEarly(claim: Claim, previous: Promise<unknown> | undefined): Promise<void> {
    await previous;
    const { platform, config, lifecycle } = this.#member;
    const { cleanUp, place, running, endedMs } = claim;
    const isRecent = platform.clock.monotonic() - endedMs < config.electionTimeoutMs;
    if (cleanUp.state !== "due" || running > 0 || !isExclusive(claim) || !isRecent || lifecycle.isStopping) return;
    await place.client.deleteUnlessJoined(place.key, cleanUp.createRevision, { isRecent }).catch(isFinal);
  }

  /** Returns the key to the member that has left it to these joins. */
  async #withdraw(claim: Claim): Promise<void> {
    const requestIds = [...claim.toWithdraw];
    if (requestIds.length === 0 || claim.running > 0) return;
    const forget = (): void => this.claims.forget(claim, requestIds);
    const withdrawing = claim.place.client.cleanUp(withdrawal(claim.place.key, requestIds), () => false);
    await this.#outcomeOf(withdrawing.then(forget), forget);
  }
}
