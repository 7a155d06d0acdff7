/**
 * The cluster's membership, version and downgrade state as applied on this member, stored in the backend:
 *
 *     members            <hex id>         member JSON
 *     members_removed    <hex id>         removed
 *     cluster            clusterVersion   3.6.0
 *     cluster            downgrade        {"target-version":"3.5.0","enabled":true}
 *
 * Rows are written in the backend batch of the entry that causes them. Only the apply loop calls the methods that
 * modify state. Source: etcd server/storage/schema/membership.go and server/etcdserver/api/membership/cluster.go.
 */
import { asBuffer, emptyBytes } from "../base/bytes.ts";
import { CorruptionError } from "../base/corruption.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { type Bucket, buckets } from "../storage/backend/bucket.ts";
import type { ConfChange } from "../wire/raft/types.ts";
import { asObject, asString, parseJson, quoteJson } from "./json.ts";
import { type ConfChangeRejection, MemberTable } from "./member-table.ts";
import { formatId, type ClusterMember, memberToJson, parseId, parseMember } from "./member.ts";
import { encodeV2Store } from "./v2store.ts";
import { formatMinor, formatVersion, parseVersion, type Version } from "./version.ts";

export interface DowngradeInfo {
  readonly enabled: boolean;
  /** A version such as `3.5.0`; empty when no downgrade is enabled. */
  readonly targetVersion: string;
}

const clusterVersionKey = text("clusterVersion");
const downgradeKey = text("downgrade");
const noDowngrade: DowngradeInfo = { enabled: false, targetVersion: "" };

export class Membership {
  readonly #backend: Backend;
  #table: MemberTable;
  readonly #maxLearners: number;
  #clusterVersion: Version | undefined;
  /** See {@link pastClusterVersions}. */
  readonly #pastVersions = new Set<string>();
  #downgrade: DowngradeInfo;

  /** Called after the cluster version or the downgrade state changes, while the entry is being applied. */
  onVersionChange: (() => void) | undefined = undefined;

  private constructor(backend: Backend, table: MemberTable, maxLearners: number) {
    this.#backend = backend;
    this.#table = table;
    this.#maxLearners = maxLearners;
    this.#clusterVersion = readClusterVersion(backend);
    this.#downgrade = readDowngrade(backend);
  }

  /** @throws {CorruptionError} when a row is not in etcd's format. */
  static open(backend: Backend, maxLearners: number): Membership {
    return new Membership(backend, readMemberTable(backend), maxLearners);
  }

  /** Reloads everything after a snapshot has replaced the database. @throws {CorruptionError} like {@link open}. */
  reload(): void {
    this.#table = readMemberTable(this.#backend);
    this.#recordClusterVersion(readClusterVersion(this.#backend));
    this.#downgrade = readDowngrade(this.#backend);
    this.onVersionChange?.();
  }

  /** Sorted by ID. */
  members(): ClusterMember[] {
    return this.#table.list();
  }

  member(id: bigint): ClusterMember | undefined {
    return this.#table.get(id);
  }

  voters(): ClusterMember[] {
    return this.#table.voters();
  }

  isRemoved(id: bigint): boolean {
    return this.#table.isRemoved(id);
  }

  /** Undefined until the cluster version has been decided. */
  get clusterVersion(): Version | undefined {
    return this.#clusterVersion;
  }

  /** Earlier cluster versions since this member started, as minor versions such as `3.6`. */
  pastClusterVersions(): string[] {
    return [...this.#pastVersions];
  }

  get downgrade(): DowngradeInfo {
    return this.#downgrade;
  }

  /** `--max-learners`, or 1 in a cluster with etcd 3.5, which has no such flag. */
  get maxLearners(): number {
    return this.#clusterVersion?.minor === 5 ? 1 : this.#maxLearners;
  }

  /** Whether the change may be applied now; see {@link MemberTable.validate}. */
  validate(change: ConfChange): ConfChangeRejection | undefined {
    return this.#table.validate(change, this.maxLearners);
  }

  /** Applies a valid change. @returns the updated member, or undefined if it was removed. */
  apply(change: ConfChange): ClusterMember | undefined {
    const member = this.#table.apply(change);
    if (member !== undefined) {
      this.#writeMember(member);
      return member;
    }
    const key = text(formatId(change.nodeId));
    this.#backend.delete(buckets.members, key);
    this.#backend.put(buckets.membersRemoved, key, text("removed"));
    return undefined;
  }

  /** Stores the attributes that a member published. @returns false, without any change, if the member is unknown. */
  setAttributes(id: bigint, attributes: { readonly name: string; readonly clientUrls: readonly string[] }): boolean {
    if (this.#table.get(id) === undefined) return false;
    this.#writeMember(this.#table.update(id, attributes));
    return true;
  }

  setClusterVersion(version: Version): void {
    this.#recordClusterVersion(version);
    this.#backend.put(buckets.cluster, clusterVersionKey, text(formatVersion(version)));
    this.onVersionChange?.();
  }

  #recordClusterVersion(version: Version | undefined): void {
    if (this.#clusterVersion !== undefined) this.#pastVersions.add(formatMinor(this.#clusterVersion));
    if (version !== undefined) this.#pastVersions.delete(formatMinor(version));
    this.#clusterVersion = version;
  }

  setDowngrade(info: DowngradeInfo): void {
    this.#downgrade = info;
    const json = `{"target-version":${quoteJson(info.targetVersion)},"enabled":${info.enabled}}`;
    this.#backend.put(buckets.cluster, downgradeKey, text(json));
    this.onVersionChange?.();
  }

  /** Repairs a bug of etcd 3.5 (etcd-io/etcd#19557): a promotion that reached the v2 store but not the backend. */
  syncPromotionsFrom(v2Table: MemberTable): ClusterMember[] {
    const repaired: ClusterMember[] = [];
    for (const member of this.#table.list()) {
      const v2Member = v2Table.get(member.id);
      if (!member.isLearner || v2Member === undefined || v2Member.isLearner) continue;
      repaired.push(this.promote(member.id));
    }
    return repaired;
  }

  /** Replaces the members and the removed IDs. @returns whether they differed. */
  replaceMembers(table: MemberTable): boolean {
    const rowsOf = (of: MemberTable): string => [...of.list().map(memberToJson), ...of.removedIds()].join();
    if (rowsOf(table) === rowsOf(this.#table)) return false;
    for (const { id } of this.#table.list()) this.#backend.delete(buckets.members, text(formatId(id)));
    for (const id of this.#table.removedIds()) this.#backend.delete(buckets.membersRemoved, text(formatId(id)));
    this.#table = table;
    for (const member of table.list()) this.#writeMember(member);
    for (const id of table.removedIds()) this.#backend.put(buckets.membersRemoved, text(formatId(id)), text("removed"));
    return true;
  }

  /** Promotes an existing learner directly, without a ConfChange entry. @returns the updated member. */
  promote(id: bigint): ClusterMember {
    const promoted = this.#table.update(id, { isLearner: false });
    this.#writeMember(promoted);
    return promoted;
  }

  /** The v2 store payload of a `.snap` file, for the currently applied state. */
  toV2Store(): Uint8Array {
    return encodeV2Store(this.#table, this.#clusterVersion);
  }

  #writeMember(member: ClusterMember): void {
    this.#backend.put(buckets.members, text(formatId(member.id)), text(memberToJson(member)));
  }
}

/** The v2 store payload of a snapshot whose database is `image`. @throws {CorruptionError} when a row is malformed. */
export function v2StoreOf(image: MembershipRows): Uint8Array {
  return encodeV2Store(readMemberTable(image), readClusterVersion(image));
}

/** The read-only part of a database that the membership is loaded from. */
export type MembershipRows = Pick<Backend, "get" | "range">;

export function readMemberTable(rows: MembershipRows): MemberTable {
  const members: ClusterMember[] = [];
  rows.range(buckets.members, emptyBytes, undefined, 0, (key, value) => {
    members.push(readRow(buckets.members, key, () => parseMember(value)));
    return true;
  });
  const removed: bigint[] = [];
  rows.range(buckets.membersRemoved, emptyBytes, undefined, 0, (key) => {
    removed.push(readRow(buckets.membersRemoved, key, () => parseId(asBuffer(key).toString("latin1"))));
    return true;
  });
  return new MemberTable(members, removed);
}

function readClusterVersion(backend: MembershipRows): Version | undefined {
  const value = backend.get(buckets.cluster, clusterVersionKey);
  if (value === undefined) return undefined;
  const version = parseVersion(asBuffer(value).toString("latin1"));
  if (version === undefined) throw rowError(buckets.cluster, clusterVersionKey);
  return version;
}

function readDowngrade(backend: Backend): DowngradeInfo {
  const value = backend.get(buckets.cluster, downgradeKey);
  if (value === undefined) return noDowngrade;
  return readRow(buckets.cluster, downgradeKey, () => {
    const fields = asObject(parseJson(asBuffer(value).toString("utf8")));
    return { enabled: fields["enabled"] === true, targetVersion: asString(fields["target-version"]) };
  });
}

function readRow<T>(bucket: Bucket, key: Uint8Array, read: () => T): T {
  try {
    return read();
  } catch (cause) {
    throw rowError(bucket, key, cause);
  }
}

function rowError(bucket: Bucket, key: Uint8Array, cause?: unknown): CorruptionError {
  const location = { path: `${bucket.name}/${asBuffer(key).toString("latin1")}` };
  return new CorruptionError(location, "is not in etcd's format", undefined, { cause });
}

function text(value: string): Uint8Array {
  return new Uint8Array(Buffer.from(value, "utf8"));
}
