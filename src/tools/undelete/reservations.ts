/**
 * Reserves the addresses of restored Services in the transaction that writes them, so that the API server does not allocate
 * them again. An API server that uses IPAddress objects instead of a bitmap creates them as soon as it sees the Service.
 */
import type { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";
import { Compare, Compare_CompareResult, Compare_CompareTarget } from "../../wire/gen/etcdserverpb/rpc.ts";
import { prefixRange } from "../history/history.ts";
import { bitmapNames, maskOf } from "./allocation-bitmap.ts";
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import { type Address, addressText } from "./requirements.ts";
import { keyBytes, keyText } from "../history/scope.ts";

export interface Reservation {
  /** They hold while no Service and no bitmap has changed. */
  readonly conditions: readonly Compare[];
  readonly puts: readonly { readonly key: Uint8Array; readonly value: Uint8Array }[];
  /** A bit was set although no Service has its address: it was leaked, or its Service is about to be written. */
  readonly hasUnexplainedBit: boolean;
}

/** Updates the Services and bitmaps in `live`. @returns undefined if a Service has taken one of the addresses meanwhile. */
export async function prepareReservation(
  batch: readonly Candidate[],
  live: LiveState,
  { client, timeoutMs }: { readonly client: Client; readonly timeoutMs: number },
): Promise<Reservation | undefined> {
  const addresses = batch.flatMap(({ facts }) => facts?.addresses ?? []);
  if (addresses.length === 0) return { conditions: [], puts: [], hasUnexplainedBit: false };
  const ranges = ["services/specs", "ranges"].map((path) => prefixRange(keyBytes(`${live.etcdPrefix}/${path}/`)));
  const conditions: Compare[] = [];
  const wanted = new Set(addresses.map(addressText));
  let isTaken = false;
  for (const range of ranges) {
    const request = { ...range, minModRevision: live.revision + 1n };
    const { kvs, header } = await client.call(methods.range, request, { timeoutMs });
    for (const kv of kvs) {
      live.add(kv);
      isTaken ||= live.objects.get(keyText(kv.key))?.addresses.some((it) => wanted.has(addressText(it))) === true;
    }
    const isUnchanged = { target: Compare_CompareTarget.MOD, result: Compare_CompareResult.LESS };
    conditions.push(Compare.fromPartial({ ...range, ...isUnchanged, modRevision: (header?.revision ?? 0n) + 1n }));
  }
  if (isTaken) return undefined;
  let hasUnexplainedBit = false;
  const puts = [...live.bitmaps].flatMap(([name, bitmap]) => {
    if (bitmap === undefined) return [];
    const mask = addresses.reduce((sum, it) => (isRecordedIn(it, name) ? sum | maskOf(it, bitmap.range) : sum), 0n);
    hasUnexplainedBit ||= (bitmap.bits & mask) !== 0n;
    // Writing unchanged bits too makes a concurrent repair list the Services again, instead of releasing them.
    const key = keyBytes(`${live.etcdPrefix}/ranges/${name}`);
    return mask === 0n ? [] : [{ key, value: bitmap.encode(bitmap.bits | mask) }];
  });
  return { conditions, puts, hasUnexplainedBit };
}

/** Whether the API server will know at once that the address is in use. */
export function canReserve({ kind }: Address, { bitmaps }: LiveState): boolean {
  const isReadable = (name: string): boolean => bitmaps.get(name) !== undefined;
  return bitmapNames[kind].every((name) => isReadable(name) || (kind === "cluster IP" && !bitmaps.has(name)));
}

function isRecordedIn({ kind }: Address, name: string): boolean {
  return bitmapNames[kind].some((each) => each === name);
}
