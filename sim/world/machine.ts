/**
 * A simulated machine: a persistent drive and host name, and a member process that starts and stops. The process runs
 * the production server from flag parsing on, without the command line's `main`.
 *
 * ```text
 *            boot                        serves
 *   down ------------> starting ------------------------> serving
 *    ^                    |                                  |
 *    +--- powerFail: data not yet fsynced may be lost -------+
 *    +--- kill: like kill -9; written data survives ---------+
 *    +--- stop: graceful shutdown ---------------------------+
 *    +--- exit: failed start, fatal error, removal or bug ---+
 * ```
 */
// A member loads these on demand. They must be loaded already, because virtual time does not wait for the module loader.
// oxlint-disable-next-line import/no-unassigned-import
import "../../src/backup/continuous/member-backup.ts";
// oxlint-disable-next-line import/no-unassigned-import
import "../../src/embed/auto-join-host.ts";
import type { MemberBackup } from "../../src/backup/continuous/member-backup.ts";
import { asError } from "../../src/base/errors.ts";
import { Failpoints } from "../../src/base/failpoints.ts";
import { parseArguments } from "../../src/embed/settings/parse.ts";
import { type RunningMember, runMember } from "../../src/embed/run-member.ts";
import { resolveSettings } from "../../src/embed/settings/settings.ts";
import {
  CrashedError,
  createVirtualPlatform,
  type Scheduler,
  type VirtualClock,
  VirtualDrive,
  type VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";
import type { MemoryBudget } from "../../src/server/contract/memory-budget.ts";
import type { Member } from "../../src/server/contract/member.ts";
import type { BackupStore } from "./backup-store.ts";
import { SimLog } from "./sim-log.ts";

export const dataDir = "/etcd";

/** Why a process exited on its own. */
export type Ending =
  /** An unhandled error. */
  | { readonly kind: "bug"; readonly error: unknown }
  /** A fatal error, such as a disk failure. */
  | { readonly kind: "fatal"; readonly error: Error }
  /** It refused to start. */
  | { readonly kind: "refused"; readonly error: Error }
  | { readonly kind: "removed" }
  /** A failpoint crashed it. */
  | { readonly kind: "panic"; readonly error: Error };

export interface MachineOptions {
  readonly name: string;
  readonly host: string;
  readonly scheduler: Scheduler;
  readonly internet: VirtualInternet;
  readonly backupStore: BackupStore;
  readonly seed: number;
  /** Called when the process has exited on its own. */
  readonly onEnd: (machine: Machine, ending: Ending) => void;
  readonly verbose?: boolean | undefined;
  /** Replaces parts of the memory budget, which no flag makes this small. */
  readonly memory?: Partial<MemoryBudget> | undefined;
}

interface Process {
  readonly platform: VirtualPlatform;
  readonly failpoints: Failpoints;
  running: RunningMember | undefined;
  /** Settles when the member serves or has failed to start. */
  readonly started: Promise<void>;
  isStopping: boolean;
}

export class Machine {
  readonly name: string;
  readonly host: string;
  readonly log: SimLog;
  drive: VirtualDrive;
  /** Flags of the next boot. */
  flags: readonly string[] = [];
  /** The wall clock offset and the clock rate; both persist across restarts. */
  wallOffsetMs = 0;
  rate = 1;
  boots = 0;
  /** Called before each process starts. `started` settles when it serves or has ended. */
  onBoot: ((clock: VirtualClock, started: Promise<void>) => void) | undefined;
  readonly #options: MachineOptions;
  #process: Process | undefined;

  constructor(options: MachineOptions) {
    this.#options = options;
    this.name = options.name;
    this.host = options.host;
    this.log = new SimLog(() => options.scheduler.nowMs, options.verbose === true ? "info" : "warn");
    this.drive = new VirtualDrive({ seed: options.seed });
  }

  get clientUrl(): string {
    return `http://${this.host}:2379`;
  }

  get peerUrl(): string {
    return `http://${this.host}:2380`;
  }

  get isUp(): boolean {
    return this.#process !== undefined;
  }

  get isServing(): boolean {
    return this.#process?.running !== undefined && !this.#process.isStopping;
  }

  get member(): Member | undefined {
    return this.#process?.running?.member;
  }

  get backup(): MemberBackup | undefined {
    return this.#process?.running?.backups?.continuous;
  }

  get platform(): VirtualPlatform | undefined {
    return this.#process?.platform;
  }

  get failpoints(): Failpoints | undefined {
    return this.#process?.failpoints;
  }

  /** Starts the process. The promise settles when the member serves or has exited. */
  boot(): Promise<void> {
    if (this.#process !== undefined) return this.#process.started;
    const { scheduler, internet, host, seed } = this.#options;
    this.boots += 1;
    const failpoints = this.#failpointsOfBoot();
    const platform = createVirtualPlatform({
      scheduler,
      drive: this.drive,
      internet,
      host,
      seed: seed * 1_000 + this.boots,
      log: this.log,
      failpoints: failpoints.slots,
    });
    platform.clock.wallOffsetMs = this.wallOffsetMs;
    platform.clock.rate = this.rate;
    let settle = (): void => undefined;
    const started = new Promise<void>((resolve) => (settle = resolve));
    const process: Process = { platform, failpoints, running: undefined, isStopping: false, started };
    this.#process = process;
    platform.clock.onError = (error) => this.#end(process, { kind: "bug", error }, "killed");
    platform.disk.onBlockingRead = (path) => {
      // Backups are verified in other directories, in production by another process.
      if (process.running === undefined || !/^\/etcd\/member\/(snap|wal)\//.test(path)) return;
      const error = new Error(`a read of ${path} blocked the event loop`);
      platform.clock.nextIteration(() => this.exitWith(platform, error));
    };
    this.onBoot?.(platform.clock, started);
    void this.#start(process).finally(settle);
    return started;
  }

  /** Starts the member from its flags, as the command line does. */
  async #start(process: Process): Promise<void> {
    const { platform } = process;
    try {
      const settings = resolveSettings(parseArguments(this.flags), {
        environment: {},
        log: this.log,
        readFile: () => "",
      });
      const { member } = settings;
      process.running = await runMember({
        settings: { ...settings, member: { ...member, memory: { ...member.memory, ...this.#options.memory } } },
        platform,
        backupHost: this.#options.backupStore.hostFor(platform),
        onFatal: (error) => this.#end(process, { kind: "fatal", error }, "powerFailed"),
        onRemoved: () => this.#removed(process),
      });
    } catch (error) {
      if (platform.clock.isStopped || error instanceof CrashedError) return;
      this.#end(process, { kind: "refused", error: asError(error) }, "killed");
    }
  }

  #removed(process: Process): void {
    const end = (): void => this.#end(process, { kind: "removed" }, "killed");
    if (process.running === undefined) end();
    else void process.running.stop().then(end, end);
  }

  /** The process that has this platform exits with an unhandled error. */
  exitWith(platform: VirtualPlatform, error: Error): void {
    if (this.#process?.platform === platform) this.#end(this.#process, { kind: "bug", error }, "killed");
  }

  /** The power fails now. */
  powerFail(): void {
    this.drive.crash();
    this.#tearDown("powerFailed");
  }

  /** The power fails at the `count`-th disk operation from now. */
  powerFailAtOperation(count: number, failed: () => void): void {
    this.drive.crashAt(this.drive.operationCount + count, () => {
      this.#tearDown("powerFailed");
      failed();
    });
  }

  kill(): void {
    this.drive.killProcess();
    this.#tearDown("killed");
  }

  /** Shuts down gracefully, as on SIGTERM. Resolves when the process has exited. */
  async stop(): Promise<void> {
    const process = this.#process;
    if (process === undefined) return;
    if (process.running === undefined) return this.kill();
    process.isStopping = true;
    try {
      await process.running.stop();
    } catch {
      // The member has logged the error, and the process exits anyway.
    }
    if (this.#process === process) this.kill();
  }

  /** Installs an empty drive. */
  replaceDrive(seed: number): void {
    this.drive = new VirtualDrive({ seed });
  }

  #tearDown(how: "killed" | "powerFailed"): void {
    const process = this.#process;
    if (process === undefined) return;
    this.#process = undefined;
    process.platform.clock.stop();
    this.#options.internet.leave(this.host, how);
  }

  #end(process: Process, ending: Ending, how: "killed" | "powerFailed"): void {
    if (this.#process !== process) return;
    // A failed disk may lose the data that was not fsynced.
    if (how === "powerFailed") this.drive.crash();
    else this.drive.killProcess();
    this.#tearDown("killed");
    this.#options.onEnd(this, ending);
  }

  #failpointsOfBoot(): Failpoints {
    const platform = (): VirtualPlatform | undefined => this.#process?.platform;
    return new Failpoints({
      panic: (message) => {
        const process = this.#process;
        const how = (process?.platform.random.float() ?? 0) < 0.5 ? "killed" : "powerFailed";
        if (process !== undefined) this.#end(process, { kind: "panic", error: new Error(message) }, how);
        throw new CrashedError(message);
      },
      delay: (ms) => new Promise((resolve) => platform()?.clock.setTimer(resolve, ms)),
      random: () => platform()?.random.float() ?? 1,
      print: () => undefined,
    });
  }
}
