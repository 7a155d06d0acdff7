/** Measures several servers in alternating rounds, and summarizes the rounds. */
import { median } from "./quantiles.ts";
import { format } from "./report.ts";
import type { Contender } from "./servers.ts";

export type Server = readonly [label: string, contender: Contender];

/** One load on one server in one round. `--json` writes a list of these. */
export interface Sample {
  readonly load: string;
  /** `quorate`, `etcd`, `baseline`, or `quorate on vX.Y.Z`. */
  readonly server: string;
  /** By the name of the figure. */
  readonly values: Readonly<Record<string, number>>;
}

/** Every second round reverses the order, so that a drift in the machine's speed affects all servers alike. */
export async function alternate(
  servers: readonly Server[],
  rounds: number,
  runRound: (server: Server) => AsyncIterable<Sample>,
): Promise<Sample[]> {
  const samples: Sample[] = [];
  for (let round = 1; round <= rounds; round++) {
    for (const server of round % 2 === 1 ? servers : servers.toReversed()) {
      for await (const sample of runRound(server)) {
        const values = Object.entries(sample.values).map(([name, value]) => `${format(value)} ${name}`);
        console.log(`round ${round}/${rounds}, ${sample.server}, ${sample.load}: ${values.join(", ")}`);
        samples.push(sample);
      }
    }
  }
  return samples;
}

/** @returns one value per round. */
export function valuesOf(samples: readonly Sample[], server: string, load: string, figure: string): number[] {
  return samples.flatMap((each) => (each.load === load && each.server === server ? (each.values[figure] ?? []) : []));
}

/** The median and, for several values, their range. */
export function summary(values: readonly number[]): string {
  const range = values.length > 1 ? ` (${format(Math.min(...values))}-${format(Math.max(...values))})` : "";
  return format(median(values)) + range;
}
