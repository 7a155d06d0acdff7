/** The eight forms in which watchers receive events: with or without the previous pair, puts, and deletes. */
import { EventType } from "../../wire/hot/types.ts";
import type { Change, ChangeKind } from "../change.ts";

const withPrevious = 1;
const withoutPuts = 2;
const withoutDeletes = 4;

export const variantCount = 8;
/** In a set of variants, bit `n` stands for variant `n`. */
export const variantsWithPrevious = 0b1010_1010;

export function variantOf(options: { prevKv: boolean; noPut: boolean; noDelete: boolean }): number {
  return (
    (options.prevKv ? withPrevious : 0) | (options.noPut ? withoutPuts : 0) | (options.noDelete ? withoutDeletes : 0)
  );
}

export function hasPrevious(variant: number): boolean {
  return (variant & withPrevious) !== 0;
}

export function passesFilter(kind: ChangeKind, variant: number): boolean {
  return (variant & (kind === "put" ? withoutPuts : withoutDeletes)) === 0;
}

export function eventTypeOf({ kind }: Change): EventType {
  return kind === "put" ? EventType.Put : EventType.Delete;
}
