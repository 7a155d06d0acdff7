/**
 * The load of the last hour in bounded memory. Requests are added to the open interval, which the owner closes every few seconds.
 * The heaviest rows of a closed interval are kept for a minute and merged into one bucket per minute of the wall clock.
 */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { Clock } from "../../platform/clock.ts";
import { type Label, noLabel } from "./label.ts";
import { Load, LoadTable, type Row, weightOf } from "./load-table.ts";

export const intervalMs = 5_000;
const minuteMs = 60_000;
const intervalsMax = minuteMs / intervalMs;
const minutesMax = 60;
const tableSize = 512;
const intervalRowsMax = 128;
const minuteRowsMax = 64;

const tableNames = ["clients", "methods", "prefixes", "requests"] as const;
type Tables<T> = Record<(typeof tableNames)[number], T>;

export interface Bucket extends Tables<readonly Row[]> {
  /** Wall clock. */
  readonly startAt: number;
  readonly durationMs: number;
  readonly total: Load;
}

export class LoadWindow {
  readonly #clock: Pick<Clock, "now" | "monotonic">;
  readonly #meter: WorkMeter;
  /** A request updates only `requests`. The other tables hold the rows that it evicted, each by one label. */
  readonly #open: Tables<LoadTable> = {
    clients: new LoadTable(tableSize),
    methods: new LoadTable(tableSize),
    prefixes: new LoadTable(tableSize),
    requests: new LoadTable(tableSize, (client, method, prefix, load) => {
      this.#open.clients.add(client, noLabel, noLabel, load);
      this.#open.methods.add(noLabel, method, noLabel, load);
      this.#open.prefixes.add(noLabel, noLabel, prefix, load);
    }),
  };
  #openTotal = new Load();
  #openedAt: number;
  #openedMs: number;
  /** Oldest first. The minutes include the closed intervals. */
  readonly #intervals: Bucket[] = [];
  readonly #minutes: Bucket[] = [];

  constructor(clock: Pick<Clock, "now" | "monotonic">, meter: WorkMeter) {
    this.#clock = clock;
    this.#meter = meter;
    this.#openedAt = clock.now();
    this.#openedMs = clock.monotonic();
  }

  /** @param load - borrowed; not empty. */
  add(client: Label, method: Label, prefix: Label, load: Load): void {
    this.#openTotal.add(load);
    this.#open.requests.add(client, method, prefix, load);
  }

  closeInterval(): void {
    const interval = heaviest(this.#openBucket(), intervalRowsMax);
    for (const name of tableNames) this.#open[name].clear();
    this.#openTotal = new Load();
    this.#openedAt = this.#clock.now();
    this.#openedMs = this.#clock.monotonic();
    if (this.#intervals.push(interval) > intervalsMax) this.#intervals.shift();
    const last = this.#minutes.at(-1);
    const sum = new BucketSum();
    if (last !== undefined && minuteOf(last) === minuteOf(interval)) sum.add(this.#minutes.pop()!);
    sum.add(interval);
    if (this.#minutes.push(heaviest(sum.bucket(), minuteRowsMax)) > minutesMax) this.#minutes.shift();
  }

  /** The sum of as many recent buckets as it takes to cover `windowMs`. */
  *since(windowMs: number): Steps<Bucket> {
    const closed = windowMs <= minuteMs ? this.#intervals : this.#minutes;
    const sum = new BucketSum();
    for (const bucket of [this.#openBucket(), ...closed.toReversed()]) {
      if (sum.durationMs >= windowMs) break;
      if (this.#meter.spend(sum.add(bucket))) yield;
    }
    return sum.bucket();
  }

  /** Oldest first. The last bucket is the open interval, whose minute may also be that of the bucket before it. */
  minutes(): Bucket[] {
    return [...this.#minutes, heaviest(this.#openBucket(), minuteRowsMax)];
  }

  #openBucket(): Bucket {
    const { clients, methods, prefixes, requests } = mapTables((name) => this.#open[name].rows());
    const by = (label: "client" | "method" | "prefix"): Row[] =>
      requests.map((row) => ({
        client: noLabel,
        method: noLabel,
        prefix: noLabel,
        load: row.load,
        [label]: row[label],
      }));
    const sum = new BucketSum();
    sum.add({
      startAt: this.#openedAt,
      durationMs: this.#clock.monotonic() - this.#openedMs,
      total: this.#openTotal,
      clients: [...clients, ...by("client")],
      methods: [...methods, ...by("method")],
      prefixes: [...prefixes, ...by("prefix")],
      requests,
    });
    return sum.bucket();
  }
}

/** The start of the bucket's minute on the wall clock. */
export function minuteOf({ startAt }: Bucket): number {
  return startAt - (startAt % minuteMs);
}

class BucketSum {
  durationMs = 0;
  #startAt = Infinity;
  readonly #total = new Load();
  readonly #rows = mapTables(() => new Map<string, Row>());

  /** @returns the number of rows. */
  add(bucket: Bucket): number {
    this.durationMs += bucket.durationMs;
    this.#startAt = Math.min(this.#startAt, bucket.startAt);
    this.#total.add(bucket.total);
    let count = 0;
    for (const name of tableNames) {
      for (const { client, method, prefix, load } of bucket[name]) {
        const key = `${method.key}\0${client.key}\0${prefix.key}`;
        let row = this.#rows[name].get(key);
        if (row === undefined) this.#rows[name].set(key, (row = { client, method, prefix, load: new Load() }));
        row.load.add(load);
        count++;
      }
    }
    return count;
  }

  bucket(): Bucket {
    const rows = mapTables((name) => [...this.#rows[name].values()]);
    return { startAt: this.#startAt, durationMs: this.durationMs, total: this.#total, ...rows };
  }
}

function heaviest(bucket: Bucket, count: number): Bucket {
  const byWeight = (a: Row, b: Row): number => weightOf(b.load) - weightOf(a.load);
  return { ...bucket, ...mapTables((name) => bucket[name].toSorted(byWeight).slice(0, count)) };
}

function mapTables<T>(make: (name: keyof Tables<T>) => T): Tables<T> {
  return { clients: make("clients"), methods: make("methods"), prefixes: make("prefixes"), requests: make("requests") };
}
