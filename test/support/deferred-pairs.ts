import { Wait } from "../../src/base/waits.ts";
import type { StoreResult } from "../../src/mvcc/read-view.ts";
import { ResponseParts } from "../../src/wire/hot/response-parts.ts";
import type { RangeResponse } from "../../src/wire/hot/types.ts";

/** Copies the chunks. `Wait` markers are skipped, so disk reads block. */
export function bytesOf(chunks: Iterable<Uint8Array | Wait>): Uint8Array[] {
  const copies: Uint8Array[] = [];
  for (const chunk of chunks) if (!(chunk instanceof Wait)) copies.push(new Uint8Array(chunk));
  return copies;
}

/** All chunks, joined. @throws if their size is not the announced one. */
export function joinParts(parts: ResponseParts): Uint8Array {
  const whole = new Uint8Array(Buffer.concat(bytesOf(parts.chunks())));
  if (whole.length !== parts.size) throw new Error(`${whole.length} bytes instead of ${parts.size}`);
  return whole;
}

/** The encoded `kvs` fields of a range, deferred or not. Releases the pin. */
export function encodedPairs({ response, pin }: StoreResult<RangeResponse>): Uint8Array {
  const parts = new ResponseParts();
  parts.addRange({ ...response, more: false, count: 0 }, new Uint8Array(0));
  const whole = joinParts(parts);
  pin?.release();
  return whole;
}
