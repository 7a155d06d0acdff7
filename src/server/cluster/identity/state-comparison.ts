/**
 * Compares the applied state of this member with a peer's, using only endpoints that upstream etcd also serves. Lag
 * cannot cause a difference: after a linearizable read, a member's state includes whatever any member had applied before.
 * On a peer, `/downgrade/enabled` performs that read.
 */
import { PRESENT, ScanOmitted } from "../../../hashes/collector.ts";
import { isDeclined } from "../../../hashes/declined.ts";
import { type ClusterMember, isPublished } from "../../../membership/member.ts";
import type { PeerClient } from "../../../peer/client.ts";
import type { RevisionHash } from "../../../peer/handlers.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import type { MemberState } from "../../apply/state.ts";
import type { MemberContext } from "../../consensus/member-context.ts";
import { requestTimeoutMs } from "../../contract/config.ts";
import { hashKv, type PeerHashes } from "../integrity/peer-hashes.ts";

const countAll = {
  key: Uint8Array.of(0),
  rangeEnd: Uint8Array.of(0),
  limit: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: true,
  keysOnly: false,
  countOnly: true,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
} as const;

export interface StateComparisonParts {
  readonly base: MemberContext;
  readonly state: Pick<MemberState, "store" | "membership">;
  readonly client: PeerClient;
  readonly hashes: PeerHashes;
}

export interface ComparedPeer {
  readonly id: bigint;
  readonly url: string;
  /**
   * One side lists an initial member as never started, as after a restore. Only the databases then show whether the members
   * were restored from the same snapshot, which justifies the scan of a large upstream member.
   */
  readonly mayBeRestored: boolean;
}

/** How the states differ; undefined if they do not. */
export type Difference = string | undefined;

/** All methods reject if the comparison is impossible now, for example without a leader or during a compaction. */
export class StateComparison {
  readonly #parts: StateComparisonParts;

  constructor(parts: StateComparisonParts) {
    this.#parts = parts;
  }

  /** Checks that the peer's history includes this member's publication. Needs a quorum on the peer's side only. */
  async ownPublication(url: string): Promise<Difference> {
    const { base, state, client } = this.#parts;
    const timeoutMs = requestTimeoutMs(base.config);
    const { memberId } = base.bootstrapped;
    const wasPublished = isPublished(state.membership.member(memberId));
    await client.downgradeEnabled(url, timeoutMs);
    const { members } = await client.members(url, timeoutMs);
    if (!wasPublished || isPublished(members.find(({ id }) => id === memberId))) return undefined;
    return "the peer is up to date, but does not list this member as started";
  }

  /** Checks that this member's history includes the publication that the peer reported. Needs a local quorum only. */
  async peerPublication(peer: ClusterMember): Promise<Difference> {
    const { base, state } = this.#parts;
    await base.consensus.confirmRead();
    if (isPublished(state.membership.member(peer.id)) || state.membership.isRemoved(peer.id)) return undefined;
    return "the peer has been a member before, but not in this member's history";
  }

  /** Compares the revisions and HashKV after a linearizable read on both members. */
  async caughtUp(peer: ComparedPeer): Promise<Difference> {
    const { base, state } = this.#parts;
    const { store } = state;
    const before = store.currentRevision;
    const missing = await this.ownPublication(peer.url);
    if (missing !== undefined) return missing;
    const remote = await this.#remoteHash(peer, PRESENT);
    if (remote === undefined) return undefined;
    const revision = remote.currentRevision;
    if (revision < before) return `the peer is up to date at revision ${revision}, but this member has ${before}`;
    await base.consensus.confirmRead();
    if (store.currentRevision < revision)
      return `this member is up to date at revision ${store.currentRevision}, but the peer has ${revision}`;
    if (store.compactRevision > remote.compactRevision) return this.#confirmConcurrently(peer);
    return this.#compareHash(remote, revision);
  }

  /** Compares HashKV at the lower of the two revisions. Needs no quorum. */
  async commonRevision(peer: ComparedPeer): Promise<Difference> {
    const present = await this.#remoteHash(peer, PRESENT);
    if (present === undefined) return undefined;
    const revision = Math.min(present.currentRevision, this.#parts.state.store.currentRevision);
    const remote = revision === present.currentRevision ? present : await this.#remoteHash(peer, revision);
    // For the revision of a compaction, the peer returns a cached hash that follows other rules.
    if (remote?.compactRevision !== present.compactRevision) throw new Error("the peer has compacted");
    return this.#compareHash(remote, revision);
  }

  /**
   * For a peer whose scan spanned a compaction, as every scan may. The current revision includes the one that it hashed. A
   * different hash proves nothing: the peer may have compacted at this revision, and returned that compaction's cached hash.
   */
  async #confirmConcurrently(peer: ComparedPeer): Promise<undefined> {
    const { base, state } = this.#parts;
    const [remote, local] = await Promise.all([
      this.#remoteHash(peer, state.store.currentRevision),
      hashKv({ store: state.store, clock: base.platform.clock }, PRESENT),
    ]);
    if (remote === undefined) return;
    if (local.compactRevision !== remote.compactRevision) throw new Error("the compact revisions differ");
    if (local.hash !== remote.hash)
      throw new Error(
        `HashKV at revision ${local.revision} is ${remote.hash} on the peer and ${local.hash} on this member`,
      );
  }

  async #compareHash(remote: RevisionHash, revision: number): Promise<Difference> {
    const { store } = this.#parts.state;
    const incomparable = (): Error => new Error("the compact revisions differ");
    if (store.compactRevision !== remote.compactRevision) throw incomparable();
    const { clock } = this.#parts.base.platform;
    const local = await hashKv({ store, clock }, revision === store.currentRevision ? PRESENT : revision);
    if (local.compactRevision !== remote.compactRevision) throw incomparable();
    if (local.hash === remote.hash) return undefined;
    // Without live keys, upstream's hash depends on the progress of a compaction.
    if (local.compactRevision > 0 && !(await this.#hasKeysAt(revision))) return undefined;
    return `HashKV at revision ${revision} is ${remote.hash} on the peer and ${local.hash} on this member`;
  }

  async #hasKeysAt(revision: number): Promise<boolean> {
    const slicer = slicerOf(this.#parts.base.platform.clock);
    const counting = this.#parts.state.store.rangeInSteps({ ...countAll, revision });
    return (await slicer.run("hash", counting)).response.count > 0;
  }

  /** Undefined if the peer is a learner, has a database that it could not verify yet, or must not be scanned. */
  async #remoteHash({ id, url, mayBeRestored }: ComparedPeer, revision: number): Promise<RevisionHash | undefined> {
    const { base, state, hashes } = this.#parts;
    const mayScan = mayBeRestored && state.membership.member(base.bootstrapped.memberId)?.isLearner !== true;
    try {
      return await hashes.request(hashes.target({ id, peerUrls: [url] }), { revision, mayScan });
    } catch (error) {
      if (error instanceof ScanOmitted || isDeclined(error, "unverified") || isDeclined(error, "learner"))
        return undefined;
      throw error;
    }
  }
}
