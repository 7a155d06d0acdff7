/**
 * Compares the replica with its member. A request that one of them applied and the other rejected shifts all later revisions,
 * so the newest write shows whether the entries before it had the same effect. A later conditional write can cancel that shift, so
 * the first write after each request that upstream is known to dispute is compared too. The hashes show any other difference in the
 * keys, but only after the entries were uploaded.
 */
import { equalBytes } from "../../base/bytes.ts";
import { probeKey } from "../../wire/diagnostic-header.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { MemberEndpoint, MemberStatus } from "./member-endpoint.ts";
import { type Replica, ReplicaError, type Write } from "./replica.ts";

const disagreements = 'see "Where upstream members disagree" in docs/reference/compatibility.md';

/** Entries that are already in the repository lead to another state than the member's. */
export class HashMismatchError extends ReplicaError {
  /** The hashes were equal up to here. */
  readonly matchedRevision: number;

  constructor(revision: number, matchedRevision: number) {
    super(`the member's HashKV at revision ${revision} differs from that of a replay`);
    this.matchedRevision = matchedRevision;
  }
}

/** `write`: the entries up to the newest write had the same effect. `all`: so had the later ones, which wrote no key. */
export type Confirmation = "all" | "write" | "none";

export class ReplicaCheck {
  readonly #endpoint: Pick<MemberEndpoint, "readKey" | "cachedHash">;
  readonly #replica: Replica;
  /** The revisions of the last hash that was requested, and of the last that was equal. */
  #requestedRevision = 0;
  #matchedRevision = 0;
  #mismatch: HashMismatchError | undefined;

  constructor(endpoint: Pick<MemberEndpoint, "readKey" | "cachedHash">, replica: Replica) {
    this.#endpoint = endpoint;
    this.#replica = replica;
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
    const memberRevision = await this.#compareWrite({ key: replica.newestKey() ?? Buffer.from(probeKey), revision });
    if (memberRevision === undefined) return "none";
    return memberRevision === revision ? "all" : "write";
  }

  /** @returns the member's current revision; undefined if the write is compacted. */
  async #compareWrite({ key, revision }: Write): Promise<number | undefined> {
    const { compactRevision } = this.#replica.store;
    const read = revision < compactRevision ? undefined : await this.#compareKey(key, revision);
    // A missing key shows a deletion only if the key existed before.
    if (read?.exists === false && revision - 1 >= Math.max(compactRevision, 1))
      await this.#compareKey(key, revision - 1);
    return read?.currentRevision;
  }

  /** Compares each compaction's hash once, after the next compaction. @throws {HashMismatchError} */
  async compareHashes(): Promise<void> {
    const { compactionHashes, compactRevision } = this.#replica.store;
    for (const own of compactionHashes.slice()) {
      if (own.revision <= this.#requestedRevision || own.revision >= compactRevision) continue;
      const cached = await this.#endpoint.cachedHash(own.revision);
      this.#requestedRevision = own.revision;
      if (cached?.compactRevision === own.compactRevision) this.noteHashes(own.revision, cached.hash === own.hash);
    }
    if (this.#mismatch !== undefined) throw this.#mismatch;
  }

  /** Records the result of a comparison. The next {@link compareHashes} reports a mismatch. */
  noteHashes(revision: number, areEqual: boolean): void {
    if (areEqual) this.#matchedRevision = Math.max(this.#matchedRevision, revision);
    else this.#mismatch ??= new HashMismatchError(revision, this.#matchedRevision);
  }

  /** Undefined if the member has compacted `revision`. */
  async #compareKey(
    key: Uint8Array,
    revision: number,
  ): Promise<{ readonly exists: boolean; readonly currentRevision: number } | undefined> {
    const read = await this.#endpoint.readKey(key, revision);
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

function isSame(a: KeyValue | undefined, b: KeyValue | undefined): boolean {
  if (a === undefined || b === undefined) return a === b;
  const fields = ["createRevision", "modRevision", "version", "lease"] as const;
  return fields.every((field) => a[field] === b[field]) && equalBytes(a.value, b.value);
}
