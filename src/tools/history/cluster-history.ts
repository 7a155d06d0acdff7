/** The MVCC history of a running cluster. Uses only Range and Watch, so it also works against upstream etcd. */
import { emptyBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { ClientError, isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { fetchRange, type Pairs } from "../../client/tools/encoded-range.ts";
import { type RangeScan, scanRange } from "../../client/tools/range-scan.ts";
import { Watches } from "../../client/tools/watches.ts";
import type { Timer } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { WatchCreateRequest_FilterType, type WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { Change, History, KeyRange, ReadOptions } from "./history.ts";
import { countKeys } from "./key-presence.ts";

const valuesPerPage = 200;
const keysPerPage = 10_000;
/** A member ignores a progress request until the watcher has caught up, so the request is repeated. */
const progressIntervalMs = 50;
/** A member sends nothing while it scans history that holds no matching event. */
const silenceMsMin = 60_000;
const readAttemptsMax = 3;

type Selection = Partial<KeyRange> & { readonly filters?: WatchCreateRequest_FilterType[] };

export class ClusterHistory implements History {
  readonly oldest: bigint;
  readonly newest: bigint;
  /** 0 if the cluster was never compacted. */
  readonly compactRevision: bigint;
  readonly clusterId: bigint;
  readonly #client: Client;
  readonly #timeoutMs: number;

  private constructor(client: Client, timeoutMs: number, header: WatchResponse["header"], compactRevision: bigint) {
    this.#client = client;
    this.#timeoutMs = timeoutMs;
    this.compactRevision = compactRevision;
    this.clusterId = header?.clusterId ?? 0n;
    this.oldest = compactRevision > 0n ? compactRevision : 1n;
    const revision = header?.revision ?? 1n;
    this.newest = revision > this.oldest ? revision : this.oldest;
  }

  /** @param key - any key that the user may read. @throws {ClientError} */
  static async open(client: Client, key: Uint8Array, timeoutMs: number): Promise<ClusterHistory> {
    const { header } = await client.call(methods.range, { key, countOnly: true }, { timeoutMs });
    let compactRevision = 0n;
    try {
      await client.call(methods.range, { key, countOnly: true, revision: 1n }, { timeoutMs });
    } catch (error) {
      if (!isCompacted(error)) throw error;
      // Only the cancellation of a watch reports the compaction revision.
      await watchUntil(client, { key, startRevision: 1n }, timeoutMs, (response) => {
        compactRevision = response.compactRevision;
        return compactRevision > 0n;
      });
    }
    return new ClusterHistory(client, timeoutMs, header, compactRevision);
  }

  read(range: KeyRange, revision: bigint, options: ReadOptions = {}): AsyncIterable<KeyValue> {
    const { filter, keysOnly = false, keysWanted } = options;
    if (filter === undefined) return this.#pages(range, revision, keysOnly, keysWanted);
    return this.#select(range, revision, filter, options);
  }

  async *#select(
    range: KeyRange,
    revision: bigint,
    filter: (key: Uint8Array) => boolean,
    { keysOnly = false, located }: ReadOptions,
  ): AsyncIterable<KeyValue> {
    if (located !== undefined) {
      for (const { key } of located) yield* this.#pages({ key, rangeEnd: emptyBytes }, revision, keysOnly);
      return;
    }
    // Lists the keys, and reads the values of each run of selected keys as one range.
    let runStart: Uint8Array | undefined;
    for await (const kv of this.#pages(range, revision, true)) {
      const isSelected = filter(kv.key);
      if (isSelected && keysOnly) yield kv;
      else if (isSelected) runStart ??= kv.key;
      else if (runStart !== undefined) {
        yield* this.#pages({ key: runStart, rangeEnd: kv.key }, revision, false);
        runStart = undefined;
      }
    }
    if (runStart !== undefined) yield* this.#pages({ key: runStart, rangeEnd: range.rangeEnd }, revision, false);
  }

  async *#pages(
    { key, rangeEnd }: KeyRange,
    revision: bigint,
    keysOnly: boolean,
    keysWanted = Infinity,
  ): AsyncIterable<KeyValue> {
    const scan: RangeScan<Pairs> = {
      read: (request) => fetchRange(this.#client, { ...request, revision, keysOnly }, { timeoutMs: this.#timeoutMs }),
      pageKeys: Math.min(keysOnly ? keysPerPage : valuesPerPage, keysWanted),
    };
    for await (const { kvs } of scanRange(scan, key, rangeEnd)) for (const kv of kvs) yield kv;
  }

  /** Upstream etcd decodes the history of all keys from `after` to its current revision for this, and applies no write meanwhile. */
  async replay(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void> {
    await this.#watch(range, after, until, visit);
  }

  /** Like {@link replay}, but the member sends no values. */
  async replayDeletions(range: KeyRange, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void> {
    await this.#watch({ ...range, filters: [WatchCreateRequest_FilterType.NOPUT] }, after, until, visit);
  }

  /** The revisions, newest first, after which a range had fewer keys. Needs no watch, so it does not block upstream etcd. */
  async *revisionsBeforeDeletions(range: KeyRange): AsyncIterable<bigint> {
    const revisions = { first: this.oldest, last: this.newest };
    let later: bigint | undefined;
    try {
      for await (const counts of countKeys(this.#client, range, revisions, { timeoutMs: this.#timeoutMs })) {
        for (const { revision, count } of counts) {
          if (count > (later ?? count)) yield revision;
          later = count;
        }
      }
    } catch (error) {
      // A compaction has removed the rest.
      if (!isCompacted(error)) throw error;
    }
  }

  async #watch(selection: Selection, after: bigint, until: bigint, visit: (change: Change) => void): Promise<void> {
    if (after >= until) return;
    await watchUntil(this.#client, { ...selection, startRevision: after + 1n }, this.#timeoutMs, (response) => {
      if (response.canceled) return false;
      for (const { type, kv } of response.events) {
        if (kv === undefined || kv.modRevision > until) break;
        visit({ key: kv.key, revision: kv.modRevision, kv: type === Event_EventType.DELETE ? undefined : kv });
      }
      return (response.events.at(-1)?.kv?.modRevision ?? response.header?.revision ?? 0n) >= until;
    });
  }
}

/** A compaction may remove the history while it is being read. @param read - opens the cluster's history each time. */
export async function retryIfCompacted<Result>(read: () => Promise<Result>): Promise<Result> {
  for (let attempt = 1; ; attempt++) {
    try {
      return await read();
    } catch (error) {
      if (attempt === readAttemptsMax || !isCompacted(error)) throw error;
    }
  }
}

export function isCompacted(error: unknown): boolean {
  return isClientError(error, reasons.compacted.message);
}

/** Watches until `isDone` returns true for a response, which may be a progress notification or the cancellation. */
async function watchUntil(
  client: Client,
  request: Selection & { readonly startRevision: bigint },
  timeoutMs: number,
  isDone: (response: WatchResponse) => boolean,
): Promise<void> {
  const { clock } = client.channel;
  const watches = new Watches(client, { endsWithoutLeader: true });
  const silenceMs = Math.max(timeoutMs, silenceMsMin);
  let timer: Timer | undefined;
  try {
    await new Promise<void>((resolve, reject) => {
      let lastResponseMs = clock.monotonic();
      let isFinished = false;
      const poll = (): void => {
        const text = `the member sent no history for ${silenceMs / 1000} s`;
        if (clock.monotonic() - lastResponseMs > silenceMs)
          return reject(new ClientError(Code.DeadlineExceeded, text, text));
        void watches.requestProgress();
        timer = clock.setTimer(poll, progressIntervalMs);
      };
      const response = (each: WatchResponse): void => {
        lastResponseMs = clock.monotonic();
        try {
          isFinished ||= isDone(each);
          if (isFinished) resolve();
        } catch (error) {
          isFinished = true;
          reject(error);
        }
      };
      watches.watch({ ...request, fragment: true }, { response, closed: reject });
      poll();
    });
  } finally {
    timer?.cancel();
    watches.close();
  }
}
