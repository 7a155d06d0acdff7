/**
 * Active alarms: which members have run out of space or hold corrupt data. Replicated through Raft and stored in the
 * `alarm` bucket, one row per alarm: the key is the encoded AlarmMember, and the value is empty.
 *
 *     AlarmMember: field 1 memberID (varint u64), field 2 alarm (varint); zero fields are omitted
 *
 * Only the apply loop changes it. Source: etcd server/etcdserver/api/v3alarm/alarms.go.
 */
import { emptyBytes } from "../base/bytes.ts";
import { CorruptionError } from "../base/corruption.ts";
import { ShardedMap } from "../base/sharded-map.ts";
import type { Backend } from "../storage/backend/backend.ts";
import { buckets } from "../storage/backend/bucket.ts";

export const AlarmType = { None: 0, NoSpace: 1, Corrupt: 2 } as const;

export interface AlarmMember {
  /** 0n stands for the whole cluster. */
  readonly memberId: bigint;
  /** Normally an {@link AlarmType}, but a client may send any number. */
  readonly alarm: number;
}

export class AlarmStore {
  readonly #backend: Backend;
  /** Keyed by alarm type, then by member ID. */
  #raised = new ShardedMap<number, ShardedMap<bigint, AlarmMember>>();

  private constructor(backend: Backend) {
    this.#backend = backend;
  }

  /** @throws {CorruptionError} when a row is not an AlarmMember. */
  static open(backend: Backend): AlarmStore {
    const store = new AlarmStore(backend);
    store.reload();
    return store;
  }

  /** Reloads the alarms after a snapshot has replaced the database. @throws {CorruptionError} like {@link open}. */
  reload(): void {
    this.#raised = new ShardedMap();
    this.#backend.range(buckets.alarm, emptyBytes, undefined, 0, (key) => {
      this.#add(decodeAlarmMember(key));
      return true;
    });
  }

  /** Whether any member has raised this alarm. */
  isRaised(alarm: number): boolean {
    return this.#raised.has(alarm);
  }

  /** Whether the given member has raised this alarm. */
  isRaisedBy(memberId: bigint, alarm: number): boolean {
    return this.#raised.get(alarm)?.has(memberId) === true;
  }

  /** Alarms of one type, or all with {@link AlarmType.None}; ascending by type, then member. */
  list(alarm: number = AlarmType.None): AlarmMember[] {
    const found: AlarmMember[] = [];
    for (const members of alarm === AlarmType.None ? this.#raised.values() : [this.#raised.get(alarm)]) {
      for (const member of members?.values() ?? []) found.push(member);
    }
    return found.sort((a, b) => a.alarm - b.alarm || (a.memberId < b.memberId ? -1 : 1));
  }

  /** Idempotent. @returns the new or existing alarm. */
  activate(memberId: bigint, alarm: number): AlarmMember {
    const existing = this.#raised.get(alarm)?.get(memberId);
    if (existing !== undefined) return existing;
    const member = { memberId, alarm };
    this.#add(member);
    this.#backend.put(buckets.alarm, encodeAlarmMember(member), emptyBytes);
    return member;
  }

  /** @returns the cleared alarm, or undefined if it was not raised. */
  deactivate(memberId: bigint, alarm: number): AlarmMember | undefined {
    const members = this.#raised.get(alarm);
    const existing = members?.get(memberId);
    if (members === undefined || existing === undefined) return undefined;
    members.delete(memberId);
    if (members.size === 0) this.#raised.delete(alarm);
    this.#backend.delete(buckets.alarm, encodeAlarmMember(existing));
    return existing;
  }

  #add(member: AlarmMember): void {
    const members = this.#raised.get(member.alarm);
    if (members === undefined)
      this.#raised.set(member.alarm, new ShardedMap<bigint, AlarmMember>().set(member.memberId, member));
    else members.set(member.memberId, member);
  }
}

/** Encodes the key of an alarm's row. */
export function encodeAlarmMember({ memberId, alarm }: AlarmMember): Uint8Array {
  const bytes: number[] = [];
  if (memberId !== 0n) pushVarint(bytes, 0x08, memberId);
  if (alarm !== AlarmType.None) pushVarint(bytes, 0x10, BigInt.asUintN(64, BigInt(alarm)));
  return Uint8Array.from(bytes);
}

function pushVarint(bytes: number[], tag: number, value: bigint): void {
  bytes.push(tag);
  let rest = value;
  while (rest > 0x7fn) {
    bytes.push(Number(rest & 0x7fn) | 0x80);
    rest >>= 7n;
  }
  bytes.push(Number(rest));
}

/** @throws {CorruptionError} when the bytes are not an AlarmMember. */
export function decodeAlarmMember(bytes: Uint8Array): AlarmMember {
  let memberId = 0n;
  let alarm = 0;
  let position = 0;
  const corrupt = (): CorruptionError => new CorruptionError({ path: "alarm" }, "a key is not an AlarmMember");
  while (position < bytes.length) {
    const tag = bytes[position++];
    let value = 0n;
    let shift = 0n;
    for (;;) {
      const byte = bytes.at(position++);
      if (byte === undefined || shift > 63n) throw corrupt();
      value |= BigInt(byte & 0x7f) << shift;
      if (byte < 0x80) break;
      shift += 7n;
    }
    if (tag === 0x08) memberId = BigInt.asUintN(64, value);
    else if (tag === 0x10) alarm = Number(BigInt.asIntN(32, value));
    else throw corrupt();
  }
  return { memberId, alarm };
}
