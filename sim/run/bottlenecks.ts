/** Lowers the bandwidths of disks and links. */
import type { Bandwidth } from "../../src/platform/virtual/bandwidth.ts";
import type { Bottleneck } from "../plan/load.ts";
import type { World } from "../world/world.ts";

/** Short compared with a heartbeat interval. */
export const quantumMs = 25;

export class Bottlenecks {
  readonly #world: World;
  readonly #bottlenecks: readonly Bottleneck[];
  readonly #lowered = new Set<Bandwidth>();
  /** The normal fsync time of each process whose fsyncs are slow. */
  readonly #syncTimes = new Map<{ syncMs: number }, number>();

  constructor(world: World, bottlenecks: readonly Bottleneck[]) {
    this.#world = world;
    this.#bottlenecks = bottlenecks;
  }

  /** Call it again after a machine was added or booted. */
  apply(): void {
    const { machines, internet } = this.#world;
    for (const { machine: position, diskBytesPerMs, linkBytesPerMs, syncMs } of this.#bottlenecks) {
      const machine = machines.at(position);
      if (machine === undefined) continue;
      this.#lower(machine.drive.bandwidth, diskBytesPerMs);
      for (const { host } of machines.filter((other) => other !== machine)) {
        this.#lower(internet.bandwidth(host, machine.host), linkBytesPerMs);
        this.#lower(internet.bandwidth(machine.host, host), linkBytesPerMs);
      }
      const times = machine.platform?.disk.times;
      if (times === undefined || syncMs === undefined || this.#syncTimes.has(times)) continue;
      this.#syncTimes.set(times, times.syncMs);
      times.syncMs = syncMs;
    }
  }

  remove(): void {
    for (const bandwidth of this.#lowered) bandwidth.bytesPerMs = Infinity;
    for (const [times, syncMs] of this.#syncTimes) times.syncMs = syncMs;
  }

  #lower(bandwidth: Bandwidth, bytesPerMs = Infinity): void {
    bandwidth.bytesPerMs = Math.min(bandwidth.bytesPerMs, bytesPerMs);
    bandwidth.quantumMs = quantumMs;
    this.#lowered.add(bandwidth);
  }
}
