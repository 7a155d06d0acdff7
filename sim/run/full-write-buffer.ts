/** Reports a member's write buffer as full, as on a slow disk, so that its proposals stay queued while Raft keeps running. */
import type { Backend } from "../../src/storage/backend/backend.ts";
import type { Machine } from "../world/machine.ts";
import type { Undo } from "../world/wrap.ts";

// Typed, so that renaming either property of `Backend` cannot silently disable the fault.
const capacityKey: keyof Backend = "bufferCapacity";
const drainedKey: keyof Backend = "drained";

/** @returns a function that ends the fault. */
export function fillWriteBuffer(machine: Machine): Undo {
  const { member } = machine;
  // Faults may overlap; the first one stays in effect.
  if (member === undefined || Object.hasOwn(member.backend, capacityKey)) return () => undefined;
  let drain = (): void => undefined;
  const drained = new Promise<void>((resolve) => (drain = resolve));
  const { backend, platform } = member;
  Object.defineProperties(backend, {
    [capacityKey]: { value: 0, configurable: true },
    [drainedKey]: { value: () => drained, configurable: true },
  });
  return () => {
    Reflect.deleteProperty(backend, capacityKey);
    Reflect.deleteProperty(backend, drainedKey);
    platform.clock.nextIteration(drain);
  };
}
