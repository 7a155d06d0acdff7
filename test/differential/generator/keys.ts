/** Requests of the KV, Watch and Lease services. The domains are small, so that requests share keys and leases. */
import { maxRequestBytes } from "../deployment.ts";
import type { Message, Value } from "../message.ts";
import type { Dice, Request } from "./dice.ts";

const commonKeys = ["a", "b", "c", "d", "e", "f"];
const rareKeys = ["a\0", "a/1", "a/2", "ab", "b/1", "c\xff", "g", "h", "i", "j", "z", "\0", "\0\0", "\xff", "\xff\xff"];
const comparedValues = ["", "1", "2", "\xff"];

const int64Max = "9223372036854775807";
const int64Min = "-9223372036854775808";
const extremes = [-1, -2, -1000, 2 ** 31, 2 ** 32 + 1, "9007199254740993", int64Max, int64Min];

export function key(dice: Dice): string {
  return dice.chance(0.004) ? "" : dice.pick(dice.chance(0.7) ? commonKeys : rareKeys);
}

/** A single key, or a range that may be open, empty or inverted. */
export function keyRange(dice: Dice, rangeProbability = 0.6): Message {
  const [start, end] = [key(dice), key(dice)];
  if (!dice.chance(rangeProbability)) return { key: start, range_end: dice.maybe(0.1, () => "") };
  const [low, high] = [start, end].sort();
  return dice.weighted<Message>([
    [8, () => ({ key: low, range_end: high })],
    [2, () => ({ key: start, range_end: "\0" })],
    [2, () => ({ key: "\0", range_end: "\0" })],
    [1, () => ({ key: start, range_end: `${start}\0` })],
    [1, () => ({ key: start, range_end: start })],
    [2, () => ({ key: high, range_end: low })],
  ]);
}

export function revision(dice: Dice): Value {
  return dice.weighted<Value>([
    [6, () => `compacted${dice.pick(["-1", "", "", "+1", "+2"])}`],
    [6, () => `revision${dice.pick(["-8", "-3", "-2", "-1", "", "", "+1", "+2"])}`],
    [1, () => dice.below(3)],
    [1, () => dice.pick(extremes)],
  ]);
}

export function leaseId(dice: Dice): Value {
  return dice.chance(0.85) ? 1 + dice.below(3) : dice.pick([4, -1, "9007199254740993", int64Max, int64Min]);
}

function value(dice: Dice): Value {
  if (dice.chance(0.01)) return { $length: dice.pick([5000, 20_000, 70_000, maxRequestBytes]) };
  return dice.pick(["", "1", "2", "3", "10", "\0", "\xff\xfe"]);
}

/** Makes the values that no comparison uses distinct, and large enough to spread the few keys over many pages. */
export function enlarged(dice: Dice, original: unknown): unknown {
  if (typeof original !== "string" || comparedValues.includes(original)) return original;
  return { $length: dice.below(dice.pick([2000, 6000, 12_000])), $fill: `${dice.below(1e6)} ` };
}

function put(dice: Dice): Message {
  const [ignoreValue, ignoreLease] = [dice.flag(0.08), dice.flag(0.08)];
  return {
    key: key(dice),
    value: dice.maybe(ignoreValue ? 0.05 : 0.95, () => value(dice)),
    lease: dice.maybe(ignoreLease ? 0.05 : 0.2, () => leaseId(dice)),
    prev_kv: dice.flag(0.3),
    ignore_value: ignoreValue,
    ignore_lease: ignoreLease,
  };
}

function range(dice: Dice): Message {
  const filter = (): Value | undefined => dice.maybe(0.06, () => revision(dice));
  return {
    ...keyRange(dice, 0.75),
    limit: dice.maybe(0.3, () => (dice.chance(0.85) ? dice.below(5) : dice.pick(extremes))),
    revision: dice.maybe(0.3, () => revision(dice)),
    sort_order: dice.maybe(0.3, () => dice.enumValue(3)),
    sort_target: dice.maybe(0.3, () => dice.enumValue(5)),
    serializable: dice.flag(0.3),
    keys_only: dice.flag(0.15),
    count_only: dice.flag(0.1),
    min_mod_revision: filter(),
    max_mod_revision: filter(),
    min_create_revision: filter(),
    max_create_revision: filter(),
  };
}

function deleteRange(dice: Dice): Message {
  return { ...keyRange(dice, 0.35), prev_kv: dice.flag(0.4) };
}

function compare(dice: Dice): Message {
  const target = dice.enumValue(5);
  const operands: (() => Message)[] = [
    () => ({ version: dice.chance(0.9) ? dice.below(4) : dice.pick(extremes) }),
    () => ({ create_revision: dice.chance(0.4) ? 0 : revision(dice) }),
    () => ({ mod_revision: dice.chance(0.3) ? 0 : revision(dice) }),
    () => ({ value: dice.pick(comparedValues) }),
    () => ({ lease: dice.chance(0.4) ? 0 : leaseId(dice) }),
  ];
  const operand = dice.weighted<Message>([
    [20, operands[target] ?? operands[0]],
    [1, dice.pick(operands)],
    [1, () => ({})],
    // The last member of a oneof wins.
    [1, () => ({ ...dice.pick(operands)(), ...dice.pick(operands)() })],
  ]);
  return { result: dice.enumValue(4), target, ...keyRange(dice, 0.25), ...operand };
}

function txn(dice: Dice, depth: number, isReadOnly: boolean): Message {
  const writes = isReadOnly ? 0 : 1;
  const op = (): Message =>
    dice.weighted<Message>([
      [30, () => ({ request_range: range(dice) })],
      [40 * writes, () => ({ request_put: put(dice) })],
      [15 * writes, () => ({ request_delete_range: deleteRange(dice) })],
      [depth < 3 ? 3 + 12 * writes : 0, () => ({ request_txn: txn(dice, depth + 1, isReadOnly) })],
      [0.3, () => ({})],
    ]);
  return {
    compare: dice.list(0, 2, () => compare(dice)),
    success: dice.list(0, dice.pick([3, 3, 3, 6]), op),
    failure: dice.list(0, 2, op),
  };
}

/**
 * A transaction near the limit of 128 operations, which nested transactions share. quorate decodes and applies the
 * larger ones in several steps. Its keys lie between the common keys, so later ranges are long too.
 */
function wideTxn(dice: Dice): Message {
  const prefix = `${dice.pick(commonKeys)}/w`;
  const lease = dice.maybe(0.4, () => leaseId(dice));
  let puts = 0;
  const read = (): Message => ({ request_range: { key: key(dice) || "a", range_end: dice.maybe(0.1, () => "e") } });
  const write = (): Message => ({
    request_put: { key: `${prefix}${puts++}`, value: "1", lease, prev_kv: dice.flag(0.2) },
  });
  const op = dice.pick([read, write, () => dice.pick([read, write])()]);
  const holds = (): Message => ({ result: 3, key: dice.pick(commonKeys), version: -1 });
  const flat = (min: number, max: number): Message => ({
    compare: dice.list(0, max, holds),
    success: dice.list(min, max, op),
  });
  return dice.chance(0.6) ? flat(120, 129) : { success: dice.list(4, 10, () => ({ request_txn: flat(90, 119) })) };
}

/** Values that exceed a small quota, and that quorate sends from the database instead of copying them. */
export function largeWrite(dice: Dice): Request {
  const request = { key: key(dice), value: { $length: dice.pick([30_000, 100_000]) }, prev_kv: dice.flag(0.3) };
  return dice.pick<Request>([
    { call: "KV/Put", request },
    { call: "KV/Txn", request: { success: [{ request_put: request }, { request_range: range(dice) }] } },
    { call: "Lease/LeaseGrant", request: { TTL: 3600, ID: leaseId(dice) } },
  ]);
}

export function keyRequest(dice: Dice, hasRangeStream: boolean): Request {
  return dice.weighted<Request>([
    [25, () => ({ call: "KV/Put", request: put(dice) })],
    [15, () => ({ call: "KV/Range", request: range(dice) })],
    [hasRangeStream ? 3 : 0, () => ({ call: "KV/RangeStream", request: rangeStream(dice) })],
    [6, () => ({ call: "KV/DeleteRange", request: deleteRange(dice) })],
    [40, () => ({ call: "KV/Txn", request: txn(dice, 0, false) })],
    [6, () => ({ call: "KV/Txn", request: txn(dice, 0, true) })],
    [0.4, () => ({ call: "KV/Txn", request: wideTxn(dice) })],
  ]);
}

/** Omits a sort target without an order, for which docs/reference/compatibility.md lists a difference. */
function rangeStream(dice: Dice): Message {
  const request = range(dice);
  return request["sort_order"] ? request : { ...request, sort_target: undefined };
}

/** @param mustBePhysical - the response must wait for the deletion, because HashKV depends on its progress. */
export function compaction(dice: Dice, mustBePhysical: boolean): Request {
  return { call: "KV/Compact", request: { revision: revision(dice), physical: dice.flag(mustBePhysical ? 1 : 0.3) } };
}

export function leaseRequest(dice: Dice): Request {
  const id = (): Value => (dice.chance(0.05) ? 0 : leaseId(dice));
  const ttl = (): Value =>
    dice.chance(0.75) ? dice.pick([3600, 7200]) : dice.pick([0, 1, 2, -1, 9e9, 9e9 + 1, int64Max, int64Min]);
  return dice.weighted<Request>([
    [8, () => ({ call: "Lease/LeaseGrant", request: { TTL: ttl(), ID: id() } })],
    [3, () => ({ call: "Lease/LeaseRevoke", request: { ID: id() } })],
    [3, () => ({ call: "Lease/LeaseTimeToLive", request: { ID: id(), keys: dice.flag(0.7) } })],
    [2, () => ({ call: "Lease/LeaseKeepAlive", request: { ID: id() } })],
    [1, () => ({ call: "Lease/LeaseLeases", request: {} })],
  ]);
}

export function watchCreation(dice: Dice): Message {
  return {
    ...keyRange(dice, 0.75),
    start_revision: dice.maybe(0.6, () => revision(dice)),
    progress_notify: dice.flag(0.1),
    filters: dice.maybe(0.25, () => dice.list(1, 2, () => dice.enumValue(2, 0.1))),
    prev_kv: dice.flag(0.5),
    watch_id: dice.maybe(0.3, () => dice.pick([1, 2, 7, -2, int64Max])),
    fragment: dice.flag(0.2),
  };
}
