/** Many total cluster losses with different disk failures; see sim/run/lost-cluster.ts. */
import { expect, test } from "vitest";
import { type Fate, loseCluster } from "../../sim/run/lost-cluster.ts";

const seeds = 50;

test("every acknowledged write on an intact disk is in the recovered cluster", async () => {
  const seen = new Set<Fate>();
  let recovered = 0;
  let survived = 0;
  for (let seed = 100; seed < 100 + seeds; seed++) {
    const lost = await loseCluster(seed);
    expect(lost.problems, `seed ${seed}: ${lost.fates.join(", ")}`).toEqual([]);
    for (const fate of lost.fates) seen.add(fate);
    if (lost.isRecovered) recovered++;
    survived += lost.survived;
  }
  expect(seen.size).toBe(5);
  expect(recovered).toBeGreaterThan(seeds / 2);
  expect(survived).toBeGreaterThan(seeds);
});
