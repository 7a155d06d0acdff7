/** Reads a timeline's entries in order, from segments that may overlap, repeat or be corrupt. */
import type { Segment } from "../../backup/repository/keys.ts";
import { downloadSegment, openSegment } from "../../backup/repository/read-segment.ts";
import { isDamage, type Point, pointOf, type Repository } from "../../backup/repository/repository.ts";
import { fingerprintOf, type SegmentContents } from "../../backup/repository/segment.ts";
import { listSegments } from "../../backup/repository/segment-listing.ts";
import { StoreError } from "../../backup/store/object-store.ts";
import { asError } from "../../base/errors.ts";
import { BrokenChainError, missingEntries } from "./broken-chain.ts";

export interface ChainLink extends SegmentContents {
  readonly segment: Segment;
}

export interface ChainOptions {
  readonly timeline: string;
  readonly from: Point;
  /** The chain ends with the first segment that reaches this index. */
  readonly toIndex: number;
  /** Also reads duplicates, and fails on a corrupt segment that another one could replace. */
  readonly isStrict?: boolean;
  readonly onWarning?: ((message: string) => void) | undefined;
}

/** Downloads in flight, which hide the store's latency. */
const prefetchMax = { segments: 16, bytes: 16 << 20 };
/** How many later segments are examined for one that closes a gap. */
const searchSegmentsMax = 10_000;

/**
 * Each link holds only the entries after those of the link before.
 *
 * @throws {BrokenChainError} if entries are proven to be lost, and otherwise the error of the store or the decryption.
 */
export async function* readChain(repository: Repository, options: ChainOptions): AsyncGenerator<ChainLink> {
  const { timeline, toIndex, isStrict = false } = options;
  const { store } = repository;
  let reached = pointOf(options.from);
  let previous: Segment | undefined;
  let problem: Error | undefined;
  let corrupt: Error | undefined;
  /** A segment that may be intact could not be read or decrypted. */
  let unreadable: Error | undefined;
  let searched = 0;
  const broken = (cause: Error, segment?: Segment): Error =>
    new BrokenChainError(cause.message, timeline, reached, { cause, corrupt: segment });
  if (reached.index >= toIndex) return;
  const segments = listSegments(store, timeline, reached.index + 1);
  for await (const { segment, stored } of prefetch(repository, segments, () => problem === undefined, toIndex)) {
    if (segment.index > reached.index && reached.index >= toIndex) return;
    if (segment.index <= reached.index && !isStrict) continue;
    if (segment.first > reached.index + 1) {
      problem ??= new Error(missingEntries(store, timeline, reached.index + 1, segment.first - 1));
      if (++searched > searchSegmentsMax) break;
      continue;
    }
    let contents: SegmentContents;
    try {
      contents = await openSegment(repository, timeline, segment, await stored());
    } catch (error) {
      if (!isDamage(error)) {
        if (isStrict || (error instanceof StoreError && error.isTransient)) throw error;
        unreadable ??= asError(error);
      } else if (isStrict) throw broken(error, segment);
      problem = corrupt ??= asError(error);
      continue;
    }
    if (previous !== undefined && !continues(contents, previous))
      throw broken(new Error(`${store.url}/${segment.key} and ${previous.key} belong to different histories`));
    if (segment.index <= reached.index) continue;
    if (corrupt !== undefined) options.onWarning?.(`${corrupt.message}; another segment replaces it`);
    yield { ...contents, segment, entries: contents.entries.slice(reached.index + 1 - segment.first) };
    reached = { ...pointOf(segment), revision: Math.max(segment.revision, reached.revision) };
    [previous, problem, corrupt, unreadable, searched] = [segment, undefined, undefined, undefined, 0];
    if (reached.index >= toIndex && !isStrict) return;
  }
  if (reached.index < toIndex)
    throw unreadable ?? broken(problem ?? new Error(missingEntries(store, timeline, reached.index + 1, toIndex)));
}

/** By Raft's log matching property, two logs that share one request share everything before it. */
function continues({ entries, previous: fingerprint }: SegmentContents, previous: Segment): boolean {
  const shared = entries[previous.index - entries[0].index];
  return (shared === undefined ? fingerprint : fingerprintOf(shared)) === previous.fingerprint;
}

interface Download {
  readonly segment: Segment;
  readonly stored: () => Promise<Uint8Array>;
}

async function* prefetch(
  repository: Repository,
  segments: AsyncIterable<Segment>,
  isWanted: () => boolean,
  toIndex: number,
): AsyncGenerator<Download> {
  const queue: Download[] = [];
  let bytes = 0;
  for await (const segment of segments) {
    const started = isWanted() && segment.first <= toIndex ? downloadSegment(repository, segment) : undefined;
    // The reader sees the error if it needs this segment.
    started?.catch(() => undefined);
    queue.push({ segment, stored: () => started ?? downloadSegment(repository, segment) });
    bytes += segment.size;
    while (queue.length >= prefetchMax.segments || bytes >= prefetchMax.bytes) {
      const [next] = queue.splice(0, 1);
      bytes -= next.segment.size;
      yield next;
    }
  }
  yield* queue;
}
