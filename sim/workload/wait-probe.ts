/** Sends small puts to one member, like a controller that renews its lease, and records how long each takes to succeed. */
import type { WaitRecord } from "../history/load-history.ts";
import type { RecordingClient } from "../history/recorder.ts";

const pauseMs = 400;

export interface WaitProbeParts {
  readonly member: string;
  readonly client: RecordingClient;
  readonly now: () => number;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isServing: () => boolean;
  /** Changes with each start of the member. */
  readonly process: () => object | undefined;
  readonly isOver: () => boolean;
}

/** A wait includes the retries after errors. */
export async function probeWaits(parts: WaitProbeParts): Promise<WaitRecord[]> {
  const { member, client, now, sleep, isServing, process, isOver } = parts;
  const waits: WaitRecord[] = [];
  for (let puts = 1, startMs = now(); !isOver(); puts++) {
    const request = { kind: "put", key: `probe-${member}`, value: `c${client.id}-${member}-${puts}` } as const;
    const addressed = isServing() ? process() : undefined;
    const isWritten = addressed !== undefined && (await client.perform(request)).kind === "ok";
    const endMs = now();
    // After a power failure, nothing closes the connection, so the call ends with the client's own timeout.
    if (!isWritten && addressed !== undefined && process() !== addressed) startMs = endMs;
    await sleep(pauseMs);
    if (isWritten || isOver()) waits.push({ member, startMs, endMs });
    if (isWritten) startMs = now();
  }
  return waits;
}
