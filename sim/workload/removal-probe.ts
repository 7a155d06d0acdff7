/**
 * Clients that keep using a member during and after its removal. The other workloads block on a write or fail over at the
 * first error, so they rarely read from a removed member in the second before it exits.
 */
import type { Request } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";

const key = "removal-probe";
const readIntervalMs = 50;
const writeIntervalMs = 200;

export interface RemovalProbeParts {
  /** Makes the written values unique. */
  readonly name: string;
  readonly removed: RecordingClient;
  readonly remaining: RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

/** Reads from the removed member what is written through a remaining member. */
export async function probeRemoval({ name, removed, remaining, sleep, isOver }: RemovalProbeParts): Promise<void> {
  const repeat = async (client: RecordingClient, intervalMs: number, next: () => Request): Promise<void> => {
    while (!isOver()) {
      await client.perform(next());
      await sleep(intervalMs);
    }
  };
  let writes = 0;
  await Promise.all([
    repeat(removed, readIntervalMs, () => ({ kind: "range", key })),
    repeat(remaining, writeIntervalMs, () => ({ kind: "put", key, value: `${name}-${++writes}` })),
  ]);
}
