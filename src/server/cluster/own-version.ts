/**
 * The etcd version that this member reports to clients and peers, and in its logs and metrics. The cluster version is
 * derived from the versions of all members, so this decides whether a quorate cluster runs as 3.6 or 3.7.
 *
 *     requested with --quorate-etcd-version                                           ─┐
 *     the cluster version                                                              │
 *     unless a downgrade is in progress (`etcdctl downgrade enable`):                  ├─► the newest of them
 *       its own storage when it started (a restored snapshot, `etcdutl migrate`)       │
 *       the versions of upstream voting members                                       ─┘
 *
 * quorate members do not follow each other's versions. Otherwise two members would keep each other at a version
 * forever, and an upgrade would complete with the first upgraded member instead of the last.
 */
import { isOlderMinor, releaseFor, v36, type Version } from "../../membership/version.ts";
import type { Membership } from "../../membership/membership.ts";

export interface OwnVersionParts {
  /** `--quorate-etcd-version`. */
  readonly requested: Version;
  /** The storage version of the database when it was opened. */
  readonly storage: Version | undefined;
  readonly membership: Pick<Membership, "clusterVersion" | "downgrade" | "members">;
  /**
   * The version that an upstream member reported in its last connection; undefined for a quorate member or if unknown.
   */
  readonly upstreamVersion: (memberId: bigint) => Version | undefined;
}

export class OwnVersion {
  readonly #parts: OwnVersionParts;
  #storage: Version | undefined;

  constructor(parts: OwnVersionParts) {
    this.#parts = parts;
    this.#storage = parts.storage;
    this.noteDowngrade();
  }

  /**
   * Call when a downgrade may have begun. From then on the storage version at startup is ignored, even after the
   * downgrade.
   */
  noteDowngrade(): void {
    if (this.#parts.membership.downgrade.enabled) this.#storage = undefined;
  }

  get current(): Version {
    const { requested, membership, upstreamVersion } = this.#parts;
    const candidates = [requested, membership.clusterVersion];
    if (!membership.downgrade.enabled) {
      candidates.push(this.#storage);
      for (const { id, isLearner } of membership.members()) if (!isLearner) candidates.push(upstreamVersion(id));
    }
    return releaseFor(candidates);
  }

  /** True when the member stays newer than the target of the downgrade because of `--quorate-etcd-version`. */
  get blocksDowngrade(): boolean {
    const { requested, membership } = this.#parts;
    const { clusterVersion = requested, downgrade } = membership;
    return downgrade.enabled && isOlderMinor(v36, requested) && isOlderMinor(clusterVersion, requested);
  }
}
