/** Reports the peers that are isolated, in the server log and the gauge, for as long as they run. */
import { formatId } from "../../../membership/member.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import type { PeerReports } from "./peer-reports.ts";

const PROBE_MS = 2_000;
/** A peer that has neither dialed nor responded for this long is no longer reported. It stays isolated. */
const ABSENT_MS = 8_000;
const REMINDER_MS = 30_000;

const keepAdvice = "stop all members and run `quorate recover --from DATA_DIR` with only its directory";
const advice = {
  member:
    "a cluster was bootstrapped or restored twice under the same IDs. To keep the data of one member, " +
    `${keepAdvice}; to discard it, run \`quorate member replace\``,
  nonMember:
    "the peer has this cluster ID but is not a member. If this cluster has the right data, stop the peer and move its " +
    `data directory away. To keep the peer's data instead, stop this cluster; if the peer has no quorum, ${keepAdvice}`,
};

export interface IsolatedPeersParts {
  readonly base: MemberContext;
  readonly reports: PeerReports;
  readonly urlsOf: (peerId: bigint) => readonly string[];
}

interface Isolation {
  readonly difference: string;
  seenAtMs: number;
}

export class IsolatedPeers {
  readonly #parts: IsolatedPeersParts;
  readonly #log: Logger;
  readonly #isolations = new Map<bigint, Isolation>();

  constructor(parts: IsolatedPeersParts) {
    this.#parts = parts;
    this.#log = parts.base.log.withCaller("server/cluster/identity/isolated-peers.ts");
  }

  start(): void {
    const { lifecycle } = this.#parts.base;
    lifecycle.every(PROBE_MS, () => this.#probe());
    lifecycle.every(REMINDER_MS, () => this.runningIds.forEach((peerId) => this.#report(peerId)));
  }

  get runningIds(): bigint[] {
    return [...this.#isolations.keys()].filter((peerId) => this.isRunning(peerId));
  }

  isRunning(peerId: bigint): boolean {
    const seenAtMs = this.#isolations.get(peerId)?.seenAtMs ?? -Infinity;
    return this.#nowMs - seenAtMs < ABSENT_MS && this.#parts.urlsOf(peerId).length > 0;
  }

  add(peerId: bigint, difference: string): void {
    const wasReported = this.isRunning(peerId);
    this.#isolations.set(peerId, { difference, seenAtMs: this.#nowMs });
    if (!wasReported) this.#report(peerId);
  }

  delete(peerId: bigint): void {
    this.#isolations.delete(peerId);
  }

  /** The peer has shown that it runs. */
  seen(peerId: bigint): void {
    const isolation = this.#isolations.get(peerId);
    if (isolation !== undefined) this.add(peerId, isolation.difference);
  }

  get #nowMs(): number {
    return this.#parts.base.platform.clock.monotonic();
  }

  #isMember(peerId: bigint): boolean {
    return this.#parts.base.bootstrapped.membership.member(peerId) !== undefined;
  }

  /** A peer outside the membership keeps dialing, and a member may have taken over its URL, so only members are probed. */
  #probe(): void {
    for (const peerId of this.#isolations.keys()) {
      if (!this.#isMember(peerId)) continue;
      void this.#parts.reports.fetch(peerId).then((report) => report !== undefined && this.seen(peerId));
    }
  }

  #report(peerId: bigint): void {
    const { base, urlsOf } = this.#parts;
    if (base.lifecycle.isStopping) return;
    this.#log.error("isolated a peer whose history differs from this member's", {
      "local-member-id": formatId(base.bootstrapped.memberId),
      "remote-peer-id": formatId(peerId),
      "remote-peer-urls": urlsOf(peerId),
      difference: this.#isolations.get(peerId)?.difference,
      advice: this.#isMember(peerId) ? advice.member : advice.nonMember,
    });
  }
}
