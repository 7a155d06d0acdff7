/** Seeded choices. */
import { SeededRandom } from "../../../src/platform/virtual/random.ts";
import type { Message, Value } from "../message.ts";

export type Weighted<Result> = readonly (readonly [weight: number, draw: () => Result])[];

export class Dice extends SeededRandom {
  chance(probability: number): boolean {
    return this.float() < probability;
  }

  pick<Item>(items: readonly Item[]): Item {
    return items[this.below(items.length)];
  }

  weighted<Result>(choices: Weighted<Result>): Result {
    let rest = this.float() * choices.reduce((sum, [weight]) => sum + weight, 0);
    return (choices.find(([weight]) => (rest -= weight) < 0) ?? choices[0])[1]();
  }

  /** Between `min` and `max` items, inclusive. */
  list<Item>(min: number, max: number, draw: () => Item): Item[] {
    return Array.from({ length: min + this.below(max - min + 1) }, draw);
  }

  /** The value of an optional field. */
  maybe<Result extends Value>(probability: number, draw: () => Result): Result | undefined {
    return this.chance(probability) ? draw() : undefined;
  }

  flag(probability: number): true | undefined {
    return this.chance(probability) ? true : undefined;
  }

  /** One of `count` enum values, or rarely a number outside the enum. */
  enumValue(count: number, unknownProbability = 0.02): number {
    return this.chance(unknownProbability) ? this.pick([count, 99, -1]) : this.below(count);
  }
}

/** A request without the step's caller and member. */
export interface Request {
  readonly call: string;
  readonly request: Message;
}
