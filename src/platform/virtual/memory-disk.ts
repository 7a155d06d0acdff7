/** An in-memory disk without latency, for members on a real clock. */
import type { Clock } from "../clock.ts";
import { VirtualDisk, type VirtualDrive } from "./index.ts";

export function memoryDisk(drive: VirtualDrive, clock: Clock): VirtualDisk {
  const disk = new VirtualDisk(drive, clock);
  Object.assign(disk.times, { readMs: 0, writeMs: 0, syncMs: 0 });
  return disk;
}
