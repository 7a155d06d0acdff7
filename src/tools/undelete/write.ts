/**
 * Carries out a plan. Each transaction succeeds only if none of its keys exists, so it never overwrites a key and may be repeated.
 * When a key or a Service has appeared meanwhile, or the server's limits are lower than assumed, the remainder is planned again.
 * A key that exceeds the request limit in a transaction of its own is skipped.
 */
import { assert } from "../../base/assert.ts";
import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { ClientError, isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import type { Random } from "../../platform/random.ts";
import { sleep } from "../../platform/sleep.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { Compare_CompareResult, Compare_CompareTarget, TxnRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { decompress, isCompressed } from "../kubernetes/compression.ts";
import { largestBurst, type Limits, makeBatches, totalSize } from "./batches.ts";
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { makePlan, type Plan, type PlanOptions, type Skipped } from "./plan.ts";
import { readsCompressed } from "./readability.ts";
import { prepareReservation, type Reservation } from "./reservations.ts";
import { keyBytes } from "../history/scope.ts";
import { replaceUids } from "./uids.ts";

/** Time for the controllers' caches to receive the restored dependents, before the namespace allows them to create others. */
const cacheDelayMs = 2000;

/** Time for the API server to empty its watch buffers, before several objects of one resource arrive together. */
const drainDelayMs = 100;

/** Time for an API server to write a Service whose addresses it has just allocated. */
const allocationDelayMs = 1000;

/** Consecutive transactions that may fail because a Service or a bitmap changed. */
const conflictsMax = 50;

export interface WriteOptions extends PlanOptions {
  readonly limits: Limits;
  readonly timeoutMs: number;
  /** For the nonces of encrypted values. */
  readonly random: Random;
}

export class Writer {
  /** Grows with each transaction. */
  readonly written = new Set<Candidate>();
  readonly #client: Client;
  readonly #live: LiveState;
  readonly #options: WriteOptions;
  readonly #oversized = new Set<string>();
  readonly #onWritten: ((keys: number) => void) | undefined;
  #limits: Limits;
  #conflicts = 0;
  #hasAwaitedAllocations = false;

  /** @param onWritten - reports the keys that were written so far. */
  constructor(client: Client, live: LiveState, options: WriteOptions, onWritten?: (keys: number) => void) {
    this.#onWritten = onWritten;
    this.#client = client;
    this.#live = live;
    this.#options = options;
    this.#limits = options.limits;
  }

  /** @returns the candidates that were not written. @throws {ClientError} */
  async write(candidates: readonly Candidate[]): Promise<Skipped[]> {
    // The loop terminates, because each further round has fewer keys to write or lower limits, or counts as a conflict.
    for (;;) {
      const plan = makePlan(candidates, this.#live, { ...this.#options, oversized: this.#oversized });
      const { contents, namespaces } = makeBatches(plan, this.#limits);
      assertSafe(plan, [...contents, ...namespaces].flat(), this.#live);
      if (!(await this.#writeAll(contents, plan))) continue;
      if (namespaces.length > 0 && [...this.written].some(({ facts }) => facts?.hasStatus === true)) {
        await this.#pause(cacheDelayMs);
      }
      if (await this.#writeAll(namespaces, plan)) return plan.skipped.filter((it) => !this.written.has(it.candidate));
    }
  }

  #pause(ms: number): Promise<void> {
    return sleep(this.#client.channel.clock, ms);
  }

  /** @returns false if the plan is out of date. */
  async #writeAll(batches: readonly (readonly Candidate[])[], plan: Plan): Promise<boolean> {
    for (const batch of batches) {
      if (largestBurst(batch) > 1) await this.#pause(drainDelayMs);
      try {
        if (!(await this.#commit(batch, plan))) return false;
      } catch (error) {
        if (batch.length === 1) {
          if (!isTooLarge(error)) throw error;
          this.#oversized.add(batch[0].key);
        } else if (isClientError(error, reasons.tooManyOps.message)) {
          this.#limits = { ...this.#limits, operations: Math.ceil(batch.length / 2) };
        } else if (isTooLarge(error)) this.#limits = { ...this.#limits, bytes: totalSize(batch) / 2 };
        else throw error;
        return false;
      }
    }
    return true;
  }

  async #reserve(batch: readonly Candidate[]): Promise<Reservation | undefined> {
    const access = { client: this.#client, timeoutMs: this.#options.timeoutMs };
    const reservation = await prepareReservation(batch, this.#live, access);
    if (reservation?.hasUnexplainedBit !== true || this.#hasAwaitedAllocations) return reservation;
    this.#hasAwaitedAllocations = true;
    await this.#pause(allocationDelayMs);
    return prepareReservation(batch, this.#live, access);
  }

  async #commit(batch: readonly Candidate[], plan: Plan): Promise<boolean> {
    const reservation = await this.#reserve(batch);
    if (reservation === undefined) return this.#countConflict();
    const keepsCompression = readsCompressed(this.#live.servers);
    const puts = batch.map((candidate) => ({
      key: keyBytes(candidate.key),
      value: this.#valueOf(candidate, plan, keepsCompression),
      lease: this.#live.leases.has(candidate.lease) ? candidate.lease : 0n,
    }));
    const isAbsent = { target: Compare_CompareTarget.CREATE, result: Compare_CompareResult.EQUAL, createRevision: 0n };
    const request = TxnRequest.fromPartial({
      compare: [...puts.map(({ key }) => ({ key, ...isAbsent })), ...reservation.conditions],
      success: [...puts, ...reservation.puts].map((requestPut) => ({ requestPut })),
      failure: puts.map(({ key }) => ({ requestRange: { key } })),
    });
    const options = { timeoutMs: this.#options.timeoutMs, isRepeatable: true };
    const { succeeded, responses, header } = await this.#client.call(methods.txn, request, options);
    const revision = header?.revision ?? 0n;
    const stored = succeeded
      ? puts.map((put) => ({ ...put, createRevision: revision, modRevision: revision }))
      : responses.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
    if (stored.length === 0) return this.#countConflict();
    this.#conflicts = 0;
    for (const kv of stored) this.#live.add(kv);
    // If a response was lost, the repeated transaction finds the values of the first.
    const isWritten =
      stored.length === puts.length && stored.every(({ value }, at) => equalBytes(value, puts[at].value));
    if (isWritten) for (const candidate of batch) this.written.add(candidate);
    this.#onWritten?.(this.written.size);
    return isWritten;
  }

  #valueOf(candidate: Candidate, { uids, reencrypted }: Plan, keepsCompression: boolean): Uint8Array {
    const { key, value: stored = emptyBytes, facts, pinnedUids } = candidate;
    const value =
      facts === undefined || facts.isEncrypted
        ? stored
        : replaceUids(keepsCompression || !isCompressed(stored) ? stored : decompress(stored), (uid) =>
            pinnedUids.has(uid) ? uid : (uids.get(uid) ?? uid),
          );
    const model = reencrypted.get(candidate);
    if (model === undefined) return value;
    const randomBytes = (length: number): Uint8Array => this.#options.random.bytes(length);
    return this.#live.reading.decryptor!.encryptLike(model, { key: keyBytes(key), value }, randomBytes);
  }

  #countConflict(): false {
    if (++this.#conflicts < conflictsMax) return false;
    throw new Error(`Services changed during each of ${conflictsMax} attempts to reserve an address`);
  }
}

function assertSafe({ restored }: Plan, batched: readonly Candidate[], live: LiveState): void {
  const remaining = new Set(restored);
  for (const candidate of batched) {
    const isPlanned = remaining.delete(candidate);
    assert(isPlanned, "undelete writes only planned keys, each once");
    assert(candidate.value !== undefined, "undelete writes only values that it has read");
    assert(!live.objects.has(candidate.key), "undelete writes no key that it knows to exist");
  }
  assert(remaining.size === 0, "undelete writes every planned key");
}

export function isTooLarge(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const isMessageLimit = error.code === Code.ResourceExhausted && error.description.includes("larger than max");
  return isMessageLimit || error.description === reasons.requestTooLarge.message;
}
