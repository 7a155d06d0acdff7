/**
 * Counts keys by prefix with count-only and keys-only Range requests, for members that do not report their space usage.
 *
 * If one folder holds nearly all keys (`/registry/`), its subfolders are counted instead. Each folder is found by
 * requesting the first key after the previous folder.
 */
import { emptyBytes, prefixEnd } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";

const slash = 0x2f;
/** As `key`, the smallest possible key; as `range_end`, the end of the key space. */
const zero = new Uint8Array(1);
const dominantShare = 0.9;
const levelsMax = 8;
/** Each folder costs two requests. Kubernetes has about 60. */
const foldersMax = 200;
/** The scan stops after this many consecutive keys outside any folder. */
const plainKeysMax = 10;

export interface KeyCount {
  readonly prefix: Uint8Array;
  readonly keys: number;
}

export interface KeyCounts {
  readonly keys: number;
  /** By descending key count. */
  readonly prefixes: readonly KeyCount[];
  /** False if there may be more prefixes. */
  readonly isComplete: boolean;
}

/** @throws {ClientError} */
export async function countKeys(client: Pick<Client, "call">, timeoutMs: number): Promise<KeyCounts> {
  const counter = new Counter(client, timeoutMs);
  const keys = await counter.count(zero, zero);
  let parent: KeyCount = { prefix: emptyBytes, keys };
  for (let level = 0; level < levelsMax; level++) {
    const { prefixes, isComplete } = await counter.foldersOf(parent.prefix);
    if (prefixes.length === 0) break;
    if (prefixes[0].keys < keys * dominantShare) return { keys, prefixes, isComplete };
    parent = prefixes[0];
  }
  return { keys, prefixes: parent.prefix.length === 0 ? [] : [parent], isComplete: true };
}

class Counter {
  readonly #client: Pick<Client, "call">;
  readonly #timeoutMs: number;

  constructor(client: Pick<Client, "call">, timeoutMs: number) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
  }

  async count(key: Uint8Array, rangeEnd: Uint8Array): Promise<number> {
    const request = { key, rangeEnd, countOnly: true, serializable: true };
    return Number((await this.#client.call(methods.range, request, { timeoutMs: this.#timeoutMs })).count);
  }

  async foldersOf(parent: Uint8Array): Promise<Pick<KeyCounts, "prefixes" | "isComplete">> {
    const prefixes: KeyCount[] = [];
    const end = parent.length === 0 ? zero : prefixEnd(parent);
    let next: Uint8Array = parent.length === 0 ? zero : parent;
    let plainKeys = 0;
    let isComplete = false;
    while (prefixes.length < foldersMax && plainKeys < plainKeysMax) {
      const key = await this.#firstKey(next, end);
      if (key === undefined) {
        isComplete = true;
        break;
      }
      const at = key.indexOf(slash, parent.length);
      if (at < 0) {
        plainKeys++;
        next = Buffer.concat([key, zero]);
        continue;
      }
      plainKeys = 0;
      const prefix = key.subarray(0, at + 1);
      next = prefixEnd(prefix);
      prefixes.push({ prefix, keys: await this.count(prefix, next) });
    }
    return { prefixes: prefixes.sort((a, b) => b.keys - a.keys), isComplete };
  }

  async #firstKey(from: Uint8Array, rangeEnd: Uint8Array): Promise<Uint8Array | undefined> {
    const request = { key: from, rangeEnd, limit: 1n, keysOnly: true, serializable: true };
    return (await this.#client.call(methods.range, request, { timeoutMs: this.#timeoutMs })).kvs[0]?.key;
  }
}
