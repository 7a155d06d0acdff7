/**
 * Pages of the key tree and of search results.
 *
 * The tree is read by a skip scan: read one batch of keys, then continue after the last folder in it. A call also ends
 * after a time budget and returns where to continue.
 */
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import type { ByteString, Entry, Listing, ListRequest, Name } from "../api.ts";
import { type KeyRange, nameOf, prefixRange, toByteString } from "./byte-string.ts";
import { withLease } from "./leases.ts";
import { ReadableKeys } from "./readable-keys.ts";
import type { Reader } from "./reader.ts";

const budgetMs = 400;
const treeBatchKeys = 128;
const searchBatchKeys = 2_000;
const slashByte = 0x2f;
const foldersMax = 32;

type Page = Pick<Listing, "entries" | "next" | "searched">;

/** @throws {ClientError} */
export async function listKeys(reader: Reader, request: ListRequest, user: string | undefined): Promise<Listing> {
  const { clock } = reader.client.channel;
  // The budget starts after the first batch. Otherwise counting a large range could use it up in every call.
  let deadline: number | undefined;
  const hasTime = (): boolean => clock.monotonic() < (deadline ??= clock.monotonic() + budgetMs);
  const range = prefixRange(request.prefix);
  const window = { start: request.from > range.start ? request.from : range.start, end: range.end };
  return ReadableKeys.use(reader, range, user, async (keys) => {
    const page = await (request.contains === "" ? treePage : searchPage)(keys, window, request, hasTime);
    const earlier = await keys.count({ start: range.start, end: window.start });
    const total = earlier + (await keys.count(window));
    const { revision, isStale } = reader;
    const entries = await withLeases(reader, page.entries);
    return {
      ...page,
      entries,
      total,
      folders: foldersOf(request.prefix),
      isFiltered: keys.isFiltered,
      revision,
      isStale,
    };
  });
}

/** A scan that has returned no lease may come from a member that omits them. */
async function withLeases(reader: Reader, entries: readonly Entry[]): Promise<readonly Entry[]> {
  const keys = entries.filter((entry) => entry.type === "key");
  if (keys.some(({ hasLease }) => hasLease)) return entries;
  const responses = await reader.ranges(keys.map(({ name }) => withLease(name.id)));
  const leased = new Set<Entry>(keys.filter((_, at) => responses[at].kvs.some(({ lease }) => lease !== 0n)));
  return entries.map((entry) => (leased.has(entry) ? { ...entry, hasLease: true } : entry));
}

/** The last `foldersMax` folders that lead to `prefix`, and its remainder if it ends inside a name. */
function foldersOf(prefix: ByteString): Name[] {
  const parentLength = parentLengthOf(prefix);
  const folders: Name[] = [];
  if (parentLength < prefix.length) folders.push({ id: prefix, text: `${nameOf(prefix, parentLength).text}*` });
  for (let end = parentLength; end > 0 && folders.length < foldersMax;) {
    const start = parentLengthOf(prefix.slice(0, end - 1));
    folders.unshift(nameOf(prefix.slice(0, end), start));
    end = start;
  }
  return folders;
}

async function treePage(
  keys: ReadableKeys,
  window: KeyRange,
  { prefix, limit }: ListRequest,
  hasTime: () => boolean,
): Promise<Page> {
  const parentLength = parentLengthOf(prefix);
  const entries: Entry[] = [];
  const folderOf = (key: Uint8Array): Uint8Array | undefined => {
    const at = key.indexOf(slashByte, Math.max(parentLength, 1));
    return at < 0 ? undefined : key.subarray(0, at + 1);
  };
  for await (const { kvs, skipped } of keys.scan(window, { pageKeys: treeBatchKeys, folderOf })) {
    const isLate = !hasTime();
    for (const kv of kvs) {
      const folder = folderOf(kv.key);
      const id = toByteString(folder ?? kv.key);
      const count = kv === kvs.at(-1) ? 1 + skipped : 1;
      const last = entries.at(-1);
      if (last?.type === "folder" && last.name.id === id) last.keys += count;
      else if (last !== undefined && (isLate || entries.length === limit))
        return { entries, next: last.type === "folder" ? prefixRange(last.name.id).end : `${last.name.id}\0` };
      else if (folder === undefined) entries.push(keyEntry(kv, parentLength));
      else entries.push({ type: "folder", name: nameOf(id, parentLength), keys: count });
    }
  }
  return { entries };
}

/** A leading slash belongs to the first folder's name, so the top level shows `/registry/` instead of `/`. */
function parentLengthOf(prefix: ByteString): number {
  const slash = prefix.lastIndexOf("/");
  return slash > 0 ? slash + 1 : 0;
}

async function searchPage(
  keys: ReadableKeys,
  window: KeyRange,
  { prefix, contains, limit }: ListRequest,
  hasTime: () => boolean,
): Promise<Page> {
  const wanted = contains.toLowerCase();
  const decoder = new TextDecoder();
  const entries: Entry[] = [];
  let searched = 0;
  for await (const { kvs } of keys.scan(window, { pageKeys: searchBatchKeys })) {
    for (const kv of kvs) {
      if (decoder.decode(kv.key.subarray(prefix.length)).toLowerCase().includes(wanted)) {
        if (entries.length === limit) return { entries, searched, next: toByteString(kv.key) };
        entries.push(keyEntry(kv, parentLengthOf(prefix)));
      }
      searched++;
    }
    if (!hasTime()) return { entries, searched, next: `${toByteString(kvs[kvs.length - 1].key)}\0` };
  }
  return { entries, searched };
}

function keyEntry({ key, modRevision, lease }: KeyValue, parentLength: number): Entry {
  const id = toByteString(key);
  // A key may equal its folder's prefix; it then shows its whole name.
  const name = nameOf(id, id.length > parentLength ? parentLength : 0);
  return { type: "key", name, modRevision: Number(modRevision), hasLease: lease !== 0n };
}
