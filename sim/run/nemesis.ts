/** Injects the faults of a plan, and reverts each one after its duration. */
import { join } from "node:path";
import { disturbReads } from "./disk-reads.ts";
import { fillWriteBuffer } from "./full-write-buffer.ts";
import { loseVolume } from "./lost-volume.ts";
import { exceedQuota } from "./over-quota.ts";
import { restartProxy } from "./proxy-restart.ts";
import { sliceApplies } from "./sliced-apply.ts";
import { slowSyncs } from "./slow-disk.ts";
import { checkDrive } from "./storage-checks.ts";
import { DiskError } from "../../src/platform/disk.ts";
import { FileInode } from "../../src/platform/virtual/drive.ts";
import { FRAME_SIZE, isEndMark, parseRecord, readFrame } from "../../src/storage/wal/record.ts";
import { parseSegmentName } from "../../src/storage/wal/segment.ts";
import type { Link, VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { Violation } from "../history/history.ts";
import { describeFault, type Fault, type LostFile, type Target } from "../plan/plan.ts";
import { dataDir, type Machine } from "../world/machine.ts";
import type { World } from "../world/world.ts";
import type { Operator } from "./operator.ts";

/** Reverts a fault. */
type Revert = () => void;

type Isolation = Pick<Fault & { kind: "isolate" }, "way" | "fromClients" | "forMs">;

export interface NemesisParts {
  readonly world: World;
  readonly operator: Operator;
  /** Appends a line to the event log. */
  readonly logEvent: (line: string) => void;
  readonly report: (violation: Violation) => void;
}

export class Nemesis {
  /** When the last fault ended. That is after {@link end} if a member was still shutting down then. */
  quietSinceMs = Infinity;
  readonly #parts: NemesisParts;
  readonly #reverts = new Set<Revert>();
  #isOver = false;

  constructor(parts: NemesisParts) {
    this.#parts = parts;
  }

  schedule(faults: readonly Fault[]): void {
    const { world, logEvent } = this.#parts;
    for (const fault of faults) {
      world.scheduler.at(fault.atMs, () => {
        if (this.#isOver) return;
        const machine = this.#target("target" in fault ? fault.target : 0);
        logEvent(`${describeFault(fault)}${"target" in fault ? ` (${machine.name})` : ""}`);
        world.note(fault.kind);
        this.#inject(fault, machine);
      });
    }
  }

  /** Reverts all faults and restarts the machines that they took down. */
  end(): void {
    this.#isOver = true;
    for (const revert of this.#reverts) revert();
    this.#reverts.clear();
    const { world } = this.#parts;
    this.quietSinceMs = world.nowMs;
    // Cancel the power failures that are waiting for a disk operation.
    for (const { drive } of world.machines) drive.crashAt(Infinity, () => undefined);
    world.internet.healAll();
  }

  #target(target: Target): Machine {
    const { machines } = this.#parts.operator;
    if (typeof target === "number") return machines[target % machines.length];
    const leader = machines.find((machine) => machine.isServing && machine.member?.raft.isLeader === true);
    const followers = machines.filter((machine) => machine !== leader);
    return { leader, firstFollower: followers.at(0), lastFollower: followers.at(-1) }[target] ?? machines[0];
  }

  #revertAfter(forMs: number, revert: Revert): void {
    const once = (): void => {
      if (!this.#reverts.delete(once)) return;
      if (this.#isOver) this.quietSinceMs = this.#parts.world.nowMs;
      revert();
    };
    this.#reverts.add(once);
    this.#parts.world.scheduler.after(forMs, once);
  }

  #bootAfter(forMs: number, machine: Machine): void {
    this.#revertAfter(forMs, () => {
      if (this.#parts.operator.machines.includes(machine)) void machine.boot();
    });
  }

  #inject(fault: Fault, machine: Machine): void {
    const { operator, world } = this.#parts;
    switch (fault.kind) {
      case "powerFailure":
        machine.powerFail();
        return this.#bootAfter(fault.forMs, machine);
      case "powerFailureAtWrite":
        return this.#failPowerAt(machine, fault.operation, fault.forMs);
      case "blackout":
        for (const one of operator.machines) {
          one.powerFail();
          this.#bootAfter(fault.forMs, one);
        }
        return;
      case "kill":
        machine.kill();
        return this.#bootAfter(fault.forMs, machine);
      case "stop":
        void machine.stop().then(() => this.#bootAfter(fault.forMs, machine));
        return;
      case "pause":
        return this.#pause(machine, fault.forMs);
      case "sleepAlone":
        this.#isolate(machine, { way: "both", fromClients: false, forMs: fault.forMs + fault.aloneMs });
        return this.#pause(machine, fault.forMs);
      case "slicedApply":
        return this.#revertAfter(
          fault.forMs,
          sliceApplies(machine, fault, () => this.#inject({ ...fault, kind: "powerFailure" }, machine)),
        );
      case "slow": {
        const clock = machine.platform?.clock;
        if (clock === undefined) return;
        clock.iterationCostMs = fault.turnCostMs;
        clock.clockReadCostMs = fault.lookCostMs;
        return this.#revertAfter(fault.forMs, () => (clock.iterationCostMs = clock.clockReadCostMs = 0));
      }
      case "drift":
        machine.rate = fault.rate;
        if (machine.platform !== undefined) machine.platform.clock.rate = fault.rate;
        return;
      case "clockJump":
        machine.wallOffsetMs += fault.byMs;
        if (machine.platform !== undefined) machine.platform.clock.wallOffsetMs = machine.wallOffsetMs;
        return;
      case "isolate":
        return this.#isolate(machine, fault);
      case "cut":
        return this.#cut(fault);
      case "split":
        return this.#split(fault.forMs);
      case "badNetwork":
        return this.#degradeNetwork(machine, fault, fault.forMs);
      case "reset":
        return world.internet.reset(machine.host);
      case "proxyRestart":
        return this.#revertAfter(fault.forMs, restartProxy(world, machine, fault.way));
      case "overQuota":
        return this.#revertAfter(
          fault.forMs,
          exceedQuota(operator.machines, (full) => this.#delayAlarm(full)),
        );
      case "slowDisk": {
        const times = machine.platform?.disk.times;
        if (times === undefined) return;
        return this.#revertAfter(fault.forMs, slowSyncs(times, fault.syncMs));
      }
      case "badReads":
        return this.#revertAfter(fault.forMs, disturbReads(machine, fault));
      case "stalledDisk": {
        const disk = machine.platform?.disk;
        if (disk === undefined) return;
        disk.times.isSyncStalled = true;
        return this.#revertAfter(fault.forMs, () => disk.resumeSyncs());
      }
      case "stalledWal":
        return this.#stallWal(machine, fault);
      case "fullDisk": {
        const { drive } = machine;
        drive.capacity = drive.allocated + fault.spareBytes;
        return this.#revertAfter(fault.forMs, () => (drive.capacity = Infinity));
      }
      case "failedSync":
        return this.#failSync(machine.drive, fault.count, fault.forMs);
      case "bitFlip":
        return this.#flipBit(machine, fault.where, fault.forMs);
      case "lostDisk":
        return operator.enqueue(fault.kind, async () => {
          if (!this.#arePeersHealthy(machine)) return;
          machine.kill();
          machine.replaceDrive(world.machines.length * 7 + machine.boots);
          operator.markCorrupt(machine);
          operator.emptied.add(machine);
          operator.replaceLost(machine);
          await Promise.resolve();
        });
      case "lostVolume":
        return operator.enqueue(fault.kind, async () => {
          if (this.#isOver || !operator.machines.includes(machine) || !this.#arePeersHealthy(machine)) return;
          const isolate = (one: Machine, forMs: number): void =>
            this.#isolate(one, { way: "both", fromClients: false, forMs });
          await loseVolume({ ...this.#parts, isolate }, machine, fault);
        });
      case "fullWriteBuffer":
        this.#revertAfter(fault.forMs + 1_000, fillWriteBuffer(machine));
        world.scheduler.after(fault.forMs, () => {
          if (!this.#isOver) this.#inject({ ...fault, kind: "moveLeader" }, machine);
        });
        return;
      case "failpoint": {
        const { failpoints } = machine;
        failpoints?.set(fault.name, fault.terms);
        return this.#revertAfter(fault.forMs, () => failpoints?.clear(fault.name));
      }
      case "moveLeader":
        return operator.enqueue(fault.kind, () => operator.moveLeader(this.#target(fault.to)));
      case "defragment":
        return operator.enqueue(fault.kind, () => {
          this.#failPowerAt(machine, fault.failsAt, fault.forMs);
          return operator.defragment(machine);
        });
      case "compact":
        return operator.enqueue(fault.kind, () => {
          this.#failPowerAt(machine, fault.failsAt, fault.forMs);
          return operator.compact(machine);
        });
      case "lostFile":
        return this.#loseFile(machine, fault.file, fault.forMs);
      case "snapshot":
        return operator.enqueue(fault.kind, () => operator.backUp(machine));
      case "grow":
        return operator.enqueue(fault.kind, () => operator.grow(fault.learnsForMs));
      case "shrink":
        return operator.enqueue(fault.kind, () => operator.shrink(machine));
      case "replace":
        return operator.enqueue(fault.kind, () => operator.replace(machine, false));
      case "compareHashes":
        return operator.enqueue(fault.kind, () => operator.compareHashes());
      case "storeFault":
        return this.#revertAfter(fault.forMs, world.backupStore.inject(fault.fault));
      case "downgrade":
        return operator.enqueue(fault.kind, () => operator.downgrade(fault.forMs));
    }
  }

  /** Keeps the member's proposals queued during a leadership transfer. It bypasses the operator, who may be busy for longer. */
  #delayAlarm(machine: Machine): void {
    this.#revertAfter(1_000, fillWriteBuffer(machine));
    const { member, platform } = this.#target("leader");
    const next = this.#target("lastFollower").member;
    if (next === undefined) return;
    // Other faults can make the transfer fail.
    platform?.clock.nextIteration(() => void member?.moveLeader(next.memberId).catch(() => undefined));
  }

  #stallWal(machine: Machine, { withDatabase, ending, forMs }: Fault & { kind: "stalledWal" }): void {
    const { operator, report } = this.#parts;
    const disk = machine.platform?.disk;
    if (disk === undefined) return;
    disk.stallSyncsBelow(withDatabase ? dataDir : join(dataDir, "member", "wal"));
    this.#revertAfter(forMs, () => {
      if (this.#isOver || ending === "recovery" || disk.isDead || !machine.isServing) return disk.resumeSyncs();
      this.#inject({ kind: ending, atMs: 0, target: 0, forMs: forMs / 2 }, machine);
      const details = operator.isCorrupt(machine) ? [] : checkDrive(machine.drive);
      const message = `the files of ${machine.name} are invalid after a stall and a power failure`;
      if (details.length > 0) report({ checker: "storage", message, details });
    });
  }

  /** @param operation - counted from now; 0 for never. */
  #failPowerAt(machine: Machine, operation: number, forMs: number): void {
    if (operation === 0 || this.#isOver) return;
    machine.powerFailAtOperation(operation, () => {
      this.#parts.logEvent(`[${this.#parts.world.nowMs.toFixed(1)}] ${machine.name} loses power at a disk operation`);
      this.#bootAfter(forMs, machine);
    });
  }

  /** The member then recovers from its WAL, or refuses to start and is replaced. */
  #loseFile(machine: Machine, file: LostFile, forMs: number): void {
    if (!this.#arePeersHealthy(machine) || !machine.isServing) return;
    machine.kill();
    this.#parts.operator.markCorrupt(machine);
    const directory = machine.drive.find(join(dataDir, "member", "snap"));
    if (directory?.kind === "directory") {
      const names = [...directory.current.keys()].sort();
      const name = file === "database" ? "db" : names.filter((one) => one.endsWith(".snap")).at(-1);
      if (name !== undefined) {
        directory.current.delete(name);
        directory.durable.delete(name);
      }
    }
    this.#bootAfter(forMs, machine);
  }

  /** Whether all other members serve, so that losing this one's data is survivable. */
  #arePeersHealthy(machine: Machine): boolean {
    const { operator } = this.#parts;
    return operator.canSurviveLoss && operator.machines.every((one) => one === machine || one.isServing);
  }

  #pause(machine: Machine, forMs: number): void {
    const clock = machine.platform?.clock;
    clock?.pause();
    this.#revertAfter(forMs, () => clock?.resume());
  }

  #isolate(machine: Machine, { way, fromClients, forMs }: Isolation): void {
    const { internet, machines, clientHosts } = this.#parts.world;
    const others = machines.filter((one) => one !== machine).map(({ host }) => host);
    const hosts = fromClients ? [...others, ...clientHosts] : others;
    for (const host of hosts) {
      if (way !== "out") internet.cutOneWay(host, machine.host);
      if (way !== "in") internet.cutOneWay(machine.host, host);
    }
    this.#revertAfter(forMs, () => hosts.forEach((host) => internet.heal(host, machine.host)));
  }

  #cut({ from, to, isOneWay, forMs }: Fault & { kind: "cut" }): void {
    const { internet } = this.#parts.world;
    const [a, b] = [this.#target(from).host, this.#target(to).host];
    if (a === b) return;
    if (isOneWay) internet.cutOneWay(a, b);
    else internet.cut(a, b);
    this.#revertAfter(forMs, () => internet.heal(a, b));
  }

  #split(forMs: number): void {
    const { internet, machines } = this.#parts.world;
    const pair = [this.#target("leader"), this.#target("lastFollower")];
    for (const one of pair) {
      for (const other of machines.filter((machine) => !pair.includes(machine))) {
        internet.cut(one.host, other.host);
        this.#revertAfter(forMs, () => internet.heal(one.host, other.host));
      }
    }
  }

  #degradeNetwork(machine: Machine, { delayMs, jitterMs, lossRate }: Omit<Link, "isCut">, forMs: number): void {
    const { internet, machines } = this.#parts.world;
    const links = machines.flatMap(({ host }) =>
      host === machine.host ? [] : [internet.link(host, machine.host), internet.link(machine.host, host)],
    );
    for (const link of links) Object.assign(link, { delayMs, jitterMs, lossRate });
    this.#revertAfter(forMs, () => {
      for (const link of links) Object.assign(link, { delayMs: undefined, jitterMs: 0, lossRate: 0 });
    });
  }

  #failSync(drive: VirtualDrive, count: number, forMs: number): void {
    let left = count;
    drive.fault = (operation, path) => {
      if (operation !== "sync" || --left > 0) return;
      drive.fault = undefined;
      throw new DiskError("EIO", path, `EIO: i/o error, fdatasync '${path}'`);
    };
    this.#revertAfter(forMs, () => (drive.fault = undefined));
  }

  /** Flips one bit in the data of a WAL record, which is the part that its checksum covers. */
  #flipBit(machine: Machine, where: number, forMs: number): void {
    if (!this.#arePeersHealthy(machine) || !machine.isServing) return;
    machine.kill();
    this.#parts.operator.markCorrupt(machine);
    const walDir = join(dataDir, "member", "wal");
    const directory = machine.drive.find(walDir);
    if (directory?.kind === "directory") {
      const names = [...directory.current.keys()].filter((name) => parseSegmentName(name) !== undefined).sort();
      const inode = directory.current.get(names[Math.floor(where * names.length)] ?? "");
      if (inode instanceof FileInode) flipInRecord(inode, where);
    }
    this.#bootAfter(forMs, machine);
  }
}

/** Flips a bit in one of the records that have data. */
function flipInRecord(file: FileInode, where: number): void {
  const bytes = new Uint8Array(file.current.allocated);
  file.current.read(bytes, 0);
  const spans: { start: number; size: number }[] = [];
  const record = { type: 0, crc: 0, dataStart: 0, dataEnd: 0 };
  for (let offset = 0; offset + FRAME_SIZE <= bytes.length && !isEndMark(bytes, offset);) {
    const { size, padding } = readFrame(bytes, offset);
    const start = offset + FRAME_SIZE;
    parseRecord(bytes, start, start + size, record);
    if (record.dataEnd > record.dataStart) {
      spans.push({ start: record.dataStart, size: record.dataEnd - record.dataStart });
    }
    offset = start + size + padding;
  }
  const span = spans[Math.floor(where * 7919) % Math.max(1, spans.length)];
  if (span === undefined) return;
  const at = span.start + (Math.floor(where * 104_729) % span.size);
  const byte = Uint8Array.of(bytes[at] ^ (1 << (Math.floor(where * 1_299_709) % 8)));
  file.write(byte, at);
  file.commitTo(file.committed + file.pending.length);
}
