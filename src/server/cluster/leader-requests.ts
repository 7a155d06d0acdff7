/**
 * Requests that only the leader can serve and that bypass the Raft log: lease renewals, lease TTL queries and learner
 * promotion. A follower forwards them to the leader's peer URLs and retries during a leader change. Source: etcd
 * server/etcdserver/v3_server.go (`LeaseRenew`, `waitLeader`), server/etcdserver/server.go (`PromoteMember`).
 */
import type { ClusterMember } from "../../membership/member.ts";
import type { Membership } from "../../membership/membership.ts";
import type { Clock } from "../../platform/clock.ts";
import { EtcdError } from "../../wire/errors.ts";
import { NONE } from "../../wire/raft/types.ts";
import type { RequestOwner } from "../contract/member.ts";

/** Pause between two rounds over the leader's URLs, and between two checks for a leader. */
const RETRY_MS = 50;

export interface LeaderRequestsParts {
  readonly membership: Membership;
  readonly clock: Clock;
  /** Total timeout of one request, including retries. */
  readonly timeoutMs: number;
  readonly leaderId: () => bigint;
  readonly isStopping: () => boolean;
}

export interface LeaderRequest<T> {
  /** No attempt starts after it is cancelled. */
  readonly owner?: RequestOwner | undefined;
  /** Sends the request to one of the leader's peer URLs. */
  readonly forward: (url: string) => Promise<T>;
  /** Whether an error is the leader's final response; any other error is retried. */
  readonly isFinal: (error: EtcdError) => boolean;
  /** Serves the request locally if this member has become the leader; otherwise returns undefined. `notLeader` is retried. */
  readonly serveLocally: () => Promise<T> | undefined;
}

export class LeaderRequests {
  readonly #parts: LeaderRequestsParts;
  /** The function that rejects each attempt in flight. */
  readonly #inFlight = new Set<(error: Error) => void>();
  #nextRetry: Promise<void> | undefined;

  constructor(parts: LeaderRequestsParts) {
    this.#parts = parts;
  }

  /** @throws {EtcdError} the leader's error, or `noLeader`, `timeout`, `stopped`, `contextCanceled`. */
  async send<T>({ owner, forward, isFinal, serveLocally }: LeaderRequest<T>): Promise<T> {
    const { clock, timeoutMs } = this.#parts;
    const deadlineMs = clock.monotonic() + timeoutMs;
    for (;;) {
      if (owner?.cancelled) throw new EtcdError("contextCanceled");
      try {
        const local = serveLocally();
        if (local !== undefined) return await local;
      } catch (error) {
        if (!(error instanceof EtcdError) || error.reason !== "notLeader") throw error;
      }
      const leader = await this.#awaitLeader(deadlineMs);
      for (const url of leader.peerUrls) {
        if (this.#parts.leaderId() !== leader.id || owner?.cancelled) break;
        try {
          return await this.#untilLeaderChanges(forward(url));
        } catch (error) {
          if (error instanceof EtcdError && isFinal(error)) throw error;
        }
      }
      if (this.#parts.isStopping()) throw new EtcdError("stopped");
      if (clock.monotonic() >= deadlineMs) throw new EtcdError("timeout");
      await this.#pause();
    }
  }

  /** Retries the forwarded requests, because the former leader may never respond. */
  leaderChanged(): void {
    const error = new EtcdError("leaderChanged");
    for (const reject of this.#inFlight) reject(error);
  }

  #untilLeaderChanges<T>(attempt: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#inFlight.add(reject);
      void attempt.then(resolve, reject).then(() => this.#inFlight.delete(reject));
    });
  }

  async #awaitLeader(deadlineMs: number): Promise<ClusterMember> {
    const { membership, clock, leaderId, isStopping } = this.#parts;
    for (;;) {
      const id = leaderId();
      const leader = id === NONE ? undefined : membership.member(id);
      if (leader !== undefined) return leader;
      if (clock.monotonic() >= deadlineMs) throw new EtcdError("noLeader");
      await this.#pause();
      if (isStopping()) throw new EtcdError("stopped");
    }
  }

  /** All waiting requests share one timer, so their retries form one batch. */
  #pause(): Promise<void> {
    return (this.#nextRetry ??= new Promise((resolve) => {
      this.#parts.clock.setTimer(() => {
        this.#nextRetry = undefined;
        resolve();
      }, RETRY_MS);
    }));
  }
}
