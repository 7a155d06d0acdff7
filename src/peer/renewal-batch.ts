/**
 * The format of `POST /quorate/leases`, which renews many leases in one request. Upstream etcd lacks this endpoint.
 *
 * Both bodies are lists of big-endian signed 64-bit integers: the lease IDs, and a TTL in seconds for each. A TTL of 0 means that
 * the lease does not exist.
 */
import { asBuffer } from "../base/bytes.ts";
import { EtcdError } from "../wire/errors.ts";

export const renewalBatchPath = "/quorate/leases";
export const renewalBatchMax = 1024;
/** In place of a TTL: the renewal has to wait for a log entry, so it must be sent to `/leases` on its own. */
export const notRenewed = -1;

export function encodeBatch(values: readonly (bigint | number)[]): Uint8Array {
  const bytes = Buffer.alloc(8 * values.length);
  for (const [at, value] of values.entries()) bytes.writeBigInt64BE(BigInt(value), 8 * at);
  return bytes;
}

/** @throws {EtcdError} `unmarshalling`. */
export function decodeBatch(body: Uint8Array): bigint[] {
  if (body.length % 8 !== 0) throw new EtcdError("unmarshalling", { detail: "truncated batch" });
  const bytes = asBuffer(body);
  return Array.from({ length: body.length / 8 }, (_, at) => bytes.readBigInt64BE(8 * at));
}
