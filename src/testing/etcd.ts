/**
 * A single etcd member inside the test process. It listens on a real port and keeps its data in memory or in a
 * directory.
 *
 *     const etcd = await startEtcd();
 *     const client = await etcd.connect();
 *     await client.put("greeting", "hello");
 *     const other = new Etcd3({ hosts: etcd.endpoint });   // any etcd client works
 *     await etcd.close();
 *
 * The member does not keep the process alive, so a test that forgets to close it still exits.
 */
import type { Client } from "../client/api/types.ts";
import { parseArguments } from "../embed/settings/parse.ts";
import { resolveSettings, type Settings } from "../embed/settings/settings.ts";
import { createNodePlatform, createStderrLogger, ProcessHold } from "../platform/node/index.ts";
import type { LogLevel } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { sleep } from "../platform/sleep.ts";
import { VirtualDrive } from "../platform/virtual/index.ts";
import { isDataDirInUse } from "../embed/data-dir-in-use.ts";
import { PublicClients, type TestConnectOptions } from "./public-clients.ts";
import { ReservedPorts } from "./reserved-ports.ts";
import { MemberProcess, startMsMax } from "./member-process.ts";
import { memoryDisk } from "../platform/virtual/memory-disk.ts";
import { waitForCrashPropagation, StoppableClock } from "./stoppable-clock.ts";

/** Path of the data directory on the in-memory disk. */
const memoryDataDir = "/etcd";
/** How long to wait for an etcd that is shutting down to unlock the data directory. */
const dataDirWaitMs = 2_000;
/** Polling interval for the data directory lock. */
const pollIntervalMs = 50;

/** Options of {@link startEtcd}. */
export interface EtcdOptions {
  /**
   * Stores the data durably in this directory, in etcd's format. Default: in memory, which {@link TestEtcd.crash}
   * requires.
   */
  readonly dataDir?: string;
  /** Client port on 127.0.0.1. Default: a free port. */
  readonly port?: number;
  /** Additional etcd flags, such as `["--quota-backend-bytes=1048576"]`. */
  readonly flags?: readonly string[];
  /** Minimum level of the member's log, which is written to stderr. Default: no logging. */
  readonly logLevel?: LogLevel;
}

/** A single-member etcd started by {@link startEtcd}. It can be stopped, crashed and restarted with its data. */
export class TestEtcd implements AsyncDisposable {
  /**
   * The client URL, `http://127.0.0.1:<port>`. It serves gRPC, the JSON gateway and the health endpoints, and stays the
   * same across restarts.
   */
  readonly endpoint: string;
  readonly #settings: Settings;
  readonly #platform: Platform;
  readonly #ports: ReservedPorts;
  readonly #drive: VirtualDrive | undefined;
  readonly #clients: PublicClients;
  readonly #hold = new ProcessHold();
  readonly #process = new MemberProcess("this etcd");
  #client: Client | undefined;
  #clock: StoppableClock | undefined;
  #isClosed = false;

  private constructor(settings: Settings, platform: Platform, ports: ReservedPorts, drive: VirtualDrive | undefined) {
    this.#settings = settings;
    this.#platform = platform;
    this.#ports = ports;
    this.#drive = drive;
    [this.endpoint] = settings.values["listen-client-urls"];
    this.#clients = new PublicClients(platform, true);
  }

  /** @see startEtcd */
  static async start(options: EtcdOptions): Promise<TestEtcd> {
    const log = createStderrLogger(options.logLevel ?? "fatal", options.logLevel === undefined ? () => {} : undefined);
    const platform = createNodePlatform({ log, isBackground: true });
    const ports = new ReservedPorts(platform.network);
    try {
      const client = `http://127.0.0.1:${await ports.reserve(options.port)}`;
      const peer = `http://127.0.0.1:${await ports.reserve()}`;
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
      await etcd.#start();
      return etcd;
    } catch (error) {
      await ports.release();
      throw error;
    }
  }

  /** A client of `quorate/client` with the default options, which connects on first use. See {@link connect}. */
  get client(): Client {
    return (this.#client ??= this.#clients.open([this.endpoint]));
  }

  /** Whether the member has started and has not since stopped, crashed or failed. */
  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /** The error that made the member stop itself, such as a full disk. Undefined if it has not failed. */
  get failure(): Error | undefined {
    return this.#process.failure;
  }

  /**
   * Opens a client of `quorate/client` for this member. It reconnects after {@link restart}, and {@link close} closes it.
   *
   * @throws {Error} if the member is closed.
   */
  connect(options: TestConnectOptions = {}): Promise<Client> {
    return this.#clients.connect([this.endpoint], options);
  }

  /**
   * Restarts the member from its disk after {@link stop} or {@link crash}. Resolves when it serves clients.
   *
   * @throws {Error} if the member is running or closed.
   */
  restart(): Promise<void> {
    return this.#hold.during(this.#start(), startMsMax);
  }

  /** Stops the member gracefully. Its data and port are kept for {@link restart}. Idempotent. */
  stop(): Promise<void> {
    this.#clients.memberStopped(this.endpoint);
    return this.#hold.during(this.#process.stop(), startMsMax);
  }

  /**
   * Simulates a power failure: connections are reset, and writes that were not fsynced are lost or torn. Every
   * acknowledged write is present after {@link restart}.
   *
   * @throws {Error} if `dataDir` is set, because a power failure cannot be simulated on a real disk.
   */
  crash(): void {
    if (this.#drive === undefined) throw new Error("Cannot crash an etcd on a real disk: omit dataDir");
    this.#drive.crash();
    this.#clock?.stop();
    this.#process.kill();
    this.#clients.memberStopped(this.endpoint);
    this.#clients.memberCrashed(waitForCrashPropagation(this.#platform.clock));
  }

  /** Closes the clients, terminates the member and releases the port. In-memory data is discarded. Idempotent. */
  async close(): Promise<void> {
    this.#isClosed = true;
    const closing = this.#clients.close();
    if (closing !== undefined) await closing;
    // In-memory data is discarded, so it needs no graceful shutdown.
    if (this.#drive === undefined) await this.stop();
    else this.crash();
    await this.#ports.release();
  }

  /** Calls {@link close}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #start(): Promise<void> {
    if (this.#isClosed) throw new Error("Cannot restart an etcd that was closed: start a new one");
    if (this.#drive === undefined) await waitForDataDir(this.#settings.values["data-dir"], this.#platform);
    await this.#process.start(() => {
      const clock = new StoppableClock(this.#platform.clock);
      const disk = this.#drive === undefined ? this.#platform.disk : memoryDisk(this.#drive, clock);
      this.#clock = clock;
      return { settings: this.#settings, platform: { ...this.#platform, clock, disk, network: this.#ports } };
    });
    if (this.#isClosed) return this.#process.stop();
    this.#clients.memberStarted(this.endpoint);
  }
}

/** A member would wait indefinitely for a locked database. A test should fail with a clear error instead. */
async function waitForDataDir(dataDir: string, { disk, clock }: Platform): Promise<void> {
  const deadline = clock.monotonic() + dataDirWaitMs;
  while (await isDataDirInUse(disk, dataDir)) {
    if (clock.monotonic() >= deadline) {
      throw new Error(
        `Cannot start an etcd in ${dataDir}: another etcd is using it; close it or choose another dataDir`,
      );
    }
    await sleep(clock, pollIntervalMs);
  }
}

/**
 * Starts a single-member etcd in this process. Resolves when it serves clients, typically within tens of milliseconds.
 * The member does not keep the process alive.
 *
 * @example
 * await using etcd = await startEtcd();
 * const client = await etcd.connect();
 * await client.put("greeting", "hello");
 * // Any other etcd client can connect to etcd.endpoint.
 *
 * @throws {Error} if a flag is invalid, the port is in use, or the data directory is unusable. Nothing is left running.
 */
export function startEtcd(options: EtcdOptions = {}): Promise<TestEtcd> {
  return new ProcessHold().during(TestEtcd.start(options), startMsMax);
}
