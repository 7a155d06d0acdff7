/**
 * Member and cluster IDs, derived at bootstrap, and request IDs, generated at run time.
 *
 * Member: the first 8 bytes of SHA-1 over the concatenated sorted peer URLs and the cluster token. Cluster: the first 8
 * bytes of SHA-1 over the sorted member ids, 8 bytes big endian each. Request and lease:
 *
 *     | 16 bits: low end of the member ID | 48 bits: a counter |
 *
 * etcd starts the counter at 256 times the milliseconds since 1970. Members can share their low 16 bits, and a clock can
 * be set back, so such IDs can repeat. Request IDs therefore start at a random value.
 *
 * Sources: etcd server/etcdserver/api/membership/member.go and cluster.go, pkg/idutil/id.go.
 */
import { createHash } from "node:crypto";
import { createCounter } from "../../base/counter.ts";
import type { Random } from "../../platform/random.ts";
import { highOf, lowOf, toUint64 } from "../../wire/hot/words.ts";

/** @param peerUrls - formatted as by Go's `url.URL.String`; the order does not matter. */
export function deriveMemberId(peerUrls: readonly string[], token: string): bigint {
  return firstBytes(Buffer.from([...peerUrls].sort().join("") + token, "utf8"));
}

export function deriveClusterId(memberIds: readonly bigint[]): bigint {
  const bytes = Buffer.alloc(memberIds.length * 8);
  const sorted = [...memberIds].sort((a, b) => (a < b ? -1 : 1));
  for (const [index, id] of sorted.entries()) bytes.writeBigUInt64BE(id, index * 8);
  return firstBytes(bytes);
}

function firstBytes(input: Uint8Array): bigint {
  return createHash("sha1").update(input).digest().readBigUInt64BE(0);
}

const WORD = 0x1_0000_0000;
const SEQUENCES = 0x1_0000_0000_0000;

/**
 * Generates request IDs. Inside the member, a pending request is identified by its *sequence*, a `number` derived from
 * the lower 48 bits. The upper 16 bits identify the member.
 */
export class RequestIds {
  readonly #memberBits: number;
  readonly #first: number;
  readonly #sequences = createCounter("requestSequence", 0);

  /** @param first - the first value of the counter, below 2^48. */
  constructor(memberId: bigint, first: number) {
    this.#memberBits = Number(memberId & 0xffffn);
    this.#first = first;
  }

  /** For proposals and ReadIndex requests, whose responses are matched by ID. */
  static fromRandom(memberId: bigint, random: Random): RequestIds {
    return new RequestIds(memberId, (random.uint32() & 0xffff) * WORD + random.uint32());
  }

  /** For leases, as in etcd. A repeated lease ID is detected when the grant is applied. */
  static fromTime(memberId: bigint, nowMs: number): RequestIds {
    return new RequestIds(memberId, (nowMs % 0x100_0000_0000) * 256 + 1);
  }

  /** Allocates the next sequence. Sequences are consecutive and start at 0. */
  next(): number {
    return this.#sequences.next++;
  }

  /** Upper 32 bits of the id of a sequence. */
  high(sequence: number): number {
    return this.#memberBits * 0x1_0000 + (Math.floor((this.#first + sequence) / WORD) & 0xffff);
  }

  /** Lower 32 bits of the id of a sequence. */
  low(sequence: number): number {
    return (this.#first + sequence) % WORD;
  }

  toBigInt(sequence: number): bigint {
    return toUint64(this.low(sequence), this.high(sequence));
  }

  /** As {@link sequenceOf}. */
  sequenceOfId(id: bigint): number {
    return this.sequenceOf(highOf(id), lowOf(id));
  }

  /** The sequence of an ID, or -1 if this instance did not generate it. */
  sequenceOf(high: number, low: number): number {
    if (high >>> 16 !== this.#memberBits) return -1;
    // The counter wraps around at 2^48.
    const sequence = ((high & 0xffff) * WORD + low - this.#first + SEQUENCES) % SEQUENCES;
    return sequence < this.#sequences.next ? sequence : -1;
  }
}
