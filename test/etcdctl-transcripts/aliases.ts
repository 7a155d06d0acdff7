/**
 * Maps recorded values to their values in this run: addresses, because ports must be free, and the IDs derived from
 * them. A single member's peer URL is never dialled, so it advertises the recorded URL and keeps the recorded IDs.
 */
import { deriveClusterId, deriveMemberId } from "../../src/server/consensus/ids.ts";
import type { ServerPlan } from "./transcript.ts";

/** IDs must have 16 hexadecimal digits, so that table columns keep their recorded width. */
const smallestId = 1n << 60n;
const tokensMax = 10_000;

export class Aliases {
  readonly #pairs: (readonly [recorded: string, actual: string])[] = [];

  add(recorded: string, actual: string): void {
    this.#pairs.push([recorded, actual]);
  }

  addId(recorded: bigint, actual: bigint): void {
    this.add(recorded.toString(16), actual.toString(16));
    this.add(String(recorded), String(actual));
  }

  /** Replaces recorded values with this run's values. */
  expand(text: string): string {
    return this.#pairs.reduce((result, [recorded, actual]) => result.replaceAll(recorded, actual), text);
  }

  /** Replaces this run's values with the recorded values. */
  contract(text: string): string {
    return this.#pairs.reduce((result, [recorded, actual]) => result.replaceAll(actual, recorded), text);
  }

  /**
   * Adds the IDs of a cluster whose peer addresses have already been added. Members are listed by ID, so this searches
   * for a cluster token that preserves the recorded order.
   *
   * @returns the token.
   */
  adoptCluster(plans: readonly ServerPlan[]): string {
    const recorded = idsOf(
      plans,
      ({ token }) => token,
      (url) => url,
    );
    for (let attempt = 0; attempt < tokensMax; attempt++) {
      const token = `${plans[0].token}-${attempt}`;
      const actual = idsOf(
        plans,
        () => token,
        (url) => this.expand(url),
      );
      if (actual.some((id) => id < smallestId) || orderOf(actual) !== orderOf(recorded)) continue;
      for (const [index, id] of recorded.entries()) this.addId(id, actual[index]);
      this.addId(deriveClusterId(recorded), deriveClusterId(actual));
      return token;
    }
    throw new Error("no token gives the members their recorded order");
  }
}

function idsOf(
  plans: readonly ServerPlan[],
  tokenOf: (plan: ServerPlan) => string,
  urlOf: (url: string) => string,
): bigint[] {
  return plans.map((plan) => deriveMemberId([urlOf(plan.peer)], tokenOf(plan)));
}

/** The positions, sorted by ascending ID. */
function orderOf(ids: readonly bigint[]): string {
  return [...ids.keys()].sort((a, b) => (ids[a] < ids[b] ? -1 : 1)).join();
}
