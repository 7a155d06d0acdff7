/** Which members run with `--quorate-apply-ahead`, and stalls that end in a power loss while they have applied ahead. */
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { Fault, Plan, Target } from "./plan.ts";

/** Tests and CI steps name lower seeds for what their runs contain. */
const firstSeed = 2_000;
const firstMs = 2_000;
const targets: readonly Target[] = ["leader", "firstFollower", "lastFollower"];
const endings = ["recovery", "powerFailure", "powerFailure", "blackout"] as const;

/** One run in two has them. They use a separate random stream, so the rest of the plan is unaffected. */
export function drawApplyAhead(
  seed: number,
  durationMs: number,
  requested: boolean | undefined,
): Pick<Plan, "applyAhead" | "faults"> {
  const random = new SeededRandom(seed ^ 0xa4ead);
  const isDrawn = random.below(2) === 0 && seed >= firstSeed;
  if (!(requested ?? isDrawn)) return { faults: [] };
  const isUniform = random.below(2) === 0;
  const applyAhead = Array.from({ length: 5 }, (_, member) => isUniform || member === 0 || random.below(2) === 0);
  const faults: Fault[] = [];
  for (let atMs = firstMs + random.below(2_000); atMs < durationMs;) {
    const forMs = 200 + random.below(random.below(4) === 0 ? 6_000 : 1_500);
    const stall = { kind: "stalledWal", atMs, forMs, withDatabase: random.below(4) === 0 } as const;
    const ending = endings[random.below(endings.length)];
    const first = random.below(targets.length);
    faults.push({ ...stall, target: targets[first], ending });
    // These stalls end later, unless the blackout ends them.
    const others = random.below(4) === 0 ? targets.filter((_, position) => position !== first) : [];
    for (const target of others) faults.push({ ...stall, target, forMs: forMs + 1, ending: "recovery" });
    atMs += forMs + 2_000 + random.below(4_000);
  }
  return { applyAhead, faults };
}
