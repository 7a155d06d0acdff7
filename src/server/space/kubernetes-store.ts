/**
 * Recognizes a store that a Kubernetes API server uses. Only the current keys decide, so all members agree, also after a
 * restart, and a store stops counting as soon as Kubernetes' keys are deleted. No single key is enough:
 *
 * - The main store has the namespaces `default` and `kube-system`, which cannot be deleted, below its `--etcd-prefix`.
 * - A store of `--etcd-servers-overrides` or of an aggregated API server has no namespaces. Its first key holds an object,
 *   and it has the API server's compaction key or has never held anything but Events.
 */
import { CorruptionError } from "../../base/corruption.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { reading } from "../../base/waits.ts";
import { wholeRange } from "../../mvcc/range.ts";
import type { Store } from "../../mvcc/store.ts";
import { PairReader } from "../../mvcc/stored-pair.ts";
import { bytesOf } from "../../mvcc/usage/usage.ts";
import type { Clock } from "../../platform/clock.ts";
import { DiskError } from "../../platform/disk.ts";
import { type Job, slicerOf } from "../../platform/slicer.ts";
import { kubernetesCompactionKey } from "../../wire/diagnostic-header.ts";
import { isStoredObject } from "./kubernetes-value.ts";
import { childrenOf } from "./prefix/children.ts";
import { prefixBytes, prefixText } from "./prefix/rule-table.ts";

const defaultPrefix = "/registry/";
const permanentKeys = ["namespaces/default", "namespaces/kube-system"];
/** Limits the search for another `--etcd-prefix`, which tries the shortest prefixes first. */
const seeksMax = 10_000;
const unitsPerSeek = 4;
/** Keeps the search below 1 % of the time. */
const pauseMsPerSeek = 1;

export class KubernetesStore {
  /** As of the last check. */
  isDetected = false;
  readonly #store: Store;
  readonly #clock: Clock;
  #job: Job | undefined;
  #checkedRevision = 0;
  #nextCheckMs = -Infinity;
  #seeks = 0;

  constructor(store: Store, clock: Clock) {
    this.#store = store;
    this.#clock = clock;
  }

  /** Call every second. */
  tick(): void {
    const revision = this.#store.currentRevision;
    if (revision === this.#checkedRevision || this.#clock.monotonic() < this.#nextCheckMs) return;
    const slicer = slicerOf(this.#clock);
    const pause = (): void => void (this.#nextCheckMs = this.#clock.monotonic() + this.#seeks * pauseMsPerSeek);
    const done = (isDetected: boolean): void => {
      this.isDetected = isDetected;
      this.#checkedRevision = revision;
      pause();
    };
    const failed = (error: unknown): void => {
      if (!(error instanceof DiskError || error instanceof CorruptionError)) throw error;
      pause();
    };
    this.#nextCheckMs = Infinity;
    this.#seeks = 0;
    this.#job = slicer.start("Kubernetes detection", this.#check(slicer.meter), done, failed);
  }

  stop(): void {
    this.#job?.cancel();
  }

  *#check(meter: WorkMeter): Steps<boolean> {
    for (const prefix of this.#candidatePrefixes()) {
      if (prefix !== undefined && (yield* this.#hasNamespaces(prefix))) return true;
      if (meter.spend(unitsPerSeek)) yield;
    }
    return yield* this.#isSecondaryStore();
  }

  /** @returns undefined for a seek that found no prefix, so that the caller can pause. */
  *#candidatePrefixes(): Generator<string | undefined> {
    const parents = ["/"];
    yield* [defaultPrefix, "/"];
    for (const parent of parents) {
      for (const child of childrenOf(this.#store, prefixBytes(parent))) {
        if (++this.#seeks > seeksMax) return;
        if (child !== undefined) parents.push(child);
        yield child;
      }
    }
  }

  *#hasNamespaces(prefix: string): Steps<boolean> {
    const store = this.#store;
    for (const name of permanentKeys) {
      const key = prefixBytes(prefix + name);
      if (!(yield* reading(() => holdsObject(store.keyValueAt(key, store.currentRevision))))) return false;
    }
    return true;
  }

  *#isSecondaryStore(): Steps<boolean> {
    const store = this.#store;
    if (store.valueBytesOf(prefixBytes(kubernetesCompactionKey)) === undefined && !this.#holdsOnlyEvents())
      return false;
    const range = wholeRange({ key: prefixBytes("/"), rangeEnd: prefixBytes("0") });
    const { response } = yield* store.rangeInSteps({ ...range, limit: 1 }, Infinity);
    return holdsObject(response.kvs.at(0));
  }

  #holdsOnlyEvents(): boolean {
    const store = this.#store;
    const first = store.firstKey({ from: prefixBytes("/") });
    const prefix = first && /^.*?\/events\//s.exec(prefixText(first))?.[0];
    if (prefix === undefined) return false;
    const { liveBytes, historyBytes } = store.totalsOfPrefix(prefixBytes(prefix));
    return liveBytes + historyBytes === bytesOf(store.usage);
  }
}

function holdsObject(pair: Uint8Array | undefined): boolean {
  return pair !== undefined && isStoredObject(new PairReader().read(pair).value);
}
