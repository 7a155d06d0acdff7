/**
 * Distinguishes data directories that use the same member ID, also after their Raft logs are compacted. It keeps the
 * `directory` and `initialState` markers.
 *
 * Only a directory that has not taken part in a cluster gets an ID and a digest. A peer without an ID is recorded with ID 0.
 */
import { createHash } from "node:crypto";
import { runToCompletion, WorkMeter } from "../../../base/steps.ts";
import { readLeaseRows } from "../../../lease/lease-rows.ts";
import type { IdentityReport } from "../../../peer/history-handler.ts";
import { type BackendReader, buckets } from "../../../storage/backend/bucket.ts";
import { scanBucket } from "../../../storage/backend/scan-bucket.ts";
import { markers } from "../../../storage/member/file-kinds.ts";
import { MemberFiles } from "../../../storage/member/member-files.ts";
import type { MemberContext } from "../../consensus/member-context.ts";

const NO_ID = 0n;

export class DirectoryIdentity implements IdentityReport {
  readonly directories = new Map<bigint, bigint>();
  initialState: string | undefined;
  readonly #base: MemberContext;
  readonly #files: MemberFiles;

  /** Call at startup. */
  constructor(base: MemberContext) {
    this.#base = base;
    this.#files = new MemberFiles(base.platform.disk, base.bootstrapped.dirs.memberDir);
    this.#load();
  }

  get hasId(): boolean {
    return this.directories.has(this.#base.bootstrapped.memberId);
  }

  /**
   * Replaces all records, which may remain from a directory whose WAL and database were replaced. Call at startup, and only
   * if the WAL has no entry of a leader: no peer has recorded the previous ID then.
   */
  renew(): void {
    const { random } = this.#base.platform;
    const { memberId, storage, backend } = this.#base.bootstrapped;
    const id = (BigInt(random.uint32()) << 32n) | BigInt(random.uint32()) | 1n;
    // A member with an empty Raft log gets its state from the leader.
    const digest = storage.lastIndex() > 0 ? digestOf(backend) : undefined;
    this.#change(() => {
      this.#files.set(markers.directory, [memberId, id]);
      if (digest === undefined) this.#files.clear(markers.initialState);
      else this.#files.set(markers.initialState, digest);
    });
  }

  /** Removes all records. Call at startup. */
  forget(): void {
    this.#change(() => {
      this.#files.clear(markers.directory);
      this.#files.clear(markers.initialState);
    });
  }

  /** Whether both members know their initial state, and it differs. */
  beganDifferently({ initialState }: IdentityReport): boolean {
    return initialState !== undefined && this.initialState !== undefined && initialState !== this.initialState;
  }

  /** A member that this member and the peer know with different directories, which is impossible within one history. */
  findConflict(peerId: bigint, remote: IdentityReport): bigint | undefined {
    for (const [memberId, local] of this.directories) {
      const other = remote.directories.get(memberId);
      if (other === undefined || other === local) continue;
      // A directory can lose its ID in an incomplete copy, but never gains one.
      const isFirstHand = memberId === peerId || memberId === this.#base.bootstrapped.memberId;
      if (isFirstHand || (local !== NO_ID && other !== NO_ID)) return memberId;
    }
    return undefined;
  }

  hasRecorded(peerId: bigint, remote: IdentityReport): boolean {
    return this.directories.get(peerId) === (remote.directories.get(peerId) ?? NO_ID);
  }

  /** Records the directory of a peer that has started in this history, and forgets removed members. */
  async record(peerId: bigint, remote: IdentityReport): Promise<void> {
    for (const [memberId, id] of this.directories) {
      if (memberId !== peerId && !this.#base.bootstrapped.membership.isRemoved(memberId)) continue;
      this.directories.delete(memberId);
      await this.#files.remove(markers.directory, [memberId, id]);
    }
    const id = remote.directories.get(peerId) ?? NO_ID;
    await this.#files.add(markers.directory, [peerId, id]);
    this.directories.set(peerId, id);
  }

  #change(write: () => void): void {
    try {
      write();
    } catch (error) {
      this.#base.log.warn("failed to record the identity of the data directory", { error });
    }
    this.#load();
  }

  #load(): void {
    this.directories.clear();
    for (const [memberId, id] of this.#files.list(markers.directory)) this.directories.set(memberId, id);
    this.initialState = this.#files.list(markers.initialState).at(0);
  }
}

/** Covers the state that applying depends on, that HashKV omits, and that no `etcdutl snapshot restore` changes. */
function digestOf(backend: BackendReader): string {
  const hash = createHash("sha256");
  const meter = new WorkMeter(Infinity);
  // Whether the remaining TTL is stored depends on the flags of the member that made the snapshot.
  runToCompletion(readLeaseRows(backend, meter, ({ id, ttlSeconds }) => void hash.update(`${id} ${ttlSeconds},`)));
  for (const bucket of [buckets.auth, buckets.authUsers, buckets.authRoles, buckets.alarm]) {
    const add = (key: Uint8Array, value: Uint8Array): void =>
      void hash.update(`${bucket.name} ${key.length} ${value.length},`).update(key).update(value);
    runToCompletion(scanBucket(backend, bucket, meter, add));
  }
  return hash.digest("hex").slice(0, 16);
}
