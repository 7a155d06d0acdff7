/** Connects the watch hub to a member's store and event loop. */
import type { Steps } from "../../../base/steps.ts";
import type { Wait } from "../../../base/waits.ts";
import { WatchHub } from "../../../mvcc/watch/watch-hub.ts";
import type { WatchContext } from "../../../mvcc/watch/watched-store.ts";
import { slicerOf } from "../../../platform/slicer.ts";
import { TimedWait } from "../../../platform/timed-wait.ts";
import type { Member } from "../../contract/member.ts";

/** etcd keeps a fragment below the request limit plus gRPC's overhead. */
const grpcOverheadBytes = 512 * 1024;
/** The header, watch id and flags of a response. */
const responseHeadBytesMax = 64;
/** etcd's period for unsynced watchers. */
const retryMs = 100;

export function createWatchHub(member: Member): WatchHub {
  const hub = new WatchHub(watchContext(member));
  member.store.onCommit = (main, changes) => hub.onCommit(main, changes);
  member.lifecycle.onReloaded = (revision) => hub.resync(revision);
  pollBlockedStreams(hub, member);
  return hub;
}

export function watchContext({ store, platform, config, lifecycle, applyAhead }: Member): WatchContext {
  const slicer = slicerOf(platform.clock);
  function* awaitRead(wait: Wait): Steps<void> {
    const ended = applyAhead.noteWatchRead();
    try {
      yield wait;
    } finally {
      ended();
    }
  }
  /** The backend closes after the member stops. */
  function* whileRunning(steps: Steps<void>): Steps<void> {
    try {
      while (!lifecycle.isStopping) {
        const step = steps.next();
        if (step.done === true) return;
        if (step.value === undefined) yield;
        else yield* awaitRead(step.value);
      }
    } finally {
      steps.return();
    }
  }
  return {
    store,
    meter: slicer.meter,
    fragmentBytesMax: config.maxRequestBytes + grpcOverheadBytes - responseHeadBytesMax,
    limit: (wait, timeoutMs) => new TimedWait(platform.clock, wait, timeoutMs),
    defer: (operation, steps) => slicer.defer(operation, whileRunning(steps), () => undefined),
  };
}

/** A stream reports when it drains, but it can also be blocked by the queues of other streams. */
function pollBlockedStreams(hub: WatchHub, { platform: { clock } }: Member): void {
  let isScheduled = false;
  const polled = (isAnyBlocked: boolean): void => {
    isScheduled = false;
    if (isAnyBlocked) schedule();
  };
  const schedule = (): void => {
    if (isScheduled) return;
    isScheduled = true;
    clock.setTimer(() => slicerOf(clock).start("watch catch-up", hub.retryBlocked(), polled), retryMs);
  };
  hub.onBlocked = schedule;
}
