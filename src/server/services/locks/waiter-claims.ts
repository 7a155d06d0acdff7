/**
 * Decides which keys of Lock and Campaign calls this member must delete. Calls with one name and lease share a key, on any member,
 * and each begins with a join in the Raft log. See docs/decisions/0020-failed-lock-calls.md. The states of a key's clean-up:
 *
 *     none ──own join creates the key,──► due ──another member's join while no call waits──► leftToRetries
 *      ▲     or a live call finds it      │ ▲                                                  │ │
 *      │                                  │ └────────── all such joins are withdrawn ──────────┘ │
 *      └──────────────────────────────────┴───────── a call succeeds, or the key is deleted ─────┘
 */
import { CompareTarget, type TxnRequest } from "../../../wire/hot/types.ts";
import type { ApplyResult } from "../../contract/apply-result.ts";
import { requestTimeoutMs } from "../../contract/config.ts";
import type { Member } from "../../contract/member.ts";
import { withdrawnJoins, withdrawnJoinsMax } from "../../contract/waiter-keys.ts";
import type { LocalClient } from "./local-client.ts";

/** A join is presumed lost once another is applied that was submitted this much later. */
const joinLostAfterMs = 60_000;
/** How often a member checks that the keys of ended calls still exist. */
const keyCheckIntervalMs = 10_000;
/** Stands for the joins beyond the limit, and is never withdrawn. */
const furtherJoins = -1n;

/** The deletion of a key after the last call for it has failed. */
export interface CleanUp {
  readonly state: "due" | "leftToRetries";
  readonly createRevision: number;
  /** This member created the key, and has applied every entry since. */
  readonly knowsAllJoins: boolean;
  /** No older waiter exists, and none ever will. */
  readonly isFirst: boolean;
  /** The request IDs of other members' joins that have not been withdrawn. */
  readonly retries: Set<bigint>;
}

/** The place of one lease in one queue. */
export interface Place {
  readonly prefix: Uint8Array;
  readonly key: Uint8Array;
  /** Has the credentials of a call for the key. */
  readonly client: LocalClient;
  /** True for Lock, which reads its key again after waiting and so notices a deletion. False for Campaign, because etcd's does not. */
  readonly isRechecked: boolean;
}

interface ClaimState {
  /** From the last call whose join was permitted. */
  place: Place;
  /** The calls that have begun, those of them that have not ended, and those of them that wait for their turn. */
  begun: number;
  running: number;
  waiting: number;
  /** When the last call ended. */
  endedMs: number;
  cleanUp: { readonly state: "none" } | CleanUp;
  /** The request IDs of the joins for an existing key, since the last successful call. They are withdrawn when no call runs. */
  readonly toWithdraw: Set<bigint>;
}

/** This member's calls for one key. Only {@link WaiterClaims} changes it. */
export type Claim = Readonly<ClaimState>;

/** Whether all calls have failed, and a deletion or a withdrawal is due. */
export function isAbandoned({ cleanUp, running, toWithdraw }: Claim): boolean {
  return running === 0 && (toWithdraw.size > 0 || cleanUp.state === "due");
}

/** No client can have been told that it holds the lock with this key, so it may be deleted even if it is first. */
export function isExclusive({ cleanUp }: Claim): boolean {
  return cleanUp.state === "due" && cleanUp.knowsAllJoins && cleanUp.retries.size === 0;
}

/** @returns undefined if the clean-up has ended, or the key was created again. */
export function cleanUpOf({ cleanUp }: Claim, createRevision: number): CleanUp | undefined {
  return cleanUp.state !== "none" && cleanUp.createRevision === createRevision ? cleanUp : undefined;
}

export class WaiterClaims {
  readonly #member: Member;
  readonly #onAbandoned: (claim: Claim) => void;
  /** By key. A claim has a running call, a clean-up or joins to withdraw. */
  readonly #claims = new Map<string, ClaimState>();
  /** By request ID, oldest first: the joins that were passed to Raft and not applied yet. They may outlast their calls. */
  readonly #joins = new Map<bigint, { readonly place: Place; readonly submittedMs: number }>();

  constructor(member: Member, onAbandoned: (claim: Claim) => void) {
    this.#member = member;
    this.#onAbandoned = onAbandoned;
    member.waiterKeys.onTxnApplied = (requestId, txn, result) => this.#txnApplied(requestId, txn, result);
    member.waiterKeys.onEntriesSkipped = () => this.entriesSkipped();
    member.lifecycle.every(keyCheckIntervalMs, () => this.#forgetDeletedKeys());
  }

  begin(place: Place): Claim {
    const claim = this.#claimOf(place);
    claim.begun++;
    claim.running++;
    return claim;
  }

  joinSubmitted(requestId: bigint, place: Place): void {
    this.#joins.set(requestId, { place, submittedMs: this.#member.platform.clock.monotonic() });
  }

  /** Runs the wait of a live call, which takes the key over from any retry. */
  async wait<Result>(claim: ClaimState, createRevision: number, wait: () => Promise<Result>): Promise<Result> {
    if (claim.cleanUp.state === "none" || claim.cleanUp.createRevision < createRevision)
      claim.cleanUp = dueFor(createRevision, false);
    else this.#update(claim, createRevision, { state: "due" });
    claim.waiting++;
    return wait().finally(() => claim.waiting--);
  }

  /** The call's join must never be withdrawn. */
  succeeded(claim: Claim): void {
    claim.toWithdraw.clear();
  }

  end(claim: ClaimState): void {
    claim.running--;
    claim.endedMs = this.#member.platform.clock.monotonic();
    this.#settle(claim);
  }

  foundFirst(claim: Claim, createRevision: number): void {
    this.#update(claim, createRevision, { isFirst: true });
  }

  endCleanUp(claim: ClaimState, createRevision: number): void {
    if (cleanUpOf(claim, createRevision) === undefined) return;
    claim.cleanUp = { state: "none" };
    this.#settle(claim);
  }

  /** Ends the clean-up if there is no retry whose withdrawal could resume it. */
  leaveToRetries(claim: Claim, { createRevision, retries }: CleanUp): void {
    if (retries.size === 0) this.endCleanUp(claim, createRevision);
    else this.#update(claim, createRevision, { state: "leftToRetries" });
  }

  /** Call when these joins have been withdrawn, or cannot be. */
  forget(claim: Claim, requestIds: readonly bigint[]): void {
    const known = requestIds.filter((id) => claim.toWithdraw.delete(id));
    // Otherwise the key may have a new claim by now.
    if (known.length > 0) this.#settle(claim);
  }

  /** A join creates a key unless it exists. A successful `Proclaim` counts too, because a client can resume its leadership with it. */
  #txnApplied(requestId: bigint, txn: TxnRequest, result: ApplyResult | undefined): void {
    const compare = txn.compare.at(0);
    if (compare?.target !== CompareTarget.Create || this.#claims.size + this.#joins.size === 0) return;
    const withdrawn = result && withdrawnJoins(txn);
    const revision = result?.kind === "txn" && result.response.succeeded ? result.revision : undefined;
    if (withdrawn !== undefined) this.withdrawalApplied(compare.key, withdrawn);
    else if (compare.createRevision === 0) this.joinApplied(requestId, compare.key, result !== undefined, revision);
    else if (revision !== undefined) this.joinApplied(requestId, compare.key, true);
  }

  /** @param createRevision - undefined unless the join created the key. */
  joinApplied(requestId: bigint, key: Uint8Array, isPermitted: boolean, createRevision?: number): void {
    const name = nameOf(key);
    const own = this.#joins.get(requestId);
    if (own === undefined || nameOf(own.place.key) !== name)
      return this.#joinedElsewhere(this.#claims.get(name), requestId);
    this.#joins.delete(requestId);
    for (const [id, { submittedMs }] of this.#joins) {
      if (own.submittedMs - submittedMs < joinLostAfterMs) break;
      this.#joins.delete(id);
    }
    const claim = this.#claimOf(own.place);
    if (isPermitted) claim.place = own.place;
    if (createRevision !== undefined) claim.cleanUp = dueFor(createRevision, true);
    else if (claim.toWithdraw.size < withdrawnJoinsMax && this.#exists(key)) claim.toWithdraw.add(requestId);
    this.#settle(claim);
  }

  withdrawalApplied(key: Uint8Array, requestIds: readonly bigint[]): void {
    const claim = this.#claims.get(nameOf(key));
    if (claim === undefined || claim.cleanUp.state === "none") return;
    const { retries, createRevision } = claim.cleanUp;
    for (const id of requestIds) retries.delete(id);
    if (retries.size === 0) this.#update(claim, createRevision, { state: "due" });
    this.#settle(claim);
  }

  /**
   * Call when a snapshot has been installed. It may contain a retry's join for any key, so the clean-ups of ended calls stop. Only that
   * of a Lock which failed within the request timeout continues, because etcd's would still be running.
   */
  entriesSkipped(): void {
    const { platform, config } = this.#member;
    const recentMs = platform.clock.monotonic() - requestTimeoutMs(config);
    for (const claim of this.#claims.values()) {
      const { cleanUp, place, endedMs, waiting } = claim;
      if (cleanUp.state === "none") continue;
      claim.cleanUp = { ...cleanUp, knowsAllJoins: false };
      if (waiting === 0 && !(place.isRechecked && endedMs > recentMs)) this.endCleanUp(claim, cleanUp.createRevision);
    }
  }

  /** A call that waits here keeps the key: the join may be the late proposal of a call that its client had given up before. */
  #joinedElsewhere(claim: Claim | undefined, requestId: bigint): void {
    if (claim === undefined || claim.cleanUp.state === "none") return;
    claim.cleanUp.retries.add(claim.cleanUp.retries.size < withdrawnJoinsMax ? requestId : furtherJoins);
    if (claim.waiting === 0) this.leaveToRetries(claim, claim.cleanUp);
  }

  /** Nothing else reports that a key was released or has expired. */
  #forgetDeletedKeys(): void {
    for (const claim of this.#claims.values()) {
      const { cleanUp, running, place } = claim;
      if (cleanUp.state !== "none" && running === 0 && !this.#exists(place.key))
        this.endCleanUp(claim, cleanUp.createRevision);
    }
  }

  #update(claim: ClaimState, createRevision: number, changes: Partial<CleanUp>): void {
    const cleanUp = cleanUpOf(claim, createRevision);
    if (cleanUp !== undefined) claim.cleanUp = { ...cleanUp, ...changes };
  }

  #exists(key: Uint8Array): boolean {
    return this.#member.store.valueBytesOf(key) !== undefined;
  }

  #claimOf(place: Place): ClaimState {
    const name = nameOf(place.key);
    const counts = { begun: 0, running: 0, waiting: 0, endedMs: -Infinity };
    const claim = this.#claims.get(name) ?? { place, ...counts, cleanUp: { state: "none" }, toWithdraw: new Set() };
    this.#claims.set(name, claim);
    return claim;
  }

  #settle(claim: Claim): void {
    if (isAbandoned(claim)) this.#onAbandoned(claim);
    else if (claim.running === 0 && claim.cleanUp.state === "none") this.#claims.delete(nameOf(claim.place.key));
  }
}

function dueFor(createRevision: number, knowsAllJoins: boolean): CleanUp {
  return { state: "due", createRevision, knowsAllJoins, isFirst: false, retries: new Set() };
}

function nameOf(key: Uint8Array): string {
  return Buffer.from(key.buffer, key.byteOffset, key.length).toString("latin1");
}
