/** The parts of the store and of the scheduler that watches use. */
import type { Steps, WorkMeter } from "../../base/steps.ts";
import type { Wait } from "../../base/waits.ts";
import type { Store } from "../store.ts";

export type WatchedStore = Pick<Store, "currentRevision" | "compactRevision" | "holdHistory" | "keyValueAt">;

export interface WatchJob {
  cancel(): void;
}

export interface WatchContext {
  readonly store: WatchedStore;
  readonly meter: WorkMeter;
  /** The events of a fragment take fewer bytes than this, unless there is only one. */
  readonly fragmentBytesMax: number;
  /** Wraps `wait` with a timeout. */
  readonly limit: (wait: Wait, timeoutMs: number) => Wait;
  /** Runs `steps` in slices; the first runs after this returns. */
  readonly defer: (operation: string, steps: Steps<void>) => WatchJob;
}
