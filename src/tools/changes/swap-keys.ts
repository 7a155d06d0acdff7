/** Writes plain keys by compare-and-swap. A transaction succeeds only on the planned versions, so it may be repeated. */
import { equalBytes } from "../../base/bytes.ts";
import { isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import type { Client } from "../../client/tools/client.ts";
import { reasons } from "../../wire/errors.ts";
import { Compare_CompareResult, Compare_CompareTarget, TxnRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { keyBytes } from "../history/scope.ts";
import type { Limits } from "../undelete/batches.ts";
import { isTooLarge } from "../undelete/write.ts";
import type { SkipReason, Step } from "./revert-plan.ts";

export interface SwapOptions {
  readonly limits: Limits;
  readonly timeoutMs: number;
  /** Called once for each step, without a reason if its key has the earlier value now. */
  readonly onResult: (step: Step, reason?: SkipReason) => void;
}

/** The key occurs in the comparison, the write and the read of the failure branch. */
const sizeOf = ({ change, target }: Step): number => 3 * change.key.length + (target?.value.length ?? 0) + 64;

/** Keys that fit into one transaction change together. @throws {ClientError} */
export async function swapKeys(client: Client, steps: readonly Step[], options: SwapOptions): Promise<void> {
  let batch: Step[] = [];
  let bytes = 0;
  for (const step of steps) {
    if (batch.length >= options.limits.operations || bytes + sizeOf(step) > options.limits.bytes) {
      await swap(client, batch, options);
      [batch, bytes] = [[], 0];
    }
    batch.push(step);
    bytes += sizeOf(step);
  }
  await swap(client, batch, options);
}

async function swap(client: Client, batch: readonly Step[], options: SwapOptions): Promise<void> {
  if (batch.length === 0) return;
  let rest: readonly Step[] = [];
  try {
    rest = await commit(client, batch, options);
  } catch (error) {
    const isExpired = isClientError(error, reasons.leaseNotFound.message);
    const isOverLimit = isTooLarge(error) || isClientError(error, reasons.tooManyOps.message);
    if (!isExpired && !isOverLimit) throw error;
    if (batch.length === 1) return options.onResult(batch[0], isExpired ? "lease-expired" : "too-large");
    const middle = batch.length >>> 1;
    for (const half of [batch.slice(0, middle), batch.slice(middle)]) await swap(client, half, options);
  }
  await swap(client, rest, options);
}

/** @returns the steps that remain, because other keys of the batch have changed. */
async function commit(client: Client, batch: readonly Step[], { timeoutMs, onResult }: SwapOptions): Promise<Step[]> {
  const keys = batch.map(({ change }) => keyBytes(change.key));
  const request = TxnRequest.fromPartial({
    compare: batch.map(({ live }, at) => ({
      key: keys[at],
      target: Compare_CompareTarget.MOD,
      result: Compare_CompareResult.EQUAL,
      modRevision: live?.modRevision ?? 0n,
    })),
    success: batch.map(({ target }, at) =>
      target === undefined
        ? { requestDeleteRange: { key: keys[at] } }
        : { requestPut: { key: keys[at], value: target.value, lease: target.lease } },
    ),
    failure: keys.map((key) => ({ requestRange: { key } })),
  });
  const { succeeded, responses } = await client.call(methods.txn, request, { timeoutMs, isRepeatable: true });
  return batch.filter((step, at) => {
    const { target, live } = step;
    const found = succeeded ? target : responses[at].responseRange?.kvs.at(0);
    if (!succeeded && found?.modRevision === live?.modRevision) return true;
    // If a response was lost, the repeated transaction finds the values of the first.
    const isWritten =
      found && target ? found.lease === target.lease && equalBytes(found.value, target.value) : found === target;
    onResult(step, isWritten ? undefined : "changed-since-plan");
    return false;
  });
}
