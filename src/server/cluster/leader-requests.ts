/**
 * Requests that only the leader can serve and that bypass the Raft log: lease renewals, lease TTL queries and learner
 * promotion. A follower forwards them to the leader's peer URLs and retries during a leader change. Source: etcd
 * server/etcdserver/v3_server.go (`LeaseRenew`, `waitLeader`), server/etcdserver/server.go (`PromoteMember`).
 */
import type { Membership } from "../../membership/membership.ts";
import type { Clock } from "../../platform/clock.ts";
import { EtcdError } from "../../wire/errors.ts";
import { NONE } from "../../wire/raft/types.ts";

/** Pause between two rounds over the leader's URLs. */
const RETRY_MS = 50;

export interface LeaderRequestsParts {
  readonly membership: Membership;
  readonly clock: Clock;
  readonly electionTimeoutMs: number;
  /** Total timeout of one request, including retries. */
  readonly timeoutMs: number;
  readonly leaderId: () => bigint;
  readonly isStopping: () => boolean;
}

export interface LeaderRequest<T> {
  /** Sends the request to one of the leader's peer URLs. */
  readonly forward: (url: string) => Promise<T>;
  /** Whether an error is the leader's final response; any other error is retried. */
  readonly isFinal: (error: EtcdError) => boolean;
  /** Serves the request locally if this member has become the leader; otherwise returns undefined. `notLeader` is retried. */
  readonly serveLocally: () => Promise<T> | undefined;
}

export class LeaderRequests {
  readonly #parts: LeaderRequestsParts;

  constructor(parts: LeaderRequestsParts) {
    this.#parts = parts;
  }

  /** @throws {EtcdError} the leader's error, or `noLeader`, `timeout`, `stopped`. */
  async send<T>({ forward, isFinal, serveLocally }: LeaderRequest<T>): Promise<T> {
    const { clock, timeoutMs } = this.#parts;
    const deadlineMs = clock.monotonic() + timeoutMs;
    for (;;) {
      try {
        const local = serveLocally();
        if (local !== undefined) return await local;
      } catch (error) {
        if (!(error instanceof EtcdError) || error.reason !== "notLeader") throw error;
      }
      for (const url of await this.#leaderUrls(deadlineMs)) {
        try {
          return await forward(url);
        } catch (error) {
          if (error instanceof EtcdError && isFinal(error)) throw error;
        }
      }
      if (this.#parts.isStopping()) throw new EtcdError("stopped");
      if (clock.monotonic() >= deadlineMs) throw new EtcdError("timeout");
      await this.#pause(RETRY_MS);
    }
  }

  /** Waits until there is a leader and returns its peer URLs. */
  async #leaderUrls(deadlineMs: number): Promise<readonly string[]> {
    const { membership, clock, electionTimeoutMs, leaderId, isStopping } = this.#parts;
    for (;;) {
      const id = leaderId();
      const leader = id === NONE ? undefined : membership.member(id);
      if (leader !== undefined) return leader.peerUrls;
      if (clock.monotonic() >= deadlineMs) throw new EtcdError("noLeader");
      await this.#pause(Math.min(electionTimeoutMs, Math.max(1, deadlineMs - clock.monotonic())));
      if (isStopping()) throw new EtcdError("stopped");
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => void this.#parts.clock.setTimer(resolve, ms));
  }
}
