/** Deterministic workloads with every kind of write. */
import type { Client, Fields } from "../../src/client/tools/client.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { methods, type Method } from "../../src/client/methods.ts";
import { Code, reasons } from "../../src/wire/errors.ts";
import type { RequestOp, TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, put } from "../support/client.ts";
import { defaultTimeoutMs } from "../support/process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };

/** A client, or the retrying wrapper that {@link retrying} returns. */
export type Caller = Pick<Client, "call">;

/** Errors that, on a retry, mean that an earlier attempt succeeded. */
const alreadyApplied: ReadonlySet<string> = new Set([
  reasons.leaseExists.message,
  reasons.leaseNotFound.message,
  reasons.compacted.message,
]);

/**
 * Retries requests that fail because the leader was lost, as happens on a busy machine. Use it only for writes that may
 * be applied twice and whose response does not matter after a retry.
 */
export function retrying(client: Client): Caller {
  return {
    async call<Request, Response>(method: Method<Request, Response>, fields: Fields<Request>): Promise<Response> {
      const deadline = performance.now() + defaultTimeoutMs;
      for (let attempt = 1; ; attempt++) {
        try {
          return await client.call(method, fields, callOptions);
        } catch (error) {
          if (!(error instanceof ClientError)) throw error;
          if (attempt > 1 && alreadyApplied.has(error.description)) return method.response.decode(new Uint8Array(0));
          if (error.code !== Code.Unavailable || performance.now() > deadline) throw error;
        }
      }
    },
  };
}

/** Leases with keys, overwrites, single and range deletes, a transaction, a revoked lease, and a compaction in between. */
export async function mixedLoad(client: Caller, seed: number): Promise<void> {
  const keyAt = (index: number): string => `mixed/${seed}/${String(index).padStart(3, "0")}`;
  const lease = BigInt(0x1000 + seed);
  const revoked = BigInt(0x2000 + seed);
  await client.call(methods.leaseGrant, { ID: lease, TTL: 3600n }, callOptions);
  await client.call(methods.leaseGrant, { ID: revoked, TTL: 3600n }, callOptions);
  for (let index = 0; index < 200; index++) {
    await put(client, keyAt(index % 80), `value ${index}`, index % 7 === 0 ? lease : index % 11 === 0 ? revoked : 0n);
  }
  await client.call(methods.deleteRange, { key: bytes(keyAt(5)) }, callOptions);
  await client.call(methods.deleteRange, { key: bytes(keyAt(10)), rangeEnd: bytes(keyAt(20)) }, callOptions);
  const { header } = await client.call(methods.range, { key: bytes(keyAt(0)), countOnly: true }, callOptions);
  await client.call(methods.leaseRevoke, { ID: revoked }, callOptions);
  await client.call(methods.txn, transaction(keyAt), callOptions);
  await client.call(methods.compact, { revision: header?.revision ?? 0n, physical: true }, callOptions);
  await Promise.all(Array.from({ length: 100 }, (_, index) => put(client, keyAt(index), `again ${index}`)));
  await client.call(methods.deleteRange, { key: bytes(keyAt(40)), rangeEnd: bytes(keyAt(45)) }, callOptions);
}

/** Writes that depend on each other inside one transaction. */
function transaction(keyAt: (index: number) => string): Partial<TxnRequest> {
  const key = (index: number): Uint8Array => bytes(keyAt(index));
  const empty = {
    requestRange: undefined,
    requestPut: undefined,
    requestDeleteRange: undefined,
    requestTxn: undefined,
  };
  const write = (index: number): RequestOp => ({
    ...empty,
    requestPut: {
      key: key(index),
      value: bytes("in a transaction"),
      lease: 0n,
      prevKv: false,
      ignoreValue: false,
      ignoreLease: false,
    },
  });
  const remove: RequestOp = {
    ...empty,
    requestDeleteRange: { key: key(30), rangeEnd: key(33), prevKv: false },
  };
  const nested: RequestOp = { ...empty, requestTxn: { compare: [], success: [write(300), remove], failure: [] } };
  return { success: [write(1), write(2), nested] };
}

/** Small puts, `concurrency` at a time, to trigger Raft snapshots. */
export async function manyPuts(client: Caller, count: number, concurrency = 50): Promise<void> {
  for (let start = 0; start < count; start += concurrency) {
    await Promise.all(
      Array.from({ length: Math.min(concurrency, count - start) }, (_, index) =>
        put(client, `many/${(start + index) % 97}`, `value ${start + index}`),
      ),
    );
  }
}

/** 1 MiB values, to fill more than one WAL segment. */
export async function largePuts(client: Client, count: number): Promise<void> {
  for (let index = 0; index < count; index++)
    await put(client, `large/${index % 10}`, new Uint8Array(1 << 20).fill(index));
}
