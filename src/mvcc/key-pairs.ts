/**
 * Pairs without values, for keys-only ranges. For a key's newest revision, the index and the lessor supply all other
 * fields, so no row is read. For older revisions, the row is read and its value is stripped.
 */
import { assert, isVerified } from "../base/assert.ts";
import { compareBytes, emptyBytes } from "../base/bytes.ts";
import { attempt, Wait } from "../base/waits.ts";
import type { BackendReader } from "../storage/backend/bucket.ts";
import { sizeOfLength, writeBytes } from "../wire/hot/wire-writer.ts";
import type { PairMemory } from "./index/newest-pairs.ts";
import type { RevisionList } from "./index/revision-list.ts";
import { requireRow, type Core } from "./core.ts";
import type { ReadView } from "./read-view.ts";
import { lengthOfRow, sizeOfKeyPair } from "./stored-pair.ts";

/** The length of {@link pairWithoutValue}. */
export function sizeWithoutValue(view: ReadView, slot: number, main: number, sub: number): number {
  const lease = knownLease(view.core, slot, main, sub);
  if (lease === undefined) return view.pair(slot, main, sub).sizeWithoutValue;
  const { index } = view.core;
  return sizeOfKeyPair(index.keyLength(slot), index.createRevision(slot), main, index.version(slot), lease);
}

/** The size of a key's current value, without reading its row; undefined if the key does not exist. */
export function valueBytesOf(core: Core, key: Uint8Array): number | undefined {
  const { index, currentRevision } = core;
  const slot = index.find(key);
  if (slot < 0 || !index.findAt(slot, currentRevision)) return undefined;
  const { foundMain: main } = index;
  const lease = index.isLeased(slot) ? core.leases.leaseOf(slot) : 0n;
  const nonValueBytes = sizeOfKeyPair(key.length, index.createRevision(slot), main, index.version(slot), lease);
  const field = lengthOfRow(index.rowBytesAt(slot, main)) - nonValueBytes;
  // The field is a tag, the length and the value.
  let bytes = Math.max(field - 2, 0);
  while (bytes > 0 && sizeOfLength(bytes) > field) bytes--;
  return bytes;
}

export function leaseAt(view: ReadView, slot: number, main: number, sub: number): bigint {
  return knownLease(view.core, slot, main, sub) ?? view.pair(slot, main, sub).lease;
}

/** @returns immutable bytes. */
export function pairWithoutValue(core: Core, rows: BackendReader, slot: number, main: number, sub: number): Uint8Array {
  const lease = knownLease(core, slot, main, sub);
  if (lease === undefined) {
    const row = requireRow(rows, main, sub);
    core.meter.chargeBytes(row.length);
    return core.pair.read(row).withoutValue();
  }
  const { index } = core;
  const pair = core.keyPairs.encode(
    index.key(slot),
    index.createRevision(slot),
    main,
    index.version(slot),
    emptyBytes,
    lease,
  );
  if (isVerified("assert"))
    checkPair(
      core,
      pair,
      attempt(() => requireRow(rows, main, sub)),
    );
  return pair;
}

/**
 * Appends the pairs `list[from, to)` as fields to `memory`, each encoded like {@link pairWithoutValue}.
 *
 * @returns the index of the first pair that does not fit.
 */
export function writeWithoutValues(
  core: Core,
  rows: BackendReader,
  tag: number,
  list: Pick<RevisionList, "main" | "sub" | "slot">,
  from: number,
  to: number,
  memory: PairMemory,
): number {
  const { main, sub, slot } = list;
  const { bytes } = memory;
  let at = from;
  for (;;) {
    const [first, start] = [at, memory.end];
    at = core.index.newestPairs.write(tag, list, at, to, memory);
    if (isVerified("assert")) {
      let end = start;
      for (let index = first; index < at; index++) {
        const pair = pairWithoutValue(core, rows, slot[index], main[index], sub[index]);
        end += sizeOfLength(pair.length);
        assert(compareBytes(bytes.subarray(end - pair.length, end), pair) === 0, "the two pair encoders must agree");
      }
      assert(end === memory.end, "pairs are written contiguously");
    }
    if (at === to) return to;
    const pair = pairWithoutValue(core, rows, slot[at], main[at], sub[at]);
    if (memory.end + sizeOfLength(pair.length) > bytes.length) return at;
    memory.end = writeBytes(bytes, memory.end, tag, pair);
    at++;
  }
}

/** Undefined if the row must be read: another revision is the newest, or the row names a lease that does not exist. */
function knownLease(core: Core, slot: number, main: number, sub: number): bigint | undefined {
  const { index, leases } = core;
  if (!index.isNewest(slot, main, sub)) return undefined;
  if (!index.isLeased(slot)) return 0n;
  const lease = leases.leaseOf(slot);
  return lease === 0n ? undefined : lease;
}

/** An assertion must not change what a request waits for. */
function checkPair(core: Core, pair: Uint8Array, row: Uint8Array | Wait): void {
  if (row instanceof Wait) return;
  assert(compareBytes(pair, core.pair.read(row).withoutValue()) === 0, "index and row agree on all but the value");
}
