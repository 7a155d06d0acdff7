/** The error for entries that are proven to be lost. A failed request or a wrong identity never leads to it. */
import { Refusal } from "../../backup/judgement/refusal.ts";
import { changesFolder, type Segment } from "../../backup/repository/keys.ts";
import { describePoint, type Point } from "../../backup/repository/repository.ts";
import type { ObjectStore } from "../../backup/store/object-store.ts";

/** The error message ends with the last restorable point. */
export class BrokenChainError extends Refusal {
  override readonly name = "BrokenChainError";
  /** The segment that is listed, but corrupt. */
  readonly corrupt: Segment | undefined;
  readonly timeline: string;
  /** The last restorable point before the loss. */
  readonly last: Point;

  constructor(
    problem: string,
    timeline: string,
    last: Point,
    options?: ErrorOptions & { readonly corrupt?: Segment | undefined },
  ) {
    super(
      `${problem}. The last restorable point before it is ${describePoint(last)} ` +
        `(--timeline ${timeline} --to-index ${last.index})`,
      [{ description: describePoint(last), flags: { timeline, "to-index": last.index } }],
      options,
    );
    this.corrupt = options?.corrupt;
    this.timeline = timeline;
    this.last = last;
  }
}

/** The broken chain that `error` is, or that caused it. */
export function brokenChainIn(error: unknown): BrokenChainError | undefined {
  if (error instanceof BrokenChainError) return error;
  return error instanceof Error ? brokenChainIn(error.cause) : undefined;
}

export function missingEntries(store: ObjectStore, timeline: string, first: number, last: number): string {
  return `the segment with entries ${first} to ${last} is missing from ${store.url}/${changesFolder(timeline)}`;
}
