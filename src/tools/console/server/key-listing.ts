/**
 * Pages of the key tree and of search results.
 *
 * The tree is read by a skip scan: read one batch of keys, then continue after the last folder in it. Upstream etcd
 * visits the whole remaining range for each request, so a call also ends after a time budget and returns where to
 * continue.
 */
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import type { ByteString, Entry, Listing, ListRequest, Name } from "../api.ts";
import { type KeyRange, nameOf, prefixRange, toByteString } from "./byte-string.ts";
import { ReadableKeys } from "./readable-keys.ts";
import type { Reader } from "./reader.ts";

const budgetMs = 400;
const treeBatchKeys = 128;
const searchBatchKeys = 2_000;
const foldersMax = 32;

type Page = Pick<Listing, "entries" | "next" | "searched">;

/** @throws {ClientError} */
export async function listKeys(reader: Reader, request: ListRequest, user: string | undefined): Promise<Listing> {
  const { clock } = reader.client.channel;
  // The budget starts after the first batch. Otherwise counting a large range could use it up in every call.
  let deadline: number | undefined;
  const hasTime = (): boolean => clock.monotonic() < (deadline ??= clock.monotonic() + budgetMs);
  const range = prefixRange(request.prefix);
  const keys = await ReadableKeys.open(reader, range, user);
  const window = { start: request.from > range.start ? request.from : range.start, end: range.end };
  const page = await (request.contains === "" ? treePage : searchPage)(keys, window, request, hasTime);
  const { revision, isStale } = reader;
  const { total, isFiltered } = keys;
  return { ...page, total, folders: foldersOf(request.prefix), isFiltered, revision, isStale };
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
  { start, end }: KeyRange,
  { prefix, limit }: ListRequest,
  hasTime: () => boolean,
): Promise<Page> {
  const parentLength = parentLengthOf(prefix);
  const entries: Entry[] = [];
  let next = start;
  let batchEnd = end;
  do {
    const { kvs, hasMore } = await keys.read({ start: next, end: batchEnd }, treeBatchKeys);
    const found = groupByFolder(kvs, parentLength);
    for (const entry of found) {
      if (entries.length === limit) return { entries, next };
      if (entry.type === "folder") {
        const range = prefixRange(entry.name.id);
        const isCut = hasMore && entry === found.at(-1);
        entries.push(isCut ? { ...entry, keys: await keys.count(range) } : entry);
        next = range.end;
      } else {
        entries.push(entry);
        next = `${entry.name.id}\0`;
      }
    }
    if (!hasMore) next = batchEnd;
    if (next >= end) return { entries };
    const siblingsEnd = hasMore ? endOfSimilarNames(entries, parentLength) : end;
    batchEnd = next < siblingsEnd && siblingsEnd < end ? siblingsEnd : end;
  } while (hasTime());
  return { entries, next };
}

/** The end of the names that begin like the last two entries. A shorter range costs upstream etcd less to count. */
function endOfSimilarNames(entries: readonly Entry[], parentLength: number): ByteString {
  const [last, previous] = [-1, -2].map((at) => entries.at(at)?.name.id ?? "");
  let shared = 0;
  while (shared < last.length && last[shared] === previous[shared]) shared++;
  return prefixRange(last.slice(0, Math.max(shared, parentLength + 1))).end;
}

/** A leading slash belongs to the first folder's name, so the top level shows `/registry/` instead of `/`. */
function parentLengthOf(prefix: ByteString): number {
  const slash = prefix.lastIndexOf("/");
  return slash > 0 ? slash + 1 : 0;
}

function groupByFolder(kvs: readonly KeyValue[], parentLength: number): Entry[] {
  const entries: Entry[] = [];
  for (const kv of kvs) {
    const key = toByteString(kv.key);
    const folder = key.slice(0, key.indexOf("/", Math.max(parentLength, 1)) + 1);
    const last = entries.at(-1);
    if (folder === "") entries.push(keyEntry(kv, parentLength));
    else if (last?.type === "folder" && last.name.id === folder) last.keys++;
    else entries.push({ type: "folder", name: nameOf(folder, parentLength), keys: 1 });
  }
  return entries;
}

async function searchPage(
  keys: ReadableKeys,
  { start, end }: KeyRange,
  { prefix, contains, limit }: ListRequest,
  hasTime: () => boolean,
): Promise<Page> {
  const wanted = contains.toLowerCase();
  const decoder = new TextDecoder();
  const entries: Entry[] = [];
  let next = start;
  let searched = 0;
  do {
    const { kvs, hasMore } = await keys.read({ start: next, end }, searchBatchKeys);
    for (const kv of kvs) {
      if (decoder.decode(kv.key.subarray(prefix.length)).toLowerCase().includes(wanted)) {
        if (entries.length === limit) return { entries, searched, next: toByteString(kv.key) };
        entries.push(keyEntry(kv, parentLengthOf(prefix)));
      }
      searched++;
    }
    const last = kvs.at(-1);
    if (!hasMore || last === undefined) return { entries, searched };
    next = `${toByteString(last.key)}\0`;
  } while (hasTime());
  return { entries, searched, next };
}

function keyEntry({ key, modRevision, lease }: KeyValue, parentLength: number): Entry {
  const id = toByteString(key);
  // A key may equal its folder's prefix; it then shows its whole name.
  const name = nameOf(id, id.length > parentLength ? parentLength : 0);
  return { type: "key", name, modRevision: Number(modRevision), hasLease: lease !== 0n };
}
