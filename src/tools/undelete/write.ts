/**
 * Carries out a plan. Each transaction succeeds only if none of its keys exists, so it never overwrites a key and may be repeated.
 * When a key has appeared meanwhile, or the server's limits are lower than assumed, the remainder is planned again.
 */
import { emptyBytes, equalBytes } from "../../base/bytes.ts";
import type { Client } from "../../client/tools/client.ts";
import { ClientError, isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { Code, reasons } from "../../wire/errors.ts";
import { Compare_CompareResult, Compare_CompareTarget, TxnRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { largestBurst, type Limits, makeBatches, totalSize } from "./batches.ts";
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { makePlan, type Plan, type PlanOptions, type Skipped } from "./plan.ts";
import { keyBytes, keyText } from "./scope.ts";
import { replaceUids } from "./uids.ts";

/** Time for the controllers' caches to receive the restored dependents, before the namespace allows them to create others. */
const cacheDelayMs = 2000;

/** Time for the API server to empty its watch buffers, before several objects of one resource arrive together. */
const drainDelayMs = 100;

export interface WriteOptions extends PlanOptions {
  readonly limits: Limits;
  readonly timeoutMs: number;
}

export class Writer {
  /** Grows with each transaction. */
  readonly written = new Set<Candidate>();
  readonly #client: Client;
  readonly #live: LiveState;
  readonly #options: WriteOptions;
  #limits: Limits;

  constructor(client: Client, live: LiveState, options: WriteOptions) {
    this.#client = client;
    this.#live = live;
    this.#options = options;
    this.#limits = options.limits;
  }

  /** @returns the candidates that were not written. @throws {ClientError} */
  async write(candidates: readonly Candidate[]): Promise<Skipped[]> {
    // The loop terminates, because each further round has fewer absent keys or lower limits.
    for (;;) {
      const plan = makePlan(candidates, this.#live, this.#options);
      const { contents, namespaces } = makeBatches(plan, this.#limits);
      if (!(await this.#writeAll(contents, plan))) continue;
      if (namespaces.length > 0 && [...this.written].some(({ facts }) => facts?.hasStatus === true)) {
        await this.#pause(cacheDelayMs);
      }
      if (await this.#writeAll(namespaces, plan)) return plan.skipped.filter((it) => !this.written.has(it.candidate));
    }
  }

  #pause(ms: number): Promise<void> {
    return new Promise((resolve) => this.#client.channel.clock.setTimer(resolve, ms));
  }

  /** @returns false if the plan is out of date. */
  async #writeAll(batches: readonly (readonly Candidate[])[], plan: Plan): Promise<boolean> {
    for (const batch of batches) {
      if (largestBurst(batch) > 1) await this.#pause(drainDelayMs);
      try {
        if (!(await this.#commit(batch, plan))) return false;
      } catch (error) {
        if (batch.length === 1) throw error;
        if (isClientError(error, reasons.tooManyOps.message)) {
          this.#limits = { ...this.#limits, operations: Math.ceil(batch.length / 2) };
        } else if (isTooLarge(error)) this.#limits = { ...this.#limits, bytes: totalSize(batch) / 2 };
        else throw error;
        return false;
      }
    }
    return true;
  }

  async #commit(batch: readonly Candidate[], { uids }: Plan): Promise<boolean> {
    const puts = batch.map(({ key, value = emptyBytes, lease, facts, pinnedUids }) => ({
      key: keyBytes(key),
      value:
        facts === undefined || facts.isEncrypted
          ? value
          : replaceUids(value, (uid) => (pinnedUids.has(uid) ? uid : (uids.get(uid) ?? uid))),
      lease: this.#live.leases.has(lease) ? lease : 0n,
    }));
    const isAbsent = { target: Compare_CompareTarget.CREATE, result: Compare_CompareResult.EQUAL, createRevision: 0n };
    const request = TxnRequest.fromPartial({
      compare: puts.map(({ key }) => ({ key, ...isAbsent })),
      success: puts.map((requestPut) => ({ requestPut })),
      failure: puts.map(({ key }) => ({ requestRange: { key } })),
    });
    const options = { timeoutMs: this.#options.timeoutMs, isRepeatable: true };
    const { succeeded, responses } = await this.#client.call(methods.txn, request, options);
    const stored = succeeded ? puts : responses.flatMap(({ responseRange }) => responseRange?.kvs ?? []);
    for (const { key, value } of stored) this.#live.add(keyText(key), value);
    // If a response was lost, the repeated transaction finds the values of the first.
    const isWritten =
      stored.length === puts.length && stored.every(({ value }, at) => equalBytes(value, puts[at].value));
    if (isWritten) for (const candidate of batch) this.written.add(candidate);
    return isWritten;
  }
}

function isTooLarge(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  const isMessageLimit = error.code === Code.ResourceExhausted && error.description.includes("larger than max");
  return isMessageLimit || error.description === reasons.requestTooLarge.message;
}
