/**
 * Tests whether older backups have any version of some keys, without a replay. A key that existed is in a base, or a later entry
 * puts it. So a mistyped name costs a scan of the rows and entries, and even that stops at a limit.
 */
import type { Base } from "../../backup/repository/keys.ts";
import type { Repository } from "../../backup/repository/repository.ts";
import { getMetadata } from "../../backup/repository/snapshots.ts";
import { scanBucket } from "../../offline/inspect/database.ts";
import { readChain } from "../../offline/restore/segment-chain.ts";
import { isRequest } from "../../backup/repository/segment.ts";
import { decodeEntryRequest } from "../../server/apply/entry-request.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import type { Tx } from "../../storage/bbolt/tx.ts";
import { decodeKeyValue } from "../../wire/hot/key-value.ts";
import type { TxnRequest } from "../../wire/hot/types.ts";
import { isInRange, type KeySelection } from "./history.ts";
import type { Span } from "./spans.ts";

export interface TraceSearch {
  readonly repository: Repository;
  readonly spans: readonly Span[];
  /** The result is valid until the next call. */
  readonly openBase: (base: Base) => Promise<Tx>;
  /** After two bases with their changes, no further one is begun once this many stored bytes were read. */
  readonly bytesMax: number;
}

export interface Trace {
  /** `stopped`: the backups before `revision` were not searched. `found`: the keys occur at about `revision`. */
  readonly outcome: "found" | "none" | "stopped";
  readonly revision: number;
}

/** Opening a segment takes about as long as scanning this much of a base. */
const segmentBytesMin = 64 << 10;

/** Searches the revisions before `before`, newest first. */
export async function findTrace(search: TraceSearch, { range, filter }: KeySelection, before: number): Promise<Trace> {
  const { repository, openBase, bytesMax } = search;
  const isSelected = (key: Uint8Array): boolean => isInRange(range, key) && filter?.(key) !== false;
  let bytes = 0;
  let count = 0;
  let searched = before;
  for (const span of search.spans.toSorted((a, b) => b.to - a.to)) {
    const { summary } = span;
    const bases = summary?.bases.filter(({ revision }) => span.from <= revision && revision <= span.to) ?? [
      span.snapshot!,
    ];
    for (const [at, base] of [...bases.entries()].reverse()) {
      if (base.revision >= before && (at > 0 || (await oldestOf(repository, span, base)) >= before)) continue;
      if (count++ >= 2 && bytes >= bytesMax) return { outcome: "stopped", revision: searched };
      if (hasRow(await openBase(base), isSelected)) return { outcome: "found", revision: base.revision };
      bytes += base.size;
      searched = Math.min(searched, base.revision);
      if (summary === undefined || base.revision >= Math.min(before, span.to)) continue;
      const chain = { timeline: summary.timeline.id, from: base, toIndex: summary.head?.index ?? 0 };
      for await (const { segment, entries } of readChain(repository, chain)) {
        if (entries.some((entry) => isRequest(entry) && puts(entry.data, isSelected)))
          return { outcome: "found", revision: segment.revision };
        bytes += Math.max(segment.size, segmentBytesMin);
        if (segment.revision >= Math.min(before, bases.at(at + 1)?.revision ?? span.to)) break;
      }
    }
  }
  return { outcome: "none", revision: searched };
}

async function oldestOf({ store }: Repository, span: Span, { key }: Base): Promise<number> {
  return Math.max(
    1,
    span.summary === undefined ? span.oldest : ((await getMetadata(store, key))?.compactRevision ?? 0),
  );
}

function hasRow(tx: Tx, isSelected: (key: Uint8Array) => boolean): boolean {
  let isFound = false;
  scanBucket(tx, buckets.key.bytes, (_, row) => !(isFound = isSelected(decodeKeyValue(row).key)));
  return isFound;
}

/** Both branches of a transaction count. */
function puts(data: Uint8Array, isSelected: (key: Uint8Array) => boolean): boolean {
  const inTxn = ({ success, failure }: TxnRequest): boolean =>
    [...success, ...failure].some((op) =>
      op.kind === "put" ? isSelected(op.put.key) : op.kind === "txn" && inTxn(op.txn),
    );
  const request = decodeEntryRequest(data);
  return request.kind === "put" ? isSelected(request.put.key) : request.kind === "txn" && inTxn(request.txn);
}
