/**
 * Counts keys by prefix with keys-only Range requests, for members that do not report their space usage.
 *
 * If one folder holds nearly all keys (`/registry/`), its subfolders are counted instead. Each folder is found by
 * requesting the first key after the previous folder, and counted by the difference between the two responses' counts.
 */
import { emptyBytes, prefixEnd } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";
import { atOneRevision, type RangePage, type RangeScan, scanRange } from "../../client/tools/range-scan.ts";

const slash = 0x2f;
/** As `key`, the smallest possible key; as `range_end`, the end of the key space. */
const zero = new Uint8Array(1);
const dominantShare = 0.9;
const levelsMax = 8;
/** Kubernetes has about 60. */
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
  const send = atOneRevision((request) => client.call(methods.range, request, { timeoutMs }));
  const read: RangeScan["read"] = (request) => send({ ...request, keysOnly: true, serializable: true });
  const all = await read({ key: zero, rangeEnd: zero, limit: 1n });
  const keys = Number(all.count);
  let parent: Folder = { prefix: emptyBytes, keys, firstPage: all };
  for (let level = 0; level < levelsMax; level++) {
    const { folders, isComplete } = await foldersOf(parent, read);
    if (folders.length === 0) break;
    if (folders[0].keys < keys * dominantShare) return { keys, prefixes: folders.map(countOf), isComplete };
    parent = folders[0];
  }
  return { keys, prefixes: parent.prefix.length === 0 ? [] : [countOf(parent)], isComplete: true };
}

interface Folder extends KeyCount {
  /** Saves the request that would count the folder again. */
  readonly firstPage: RangePage;
}

const countOf = ({ prefix, keys }: Folder): KeyCount => ({ prefix, keys });

async function foldersOf(parent: Folder, read: RangeScan["read"]): Promise<{ folders: Folder[]; isComplete: boolean }> {
  const folderOf = (key: Uint8Array): Uint8Array | undefined => {
    const at = key.indexOf(slash, parent.prefix.length);
    return at < 0 ? undefined : key.subarray(0, at + 1);
  };
  const folders: Folder[] = [];
  let plainKeys = 0;
  let isComplete = true;
  const pages = scanRange({ read, pageKeys: 1, folderOf }, parent.prefix, prefixEnd(parent.prefix), parent.firstPage);
  for await (const { kvs, skipped } of pages) {
    isComplete = folders.length < foldersMax && plainKeys < plainKeysMax;
    if (!isComplete) break;
    const [prefix, keys] = [folderOf(kvs[0].key), 1 + skipped];
    plainKeys = prefix === undefined ? plainKeys + 1 : 0;
    if (prefix !== undefined)
      folders.push({ prefix, keys, firstPage: { kvs: [...kvs], more: keys > 1, count: BigInt(keys) } });
  }
  return { folders: folders.sort((a, b) => b.keys - a.keys), isComplete };
}
