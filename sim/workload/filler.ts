/** A client that rewrites a few keys with large values until their history fills the quota, and then keeps trying. */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { RecordingClient } from "../history/recorder.ts";

const keyCount = 3;
const valueBytesMax = 16_000;
const pauseMs = 60;
/** Back off after a rejection: each rejected write may have taken effect, which enlarges the linearizability search. */
const rejectedPauseMs = 2_000;

export interface FillerParts {
  readonly id: number;
  readonly random: SeededRandom;
  /** Returns a client of the member that `choice` selects. */
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

export async function fillDatabase({ id, random, connect, sleep, isOver }: FillerParts): Promise<void> {
  for (let writes = 1; !isOver(); writes++) {
    const key = `fill-${id}-${random.below(keyCount)}`;
    const value = `c${id}-${writes}`.padEnd(random.below(valueBytesMax), ".");
    const { kind } = await connect(random.below(1_000)).perform({ kind: "put", key, value });
    await sleep(random.float() * 2 * (kind === "ok" ? pauseMs : rejectedPauseMs));
  }
}
