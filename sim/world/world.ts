/**
 * The environment of a simulated run: virtual time, the network, the machines, and a trace hash that is equal for
 * identical runs. The hash covers the time of every event, every delivered byte, and the notes that the run adds.
 */
import { Client } from "../../src/client/tools/client.ts";
import { updateCrc32c } from "../../src/base/crc32c.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";
import { mix } from "../checkers/hash.ts";
import { BackupStore } from "./backup-store.ts";
import { type Ending, Machine, type MachineOptions } from "./machine.ts";
import { SimLog } from "./sim-log.ts";

const dialTimeoutMs = 2_000;

export interface WorldOptions {
  readonly seed: number;
  readonly onEnd: (machine: Machine, ending: Ending) => void;
  readonly verbose?: boolean | undefined;
  readonly memory?: MachineOptions["memory"];
  /** Receives the inputs of the trace hash, to find where two runs diverge. */
  readonly onTrace?: ((line: string) => void) | undefined;
}

export class World {
  readonly scheduler = new Scheduler();
  readonly internet: VirtualInternet;
  readonly backupStore: BackupStore;
  readonly machines: Machine[] = [];
  readonly clientHosts: string[] = [];
  readonly #options: WorldOptions;
  readonly #moment = new Float64Array(1);
  readonly #momentBits = new Uint32Array(this.#moment.buffer);
  #traceHigh = 1;
  #traceLow = 2;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.internet = new VirtualInternet(options.seed ^ 0x5eed);
    this.backupStore = new BackupStore(options.seed ^ 0x53);
    this.internet.delayMs = 0.3;
    this.scheduler.onEvent = (atMs) => {
      this.#moment[0] = atMs;
      this.#trace(this.#momentBits[0], this.#momentBits[1]);
    };
    this.internet.onArrival = (from, to, bytes) => {
      const sum = updateCrc32c(0, bytes);
      this.#trace(bytes.length, sum);
      options.onTrace?.(`${this.nowMs} ${from}>${to} ${bytes.length} ${sum}`);
    };
  }

  get nowMs(): number {
    return this.scheduler.nowMs;
  }

  /** Sixteen hexadecimal digits. */
  get traceHash(): string {
    return hex(this.#traceHigh) + hex(this.#traceLow);
  }

  /** Adds `text` to the trace hash. */
  note(text: string): void {
    this.#trace(text.length, updateCrc32c(0, Buffer.from(text)));
    this.#options.onTrace?.(`${this.nowMs} ${text}`);
  }

  get nextMachineName(): string {
    return `m${this.machines.length + 1}`;
  }

  addMachine(name: string): Machine {
    const position = this.machines.length + 1;
    const machine = new Machine({
      name,
      host: `10.0.0.${position}`,
      scheduler: this.scheduler,
      internet: this.internet,
      backupStore: this.backupStore,
      seed: this.#options.seed * 64 + position,
      onEnd: this.#options.onEnd,
      verbose: this.#options.verbose,
      memory: this.#options.memory,
    });
    this.machines.push(machine);
    return machine;
  }

  /** Creates a client on its own host. */
  connect(endpoints: readonly string[]): { client: Client; platform: VirtualPlatform; host: string } {
    const number = this.clientHosts.length + 1;
    const host = `10.0.1.${number}`;
    this.clientHosts.push(host);
    const log = new SimLog(() => this.nowMs, "fatal");
    const platform = createVirtualPlatform({
      scheduler: this.scheduler,
      drive: new VirtualDrive({ seed: 1 }),
      internet: this.internet,
      host,
      seed: this.#options.seed * 8_192 + number,
      log,
    });
    const client = new Client({
      network: platform.network,
      clock: platform.clock,
      random: platform.random,
      log,
      endpoints,
      dialTimeoutMs,
      keepaliveTimeMs: 10_000,
      keepaliveTimeoutMs: 5_000,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
    });
    return { client, platform, host };
  }

  /** Sleeps in virtual time. */
  sleep(milliseconds: number): Promise<void> {
    return new Promise((resolve) => this.scheduler.after(milliseconds, resolve));
  }

  #trace(a: number, b: number): void {
    this.#traceHigh = mix(this.#traceHigh ^ a);
    this.#traceLow = mix(Math.imul(this.#traceLow, 31) ^ b ^ this.#traceHigh);
  }
}

function hex(value: number): string {
  return value.toString(16).padStart(8, "0");
}
