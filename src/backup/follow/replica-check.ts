/**
 * Compares the replica with its member. A request that one of them applied and the other rejected shifts all later revisions,
 * so the newest write shows whether the entries before it had the same effect. A later conditional write can cancel that shift, so
 * the first write after each request that upstream is known to dispute is compared too. The hashes show any other difference in the
 * keys, but only after the entries were uploaded. An alarm or the other voters then decide which side is wrong.
 */
import { equalBytes } from "../../base/bytes.ts";
import type { KeyValueHash } from "../../mvcc/hash.ts";
import { probeKey } from "../../wire/diagnostic-header.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { MemberEndpoint, MemberStatus } from "./member-endpoint.ts";
import { type Replica, ReplicaError, type Write } from "./replica.ts";
import type { Testimony, Witnesses } from "./witnesses.ts";

const disagreements = 'see "Where upstream members disagree" in docs/reference/compatibility.md';

/** The repository may hold a state that the cluster never had. */
export class HashMismatchError extends ReplicaError {
  /** The hashes were equal up to here. */
  readonly matchedRevision: number;
  /** `replay`: the entries lead to another state than the member's. `bases`: the member's database may be corrupt. */
  readonly doubts: readonly ("replay" | "bases")[];

  constructor(message: string, matchedRevision: number, doubts: HashMismatchError["doubts"]) {
    super(message);
    this.matchedRevision = matchedRevision;
    this.doubts = doubts;
  }

  /** A new replica would be another copy of the same database, and would not know of the difference. */
  get keepsReplica(): boolean {
    return !this.doubts.includes("replay");
  }
}

/** `write`: the entries up to the newest write had the same effect. `all`: so had the later ones, which wrote no key. */
export type Confirmation = "all" | "write" | "none";

export class ReplicaCheck {
  readonly #endpoint: Pick<MemberEndpoint, "readKey" | "cachedHash">;
  readonly #replica: Replica;
  readonly #witnesses: Witnesses;
  /** The rows up to this revision may come from the member's snapshot, and the later ones from its WAL. */
  readonly #copiedRevision: number;
  /** The revisions of the last hash that was requested, and of the last that was equal. */
  #requestedRevision = 0;
  #matchedRevision = 0;
  /** The last compaction whose hash was equal. */
  #compaction: KeyValueHash | undefined;
  #mismatch: HashMismatchError | undefined;
  #alarm: MemberStatus["corruptAlarm"];
  /** A peer has confirmed the replica against the member. */
  #isMemberCorrupt = false;
  #isOutvoted = false;
  /** A majority has another hash than both the member and the replica. */
  #isHashOutvoted = false;

  constructor(endpoint: Pick<MemberEndpoint, "readKey" | "cachedHash">, replica: Replica, witnesses: Witnesses) {
    this.#endpoint = endpoint;
    this.#replica = replica;
    this.#witnesses = witnesses;
    this.#copiedRevision = replica.store.currentRevision;
  }

  /** Why the member's database must not be copied. */
  get suspicion(): string | undefined {
    if (this.#isOutvoted) return "the member's revisions differ from those of a majority";
    if (this.#isHashOutvoted) return "the member's hash differs from that of a majority";
    if (this.#isMemberCorrupt) return "the member's hash differs from that of the replica and of a peer";
    return suspicionOf(this.#alarm);
  }

  noteAlarm({ corruptAlarm }: MemberStatus): void {
    this.#alarm = corruptAlarm;
  }

  /** Whether a majority lacks the replica's newest write at its revision. Only a repair changes that, which replaces the replica. */
  async isOutvoted(): Promise<boolean> {
    if (this.#isOutvoted) return true;
    const write = this.#newestWrite;
    const { answers, quorum } = await this.#witnesses.ask((peer) =>
      this.#compareWrite(write, peer).then(
        () => undefined,
        (error: unknown) => error instanceof ReplicaError || undefined,
      ),
    );
    return (this.#isOutvoted = answers.length >= quorum);
  }

  /** Whether a peer has confirmed all rows that the replica has copied from the member. @throws {HashMismatchError} */
  async isWitnessed(): Promise<boolean> {
    const own = this.#compaction;
    if (own === undefined) return false;
    const { answers, quorum } = await this.#askForHash(own);
    if (answers.includes(own.hash)) return own.revision >= this.#copiedRevision;
    if (answers.length < quorum) return false;
    this.#isHashOutvoted = true;
    const message = `the member's HashKV at revision ${own.revision} differs from that of a majority`;
    throw (this.#mismatch ??= new HashMismatchError(message, 0, ["bases"]));
  }

  /** @param status - the member had applied all entries of the replica by then. @throws {ReplicaError} */
  async compareRevisions(status: MemberStatus): Promise<Confirmation> {
    const replica = this.#replica;
    const { currentRevision: revision } = replica.store;
    if (replica.position.index >= status.commitIndex && revision < status.revision) throw this.#difference();
    for (const write of replica.disputedWrites) {
      if ((await this.#compareWrite(write)) !== undefined) continue;
      throw new ReplicaError(`revision ${write.revision} may differ at the member, and is compacted; ${disagreements}`);
    }
    replica.disputedWrites.length = 0;
    const memberRevision = await this.#compareWrite(this.#newestWrite);
    if (memberRevision === undefined) return "none";
    return memberRevision === revision ? "all" : "write";
  }

  get #newestWrite(): Write {
    return { key: this.#replica.newestKey() ?? Buffer.from(probeKey), revision: this.#replica.store.currentRevision };
  }

  /** @returns the member's current revision; undefined if the write is compacted. */
  async #compareWrite({ key, revision }: Write, member = this.#endpoint): Promise<number | undefined> {
    const { compactRevision } = this.#replica.store;
    const read = revision < compactRevision ? undefined : await this.#compareKey(member, key, revision);
    // A missing key shows a deletion only if the key existed before.
    if (read?.exists === false && revision - 1 >= Math.max(compactRevision, 1))
      await this.#compareKey(member, key, revision - 1);
    return read?.currentRevision;
  }

  /** Compares each compaction's hash once, after the next compaction. @throws {HashMismatchError} */
  async compareHashes(): Promise<void> {
    const { compactionHashes, compactRevision } = this.#replica.store;
    for (const own of compactionHashes.slice()) {
      if (own.revision <= this.#requestedRevision || own.revision >= compactRevision) continue;
      const cached = await this.#endpoint.cachedHash(own.revision);
      this.#requestedRevision = own.revision;
      if (cached?.compactRevision !== own.compactRevision) continue;
      if (cached.hash === own.hash) [this.#compaction, this.#isMemberCorrupt] = [own, false];
      const isUndoubted = cached.hash === own.hash && !this.#isHashOutvoted;
      const answers = isUndoubted ? [] : (await this.#askForHash(own)).answers;
      this.#isHashOutvoted &&= !answers.includes(own.hash);
      this.#isMemberCorrupt ||= cached.hash !== own.hash && answers.includes(own.hash);
      this.noteHashes(own.revision, cached.hash === own.hash, answers.includes(cached.hash));
    }
    const mismatch = this.#mismatch;
    if (mismatch === undefined) return;
    if (mismatch.keepsReplica) this.#mismatch = undefined;
    throw mismatch;
  }

  /**
   * Records the result of a comparison. The next {@link compareHashes} reports a mismatch, unless the member is known to be the cause.
   *
   * @param isMemberConfirmed - a peer has the member's hash.
   */
  noteHashes(revision: number, areEqual: boolean, isMemberConfirmed = false): void {
    if (areEqual) this.#matchedRevision = Math.max(this.#matchedRevision, revision);
    if (areEqual || this.#isMemberCorrupt || this.#alarm === "member") return;
    const message = `the member's HashKV at revision ${revision} differs from that of a replay`;
    const doubts = isMemberConfirmed ? (["replay"] as const) : (["replay", "bases"] as const);
    this.#mismatch ??= new HashMismatchError(message, this.#matchedRevision, doubts);
  }

  /** @param own - of a compaction before the latest. */
  #askForHash(own: KeyValueHash): Promise<Testimony<number>> {
    return this.#witnesses.ask(async (peer) => {
      const cached = await peer.cachedHash(own.revision);
      return cached?.compactRevision === own.compactRevision ? cached.hash : undefined;
    });
  }

  /** Undefined if the member has compacted `revision`. */
  async #compareKey(
    member: Pick<MemberEndpoint, "readKey">,
    key: Uint8Array,
    revision: number,
  ): Promise<{ readonly exists: boolean; readonly currentRevision: number } | undefined> {
    const read = await member.readKey(key, revision);
    if (read === "compacted") return undefined;
    if (read === "futureRevision" || !isSame(read.pair, this.#replica.readKey(key, revision))) throw this.#difference();
    return { exists: read.pair !== undefined, currentRevision: read.currentRevision };
  }

  #difference(): ReplicaError {
    const { position, store } = this.#replica;
    return new ReplicaError(
      `the member's state differs from a replay up to entry ${position.index}, which gives revision ${store.currentRevision}; ` +
        disagreements,
    );
  }
}

export function suspicionOf(alarm: MemberStatus["corruptAlarm"]): string | undefined {
  return alarm && `a CORRUPT alarm names the ${alarm}`;
}

function isSame(a: KeyValue | undefined, b: KeyValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  const fields = ["createRevision", "modRevision", "version", "lease"] as const;
  return fields.every((field) => a[field] === b[field]) && equalBytes(a.value, b.value);
}
