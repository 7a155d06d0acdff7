/**
 * A map for millions of entries. A `Map` rehashes all its entries at once when it grows or shrinks, which blocks the event
 * loop for a time proportional to its size. It also throws at 2^24 entries, or at half as many if entries are deleted too. Here the
 * first entries share one `Map`, and the rest are spread over shards.
 *
 * Iteration is unordered. It tolerates changes, but may miss entries added meanwhile.
 */
const unshardedMax = 8192;
const shardBits = 9;
/** Keys usually share a prefix. */
const hashedSuffixLength = 64;

export class ShardedMap<Key extends bigint | number | string, Value extends object | number> {
  readonly #first = new Map<Key, Value>();
  #shards: Map<number, Map<Key, Value>> | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(key: Key): Value | undefined {
    return this.#first.get(key) ?? this.#shards?.get(shardOf(key))?.get(key);
  }

  has(key: Key): boolean {
    return this.get(key) !== undefined;
  }

  set(key: Key, value: Value): this {
    const map = this.#mapFor(key);
    this.#size -= map.size;
    this.#size += map.set(key, value).size;
    return this;
  }

  delete(key: Key): boolean {
    if (!this.#first.delete(key) && this.#shards?.get(shardOf(key))?.delete(key) !== true) return false;
    if (--this.#size === this.#first.size) this.#shards = undefined;
    return true;
  }

  *values(): Generator<Value, void, undefined> {
    yield* this.#first.values();
    for (const shard of this.#shards?.values() ?? []) yield* shard.values();
  }

  #mapFor(key: Key): Map<Key, Value> {
    if ((this.#shards === undefined && this.#first.size < unshardedMax) || this.#first.has(key)) return this.#first;
    this.#shards ??= new Map();
    const number = shardOf(key);
    let shard = this.#shards.get(number);
    if (shard === undefined) this.#shards.set(number, (shard = new Map()));
    return shard;
  }
}

/** Pseudo-random even for consecutive keys: shards that filled evenly would all rehash in the same iteration. */
function shardOf(key: bigint | number | string): number {
  let hash = 0;
  if (typeof key === "number") {
    hash = key | 0;
  } else if (typeof key === "bigint") {
    hash = Number(BigInt.asIntN(32, key ^ (key >> 32n)));
  } else {
    for (let at = Math.max(0, key.length - hashedSuffixLength); at < key.length; at++) {
      hash = Math.imul(hash ^ key.charCodeAt(at), 0x0100_0193);
    }
  }
  // The finalizer of MurmurHash3.
  hash = Math.imul(hash ^ (hash >>> 16), 0x85eb_ca6b);
  return Math.imul(hash ^ (hash >>> 13), 0xc2b2_ae35) >>> (32 - shardBits);
}
