/** A watcher that resumes whenever its stream ends, moves between members, and requests progress notifications. */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { KeyRange } from "../history/history.ts";
import { type RecordingClient, resumeRevision } from "../history/recorder.ts";

export interface WatcherParts {
  readonly id: number;
  /** The index into `ranges`; the first range covers all keys. */
  readonly position: number;
  readonly random: SeededRandom;
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

const ranges: readonly KeyRange[] = [{ key: "a", end: "z" }, { key: "key-0", end: "key-4" }, { key: "key-2" }];
/** The mean time after which the watcher cancels its stream and reconnects. */
const lifetimeMeanMs = 12_000;

export async function runWatcher({ id, position, random, connect, sleep, isOver }: WatcherParts): Promise<void> {
  const range = ranges[position % ranges.length];
  // The first watcher sees every event from revision 1, which shows the linearizability search which unknown writes
  // took effect.
  let startRevision = position === 0 || random.below(2) === 0 ? 1 : 0;
  while (!isOver()) {
    const client = connect(random.below(1_000));
    const watch = client.watch(range, { watcher: id, startRevision, withPrevious: random.below(2) === 0 });
    let hasEnded = false;
    void watch.ended.then(() => (hasEnded = true));
    const lifetimeMs = -Math.log(1 - random.float()) * lifetimeMeanMs;
    for (let elapsedMs = 0; elapsedMs < lifetimeMs && !hasEnded && !isOver(); elapsedMs += 250) {
      await sleep(250);
      if (random.float() < 0.1) watch.requestProgress();
    }
    if (isOver()) return; // leave the watch open, so that it receives the remaining events
    watch.cancel();
    startRevision = resumeRevision(watch.record);
    // Sometimes resume from an earlier revision, which the server must read from its history.
    if (random.float() < 0.2) startRevision = Math.max(1, startRevision - random.below(40));
    await sleep(random.float() * 300);
  }
}
