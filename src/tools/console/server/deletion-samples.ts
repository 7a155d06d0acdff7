/**
 * Finds deleted keys with Range requests at past revisions. A watch from the compaction would find all of them, but upstream etcd
 * decodes the history of all keys for it, and applies no write meanwhile.
 *
 * The current keys are read in windows. Their creation revisions give the number of keys that a window had at an earlier revision
 * if none was deleted since. A count needs only the member's index, and the window is listed only where the count is larger.
 *
 * The first samples are the compaction and the revisions 1, 2, 4, ... before the current one. Evenly spaced samples follow, ever
 * closer, until every revision is covered or the time is used up. A key that existed only between two samples is not found.
 */
import { isClientError } from "../../../client/client-error.ts";
import { methods } from "../../../client/methods.ts";
import { scanRange } from "../../../client/tools/range-scan.ts";
import { sleep } from "../../../platform/sleep.ts";
import { reasons } from "../../../wire/errors.ts";
import { RangeRequest } from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { History } from "../../history/history.ts";
import type { ByteString } from "../api.ts";
import { type KeyRange, rangeFields, toBytes, toByteString } from "./byte-string.ts";
import type { Reader } from "./reader.ts";

const windowKeys = 500;
/** After this long, a call returns where to continue. */
const budgetMs = 3_000;
/** For the evenly spaced samples of all windows together. */
const refinementMs = 2_000;
const refinementFactor = 8;
/** The default of `--max-txn-ops`. */
const countsPerRequestMax = 128;
const keyBytesPerRequestMax = 64 << 10;
/** A request for counts grows while it takes less than this. After a slower one, the member gets as much time for its writes. */
const quickMs = 20;

export interface Deletions {
  /** In key order, each with the revision that deleted it. */
  readonly found: { readonly key: ByteString; readonly revision: number }[];
  readonly next: ByteString | undefined;
  /** The largest distance between two samples. */
  readonly resolution: number;
}

interface Search {
  /** Sorted and disjoint. */
  readonly ranges: readonly KeyRange[];
  /** The current keys in them. */
  readonly keyCount: number;
  readonly limit: number;
}

interface ListedKey {
  readonly key: ByteString;
  readonly created: number;
}

/** @throws {ClientError} */
export async function sampleDeletions(
  reader: Reader,
  history: Pick<History, "oldest" | "newest">,
  { ranges, keyCount, limit }: Search,
): Promise<Deletions> {
  const [oldest, newest] = [Number(history.oldest), Number(history.newest)];
  const { clock } = reader.client.channel;
  const past = new PastKeys(reader);
  const found: Deletions["found"] = [];
  const deadline = clock.monotonic() + budgetMs;
  let resolution = 1;
  if (oldest === newest) return { found, next: undefined, resolution };
  for (const range of ranges) {
    for await (const [bounds, current] of windowsOf(past.list(range, newest), range)) {
      const window = new Window(past, bounds, current, newest, limit - found.length);
      await window.compare(doublingSamples(oldest, newest), () => true);
      const share = (current.length + 1) / (keyCount + ranges.length);
      const until = clock.monotonic() + refinementMs * share;
      let distance = Math.ceil((newest - oldest) / 2);
      while (distance > 1) {
        const closer = Math.ceil(distance / refinementFactor);
        if (!(await window.compare(evenSamples(oldest, newest, closer), () => clock.monotonic() < until))) break;
        distance = closer;
      }
      resolution = Math.max(resolution, distance);
      found.push(...(await window.deletions()));
      const isOver = found.length === limit || clock.monotonic() > deadline;
      if (window.end < bounds.end || (isOver && window.end !== ranges.at(-1)?.end))
        return { found, next: window.end, resolution };
    }
  }
  return { found, next: undefined, resolution };
}

/** Cuts a range into adjacent windows, with the keys of each. */
async function* windowsOf(keys: AsyncIterable<ListedKey>, range: KeyRange): AsyncIterable<[KeyRange, ListedKey[]]> {
  let { start } = range;
  let inside: ListedKey[] = [];
  for await (const each of keys) {
    if (inside.length === windowKeys) {
      yield [{ start, end: each.key }, inside];
      [start, inside] = [each.key, []];
    }
    inside.push(each);
  }
  yield [{ start, end: range.end }, inside];
}

function* doublingSamples(oldest: number, newest: number): Generator<number> {
  for (let distance = 1; newest - distance > oldest; distance *= 2) yield newest - distance;
  yield oldest;
}

function* evenSamples(oldest: number, newest: number, distance: number): Generator<number> {
  for (let revision = newest - distance; revision > oldest; revision -= distance) yield revision;
}

class Window {
  /** Moves down when the window has more deleted keys than the limit. */
  end: ByteString;
  readonly #past: PastKeys;
  readonly #start: ByteString;
  readonly #current: readonly ListedKey[];
  readonly #newest: number;
  readonly #limit: number;
  /** For each deleted key, the latest sample that has it, and the following one. */
  readonly #missing = new Map<ByteString, { readonly present: number; readonly absent: number }>();

  constructor(past: PastKeys, { start, end }: KeyRange, current: readonly ListedKey[], newest: number, limit: number) {
    this.end = end;
    this.#past = past;
    this.#start = start;
    this.#current = current;
    this.#newest = newest;
    this.#limit = limit;
  }

  /** @param samples - descending revisions. @returns whether there was time for all of them. */
  async compare(samples: Iterator<number>, hasTime: () => boolean): Promise<boolean> {
    let known = this.#current;
    let later = this.#newest;
    for (;;) {
      const range = { start: this.#start, end: this.end };
      const counts = await this.#past.count(range, samples);
      if (counts.length === 0) return true;
      for (const { revision, count } of counts) {
        if (!hasTime()) return false;
        known = known.filter(({ key, created }) => created <= revision && key < this.end);
        const actual = range.end === this.end ? count : await this.#countAt(revision);
        if (actual !== known.length) known = await this.#list(revision, later);
        later = revision;
      }
    }
  }

  /** Bisects for the revision of each deletion. */
  async deletions(): Promise<Deletions["found"]> {
    const found: Deletions["found"] = [];
    for (const key of [...this.#missing.keys()].sort()) {
      let { present, absent } = this.#missing.get(key)!;
      // Neighbors are often deleted by one request.
      const previous = found.at(-1)?.revision;
      const guesses = previous === undefined ? [] : [previous, previous - 1, previous + 1];
      while (absent - present > 1) {
        const revision = guesses.find((each) => each > present && each < absent) ?? Math.floor((present + absent) / 2);
        if (await this.#past.has(key, revision)) present = revision;
        else absent = revision;
      }
      found.push({ key, revision: absent });
    }
    return found;
  }

  async #countAt(revision: number): Promise<number> {
    return (await this.#past.count({ start: this.#start, end: this.end }, [revision].values()))[0].count;
  }

  async #list(present: number, absent: number): Promise<ListedKey[]> {
    const current = new Set(this.#current.map(({ key }) => key));
    const listed: ListedKey[] = [];
    let deleted = 0;
    for await (const each of this.#past.list({ start: this.#start, end: this.end }, present)) {
      listed.push(each);
      if (current.has(each.key)) continue;
      const seen = this.#missing.get(each.key);
      if (seen === undefined || seen.present < present) this.#missing.set(each.key, { present, absent });
      if (++deleted > this.#limit) break;
    }
    const surplus = [...this.#missing.keys()].sort().slice(this.#limit);
    for (const key of surplus) this.#missing.delete(key);
    this.end = surplus.at(0) ?? this.end;
    return listed;
  }
}

/** Reads at past revisions, one request at a time. */
class PastKeys {
  readonly #reader: Reader;
  #batchMax = countsPerRequestMax;
  #batch = 1;
  /** The range for which `#batch` was measured. Deleted keys stay in the index, so its cost cannot be predicted. */
  #measured = "";

  constructor(reader: Reader) {
    this.#reader = reader;
  }

  async has(key: ByteString, revision: number): Promise<boolean> {
    const request = { key: toBytes(key), revision: BigInt(revision), countOnly: true };
    return (await this.#reader.range(request)).count > 0n;
  }

  async *list(range: KeyRange, revision: number): AsyncIterable<ListedKey> {
    const { key, rangeEnd } = rangeFields(range);
    const read = (request: Partial<RangeRequest>) =>
      this.#paced(() => this.#reader.range({ ...request, revision: BigInt(revision), keysOnly: true }));
    for await (const { kvs } of scanRange({ read, pageKeys: windowKeys }, key, rangeEnd))
      for (const kv of kvs) yield { key: toByteString(kv.key), created: Number(kv.createRevision) };
  }

  /** Counts the keys at the next few of `samples`. Empty if there are no more. */
  async count(range: KeyRange, samples: Iterator<number>): Promise<{ revision: number; count: number }[]> {
    if (this.#measured !== range.start) [this.#measured, this.#batch] = [range.start, 1];
    const size = Math.min(this.#batch, Math.ceil(keyBytesPerRequestMax / (range.start.length + range.end.length)));
    const revisions = Array.from({ length: size }, () => samples.next()).flatMap((each) =>
      each.done ? [] : each.value,
    );
    const counts = revisions.length === 0 ? [] : await this.#countAll(range, revisions);
    return revisions.map((revision, at) => ({ revision, count: counts[at] }));
  }

  async #countAll(range: KeyRange, revisions: readonly number[]): Promise<number[]> {
    const { client, options } = this.#reader;
    const { clock } = client.channel;
    const success = revisions.map((revision) => ({
      requestRange: RangeRequest.fromPartial({ ...rangeFields(range), revision: BigInt(revision), countOnly: true }),
    }));
    try {
      const startMs = clock.monotonic();
      const { responses } = await this.#paced(() =>
        client.call(methods.txn, { success }, { ...options, isRepeatable: true }),
      );
      const isQuick = clock.monotonic() - startMs < quickMs;
      this.#batch = Math.min(this.#batchMax, isQuick ? 2 * this.#batch : Math.ceil(this.#batch / 2));
      return responses.map(({ responseRange }) => Number(responseRange?.count));
    } catch (error) {
      if (revisions.length === 1 || !isClientError(error, reasons.tooManyOps.message)) throw error;
      const half = (this.#batch = this.#batchMax = revisions.length >> 1);
      return [
        ...(await this.#countAll(range, revisions.slice(0, half))),
        ...(await this.#countAll(range, revisions.slice(half))),
      ];
    }
  }

  async #paced<Response>(send: () => Promise<Response>): Promise<Response> {
    const { clock } = this.#reader.client.channel;
    const startMs = clock.monotonic();
    const response = await send();
    const tookMs = clock.monotonic() - startMs;
    if (tookMs >= quickMs) await sleep(clock, tookMs);
    return response;
  }
}
