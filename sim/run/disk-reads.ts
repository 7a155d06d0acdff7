/** Makes reads of the database slow, unordered, hung or failing. */
import { DiskError } from "../../src/platform/disk.ts";
import type { Fault } from "../plan/plan.ts";
import type { Machine } from "../world/machine.ts";
import type { Undo } from "../world/wrap.ts";

/** A member may exit with this error, wherever it surfaces. */
export class FailedRead extends DiskError {
  readonly exit: () => void;

  constructor(path: string, exit: () => void) {
    super("EIO", path, `EIO: i/o error, read '${path}'`);
    this.exit = exit;
  }
}

/** @returns a function that ends the fault. */
export function disturbReads(machine: Machine, fault: Fault & { kind: "badReads" }): Undo {
  const { platform } = machine;
  if (platform === undefined) return () => undefined;
  const { disk, random } = platform;
  let count = 0;
  disk.readDelay = (path) => {
    if (++count !== fault.atRead) return random.float() * fault.delayMs;
    if (fault.outcome === "hangs") return fault.forMs;
    const error: FailedRead = new FailedRead(path, () => machine.exitWith(platform, error));
    throw error;
  };
  return () => (disk.readDelay = undefined);
}
