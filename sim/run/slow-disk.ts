/** Makes fsync slow. Faults may overlap and end in any order; the newest active one is in effect. */
import type { Undo } from "../world/wrap.ts";

interface SyncTime {
  syncMs: number;
}

/** For each disk: its normal time, followed by those of the active faults. */
const stacks = new WeakMap<SyncTime, SyncTime[]>();

/** @returns a function that ends the fault. Call it once. */
export function slowSyncs(times: SyncTime, syncMs: number): Undo {
  const stack = stacks.get(times) ?? [{ syncMs: times.syncMs }];
  stacks.set(times, stack);
  const fault = { syncMs };
  stack.push(fault);
  times.syncMs = syncMs;
  return () => {
    stack.splice(stack.indexOf(fault), 1);
    times.syncMs = stack[stack.length - 1].syncMs;
  };
}
