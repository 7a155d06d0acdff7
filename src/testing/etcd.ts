/**
 * An etcd in the test's own process: a whole member, on a real port, with its data in memory (or in a directory).
 *
 *     const etcd = await startEtcd();
 *     await etcd.client.put("greeting", "hello");
 *     const other = new Etcd3({ hosts: etcd.endpoint });   // any client will do
 *     await etcd.close();
 *
 * It keeps no process alive: a test that forgets to close it ends all the same.
 */
import { parseArguments } from "../embed/settings/parse.ts";
import { resolveSettings, type Settings } from "../embed/settings/settings.ts";
import { createNodePlatform, createStderrLogger, ProcessHold } from "../platform/node/index.ts";
import type { LogLevel } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { VirtualDrive } from "../platform/virtual/index.ts";
import { isDataDirInUse } from "../embed/data-dir-in-use.ts";
import { KeptPorts } from "./kept-ports.ts";
import { MemberProcess, startMsMax } from "./member-process.ts";
import { memoryDisk } from "../platform/virtual/memory-disk.ts";
import { newsOfCrash, StoppableClock } from "./stoppable-clock.ts";
import { TestClient } from "./test-client.ts";

/** Where a member in memory thinks its files are. */
const memoryDataDir = "/etcd";
/** An etcd that ends gives its directory free in this time. */
const otherEtcdMsMax = 2_000;
/** How often it is looked at. */
const lookMs = 50;

export interface EtcdOptions {
  /** Keep the data in this directory, durably, in etcd's format. In memory when left out. */
  readonly dataDir?: string;
  /** Where clients connect, on 127.0.0.1; a free port when left out. */
  readonly port?: number;
  /** Flags of the server beyond: `["--quota-backend-bytes=1048576", "--auth-token=jwt,..."]`. */
  readonly flags?: readonly string[];
  /** What the member logs on standard error; nothing when left out. */
  readonly logLevel?: LogLevel;
}

/** A running member, or one that was crashed and waits for {@link TestEtcd.restart}. */
export class TestEtcd implements AsyncDisposable {
  /** `http://127.0.0.1:<port>`: gRPC, the JSON gateway and the health pages. The same after a restart. */
  readonly endpoint: string;
  /** A client of it; closed with it. */
  readonly client: TestClient;
  readonly #settings: Settings;
  readonly #platform: Platform;
  readonly #ports: KeptPorts;
  readonly #drive: VirtualDrive | undefined;
  readonly #hold = new ProcessHold();
  readonly #process = new MemberProcess("this etcd");
  #clock: StoppableClock | undefined;
  #isClosed = false;

  private constructor(settings: Settings, platform: Platform, ports: KeptPorts, drive: VirtualDrive | undefined) {
    this.#settings = settings;
    this.#platform = platform;
    this.#ports = ports;
    this.#drive = drive;
    [this.endpoint] = settings.values["listen-client-urls"];
    this.client = new TestClient({
      endpoints: [this.endpoint],
      platform,
      hold: new ProcessHold(),
      isServed: () => this.#process.isThere,
    });
  }

  /** Resolves when it serves. @see startEtcd */
  static async start(options: EtcdOptions): Promise<TestEtcd> {
    const log = createStderrLogger(options.logLevel ?? "fatal", options.logLevel === undefined ? () => {} : undefined);
    const platform = createNodePlatform({ log, isBackground: true });
    const ports = new KeptPorts(platform.network);
    try {
      const client = `http://127.0.0.1:${await ports.keep(options.port)}`;
      const peer = `http://127.0.0.1:${await ports.keep()}`;
      const settings = resolveSettings(
        parseArguments([
          "--name=test",
          `--data-dir=${options.dataDir ?? memoryDataDir}`,
          `--listen-client-urls=${client}`,
          `--advertise-client-urls=${client}`,
          `--listen-peer-urls=${peer}`,
          `--initial-advertise-peer-urls=${peer}`,
          `--initial-cluster=test=${peer}`,
          ...(options.flags ?? []),
        ]),
        { environment: {}, log, readFile: () => "" },
      );
      const drive = options.dataDir === undefined ? new VirtualDrive({ seed: platform.random.uint32() }) : undefined;
      const etcd = new TestEtcd(settings, platform, ports, drive);
      await etcd.#start().catch((error: unknown) => {
        etcd.client.close();
        throw error;
      });
      return etcd;
    } catch (error) {
      await ports.release();
      throw error;
    }
  }

  /** True while it serves. */
  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /** Why the member stopped by itself, as on a disk that is full; undefined while it has not. */
  get failure(): Error | undefined {
    return this.#process.failure;
  }

  /** Starts it again on what its disk holds. @throws {Error} when it runs. */
  restart(): Promise<void> {
    return this.#hold.during(this.#start(), startMsMax);
  }

  /** Stops it in order; its data stays for a {@link restart}. Idempotent. */
  stop(): Promise<void> {
    return this.#hold.during(this.#process.stop(), startMsMax);
  }

  /**
   * The power fails: connections break, and what was not synced to the disk is lost or torn. Everything acknowledged is
   * there after a {@link restart}.
   *
   * @throws {Error} when the data is in a directory: no process can lose another's disk cache.
   */
  crash(): void {
    if (this.#drive === undefined) throw new Error("Cannot crash an etcd on a real disk: leave dataDir out");
    this.#drive.crash();
    this.#clock?.stop();
    this.#process.kill();
    this.client.memberCrashed(newsOfCrash(this.#platform.clock));
  }

  /** Ends it for good and gives the port back. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.client.close();
    // Nothing in memory is kept, so nothing need end in order.
    if (this.#drive === undefined) await this.stop();
    else this.crash();
    await this.#ports.release();
  }

  /** As {@link close}. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #start(): Promise<void> {
    if (this.#isClosed) throw new Error("Cannot restart an etcd that was closed: start a new one");
    if (this.#drive === undefined) await untilFree(this.#settings.values["data-dir"], this.#platform);
    await this.#process.start(() => {
      const clock = new StoppableClock(this.#platform.clock);
      const disk = this.#drive === undefined ? this.#platform.disk : memoryDisk(this.#drive, clock);
      this.#clock = clock;
      return { settings: this.#settings, platform: { ...this.#platform, clock, disk, network: this.#ports } };
    });
    if (this.#isClosed) await this.#process.stop();
    else this.client.memberStarted();
  }
}

/** A member waits for its database for as long as another one has it; a test wants to know that. */
async function untilFree(dataDir: string, { disk, clock }: Platform): Promise<void> {
  const deadline = clock.monotonic() + otherEtcdMsMax;
  while (await isDataDirInUse(disk, dataDir)) {
    if (clock.monotonic() >= deadline) {
      throw new Error(`Cannot start an etcd in ${dataDir}: another one runs there; close it, or take another dataDir`);
    }
    await new Promise<void>((resolve) => void clock.setTimer(resolve, lookMs));
  }
}

/**
 * Starts an etcd in this process on a free port and resolves when it serves, in some tens of milliseconds.
 *
 * @throws {Error} with etcd's text for flags that are wrong, a port that is taken, or a directory that cannot be used;
 * nothing runs then.
 */
export function startEtcd(options: EtcdOptions = {}): Promise<TestEtcd> {
  return new ProcessHold().during(TestEtcd.start(options), startMsMax);
}
