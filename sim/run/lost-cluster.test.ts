import { expect, test } from "vitest";
import { loseCluster } from "./lost-cluster.ts";

/** Together these seeds cover all five disk fates. */
const seeds = [3, 7];

test("the recovered cluster has every write on an intact disk, whatever happened to the other disks", async () => {
  let survived = 0;
  for (const seed of seeds) {
    const lost = await loseCluster(seed);
    expect(lost.problems, `seed ${seed}: ${lost.fates.join(", ")}`).toEqual([]);
    expect(lost.isRecovered).toBe(true);
    survived += lost.survived;
  }
  expect(survived).toBeGreaterThan(50);
}, 120_000);
