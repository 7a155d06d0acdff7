/**
 * Distinguishes data directories that use the same member ID, also after their Raft logs are compacted. The records are empty
 * files in `member/`, which upstream etcd ignores:
 *
 *     directory-<member ID>-<directory ID>   this directory's random ID, and the ID with which each peer has started
 *     initial-state-<digest>                 the leases, auth data and alarms to which the first entry of a leader applied
 *
 * Only a directory that has not taken part in a cluster gets an ID and a digest. A peer without an ID is recorded with ID 0.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import { readLeaseRows } from "../../lease/lease-rows.ts";
import { formatId, parseId } from "../../membership/member.ts";
import type { IdentityReport } from "../../peer/history-handler.ts";
import { type BackendReader, buckets } from "../../storage/backend/bucket.ts";
import { scanBucket } from "../../storage/backend/scan-bucket.ts";
import type { MemberContext } from "../consensus/member-context.ts";

const NO_ID = 0n;
const directoryPattern = /^directory-([0-9a-f]{1,16})-([0-9a-f]{1,16})$/;
const initialStatePattern = /^initial-state-([0-9a-f]{16})$/;

export class DirectoryIdentity implements IdentityReport {
  readonly directories = new Map<bigint, bigint>();
  initialState: string | undefined;
  readonly #base: MemberContext;

  /** Call at startup. */
  constructor(base: MemberContext) {
    this.#base = base;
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
    const { platform, bootstrapped, log } = this.#base;
    const { disk, random } = platform;
    const { dirs, memberId, storage, backend } = bootstrapped;
    const id = (BigInt(random.uint32()) << 32n) | BigInt(random.uint32()) | 1n;
    const names = [directoryName(memberId, id)];
    // A member with an empty Raft log gets its state from the leader.
    if (storage.lastIndex() > 0) names.push(`initial-state-${digestOf(backend)}`);
    try {
      const stale = disk.list(dirs.memberDir).filter((name) => isRecord(name) && !names.includes(name));
      for (const name of names) disk.open(join(dirs.memberDir, name), "create", 0o600).close();
      // A crash must not leave the directory without an ID.
      disk.syncDirectorySync(dirs.memberDir);
      for (const name of stale) disk.remove(join(dirs.memberDir, name));
      if (stale.length > 0) disk.syncDirectorySync(dirs.memberDir);
    } catch (error) {
      log.warn("failed to record the identity of the data directory", { error });
    }
    this.#load();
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
    const { platform, bootstrapped } = this.#base;
    const { disk } = platform;
    const { memberDir } = bootstrapped.dirs;
    for (const [memberId, id] of this.directories) {
      if (memberId !== peerId && !bootstrapped.membership.isRemoved(memberId)) continue;
      this.directories.delete(memberId);
      await disk.removeAsync(join(memberDir, directoryName(memberId, id)));
    }
    const id = remote.directories.get(peerId) ?? NO_ID;
    const file = await disk.openAsync(join(memberDir, directoryName(peerId, id)), "create", 0o600);
    await file.closeAsync();
    await disk.syncDirectory(memberDir);
    this.directories.set(peerId, id);
  }

  #load(): void {
    const { platform, bootstrapped } = this.#base;
    this.directories.clear();
    this.initialState = undefined;
    for (const name of platform.disk.list(bootstrapped.dirs.memberDir)) {
      const match = directoryPattern.exec(name);
      if (match !== null) this.directories.set(parseId(match[1]), parseId(match[2]));
      this.initialState ??= initialStatePattern.exec(name)?.[1];
    }
  }
}

function directoryName(memberId: bigint, id: bigint): string {
  return `directory-${formatId(memberId)}-${formatId(id)}`;
}

function isRecord(name: string): boolean {
  return directoryPattern.test(name) || initialStatePattern.test(name);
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
