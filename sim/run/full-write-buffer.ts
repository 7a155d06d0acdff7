/** Reports a member's write buffer as full, as on a slow disk, so that its proposals stay queued while Raft keeps running. */
import type { Machine } from "../world/machine.ts";
import type { Undo } from "../world/wrap.ts";

/** @returns a function that ends the fault. */
export function fillWriteBuffer(machine: Machine): Undo {
  const { member } = machine;
  // Faults may overlap; the first one stays in effect.
  if (member === undefined || Object.hasOwn(member.backend, "room")) return () => undefined;
  let drain = (): void => undefined;
  const drained = new Promise<void>((resolve) => (drain = resolve));
  const { backend, platform } = member;
  Object.defineProperties(backend, {
    room: { value: 0, configurable: true },
    drained: { value: () => drained, configurable: true },
  });
  return () => {
    Reflect.deleteProperty(backend, "room");
    Reflect.deleteProperty(backend, "drained");
    platform.clock.nextTurn(drain);
  };
}
