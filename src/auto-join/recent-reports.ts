/** The latest report of each member of a second cluster. Reports are kept only in memory, and expire unless they are repeated. */
import { formatId } from "../membership/member.ts";
import type { LogFields, Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import type { SecondClusterPeer } from "../server/contract/second-cluster.ts";
import type { ClusterReport } from "./cluster-report.ts";

/** Outlasts a lost report or an election in the other cluster, so that neither lets a waiting member serve. */
const validMs = 12_000;
const peersMax = 64;

export const secondClusterAdvice =
  "decide which cluster has the right data, and stop all members of the other one; to make them join, move their " +
  "data and WAL directories away and start them again";

interface Entry extends SecondClusterPeer {
  readonly atMs: number;
  /** When it last reported a quorum. */
  readonly quorumAtMs: number;
}

export class RecentReports {
  readonly #clock: Platform["clock"];
  readonly #log: Logger;
  readonly #localClusterId: bigint;
  readonly #entries = new Map<string, Entry>();

  constructor({ clock, log }: Pick<Platform, "clock" | "log">, localClusterId: bigint) {
    this.#clock = clock;
    this.#log = log.withCaller("auto-join/recent-reports.ts");
    this.#localClusterId = localClusterId;
  }

  note({ clusterId, member, hasQuorum, servingSinceMs }: ClusterReport): void {
    const key = `${clusterId} ${member}`;
    const previous = this.#entries.get(key);
    if (previous === undefined && this.#entries.size >= peersMax) return;
    const atMs = this.#clock.monotonic();
    const entry: Entry = hasQuorum
      ? { clusterId, member, atMs, quorumAtMs: atMs, state: servingSinceMs === undefined ? "waiting" : "serving" }
      : { clusterId, member, atMs, quorumAtMs: previous?.quorumAtMs ?? -Infinity, state: "no-quorum" };
    this.#entries.set(key, entry);
    if (entry.state === previous?.state) return;
    const fields = { ...this.#fieldsOf(entry), "remote-peer-state": entry.state, advice: secondClusterAdvice };
    this.#log.warn("found a member of a second cluster", fields);
  }

  /** Call periodically. */
  expire(): void {
    for (const [key, entry] of this.#entries) {
      if (this.#isRecent(entry.atMs)) continue;
      this.#entries.delete(key);
      this.#log.info("a member of a second cluster no longer responds", this.#fieldsOf(entry));
    }
  }

  peers(): SecondClusterPeer[] {
    return [...this.#entries.values()].filter(({ atMs }) => this.#isRecent(atMs));
  }

  findQuorum(): SecondClusterPeer | undefined {
    return [...this.#entries.values()].find(({ quorumAtMs }) => this.#isRecent(quorumAtMs));
  }

  #isRecent(atMs: number): boolean {
    return this.#clock.monotonic() - atMs < validMs;
  }

  #fieldsOf({ clusterId, member }: Entry): LogFields {
    return {
      "local-member-cluster-id": formatId(this.#localClusterId),
      "remote-peer": member,
      "remote-peer-cluster-id": formatId(clusterId),
    };
  }
}
