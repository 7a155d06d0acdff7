/** Lease renewals and TTL queries, which only the leader can serve. They are forwarded to it or served locally. */
import { slicerOf } from "../../platform/slicer.ts";
import type { Failpoint, FailpointSlots } from "../../base/failpoints.ts";
import type { Lessor } from "../../lease/lessor.ts";
import type { PeerClient } from "../../peer/client.ts";
import type { LeaseRemaining } from "../../peer/handlers.ts";
import type { Clock } from "../../platform/clock.ts";
import { EtcdError, type ReasonName } from "../../wire/errors.ts";
import type { Consensus } from "../consensus/consensus.ts";
import type { RequestOwner } from "../contract/member.ts";
import { hedged } from "./hedged.ts";
import type { LeaderRequests } from "./leader-requests.ts";
import { hedgeDelaysMs, RenewalForwarder } from "./renewal-forwarder.ts";

export interface LeaseRequestsParts {
  readonly lessor: Lessor;
  readonly consensus: Consensus;
  readonly leaderRequests: LeaderRequests;
  readonly client: PeerClient;
  readonly clock: Clock;
  readonly timeoutMs: number;
  readonly failpoints: FailpointSlots;
}

export class LeaseRequests {
  readonly #parts: LeaseRequestsParts;
  /** By URL of the current leader. */
  readonly #forwarders = new Map<string, RenewalForwarder>();

  constructor(parts: LeaseRequestsParts) {
    this.#parts = parts;
  }

  /** Renews a lease on the leader. @param renewLocally - called if this member becomes the primary. */
  renew(id: bigint, renewLocally: () => Promise<number>, stream?: RequestOwner): Promise<number> {
    const { lessor, leaderRequests } = this.#parts;
    return leaderRequests.send({
      owner: stream,
      serveLocally: () => (lessor.isPrimary ? renewLocally() : undefined),
      forward: (url) => this.#forwarderTo(url).renew(id, stream),
      isFinal: ({ reason }) => reason === "leaseNotFound",
    });
  }

  #forwarderTo(url: string): RenewalForwarder {
    let forwarder = this.#forwarders.get(url);
    if (forwarder === undefined) this.#forwarders.set(url, (forwarder = new RenewalForwarder(this.#parts, url)));
    return forwarder;
  }

  /** @see LeaderRequests.leaderChanged */
  leaderChanged(): void {
    this.#parts.leaderRequests.leaderChanged();
    this.#forwarders.clear();
  }

  /** The remaining TTL of a lease. @throws {EtcdError} `leaseNotFound`, `noLeader`, `timeout`, `stopped`. */
  timeToLive(id: bigint, withKeys: boolean): Promise<LeaseRemaining> {
    const { lessor, client, clock, leaderRequests, timeoutMs, failpoints } = this.#parts;
    return leaderRequests.send({
      serveLocally: () => {
        if (!lessor.isPrimary) return undefined;
        return this.#localTimeToLive(id, withKeys, failpoints.beforeLookupWhenLeaseTimeToLive, "notLeader");
      },
      forward: (url) => hedged(clock, hedgeDelaysMs.single, () => client.leaseTimeToLive(url, id, withKeys, timeoutMs)),
      isFinal: ({ reason }) => reason === "leaseNotFound",
    });
  }

  /** Serves a query forwarded by a peer. Fails with `notPrimaryLessor` if this member is not the primary. */
  timeToLiveForPeer(id: bigint, withKeys: boolean): Promise<LeaseRemaining> {
    return this.#localTimeToLive(
      id,
      withKeys,
      this.#parts.failpoints.beforeLookupWhenForwardLeaseTimeToLive,
      "notPrimaryLessor",
    );
  }

  /** @param demoted - the error if this member is not the primary. */
  async #localTimeToLive(
    id: bigint,
    withKeys: boolean,
    point: Failpoint | undefined,
    demoted: ReasonName,
  ): Promise<LeaseRemaining> {
    const { lessor, clock, consensus } = this.#parts;
    await consensus.whenApplied();
    // A newer leader may have granted, renewed or revoked the lease.
    if (!consensus.hasLeaderLease()) await consensus.confirmRead();
    await point?.pass();
    const lease = lessor.lookup(id);
    if (lease === undefined) throw new EtcdError("leaseNotFound");
    if (!lessor.isPrimary) throw new EtcdError(demoted);
    return {
      ttlSeconds: lessor.remainingSeconds(id, clock.monotonic()) ?? -1,
      grantedTtlSeconds: lease.ttlSeconds,
      keys: withKeys ? await slicerOf(clock).run("lease keys", lessor.keysOf(id)) : [],
    };
  }
}
