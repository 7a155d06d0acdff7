/**
 * The machines that the members of a cluster in a test run on: one kind in virtual time, one on the process' own clock
 * and ports. Under both the disks are virtual, and so is the network between members.
 */
import type { Address } from "../platform/address.ts";
import type { Connection, Listener, Network } from "../platform/network.ts";
import type { Logger } from "../platform/logger.ts";
import { createNodePlatform, ProcessHold } from "../platform/node/index.ts";
import type { Platform } from "../platform/platform.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  type VirtualInternet,
  VirtualResolver,
} from "../platform/virtual/index.ts";
import { KeptPorts } from "./kept-ports.ts";
import { memoryDisk } from "../platform/virtual/memory-disk.ts";
import { StoppableClock } from "./stoppable-clock.ts";

/** The process that a member runs in, from its start to its end. */
export interface Host {
  readonly platform: Platform;
  /** Its member answers others from now on. */
  openToPeers(): void;
  /** The process is gone at once: nothing of it happens any more, and its connections are reset. */
  die(): void;
}

export interface Hosts {
  /** What clients in the test run on. */
  readonly client: Platform;
  boot(name: string, drive: VirtualDrive): Host;
  /** Where the clients of a member connect; asked once for each. */
  clientUrl(name: string): Promise<string>;
  /** A member's address on the network between members. */
  peerHost(name: string): string;
  /** What a member listens on to be reached at `url`. */
  listenUrl(url: string): string;
  /** Flags of every member, unless a test sets such times itself: they must fit each other. */
  readonly timing: readonly string[];
  /** Time is real, and too good to be spent on the first election timeout. */
  readonly electsAtOnce: boolean;
  /** For a client; undefined in virtual time, which holds nothing. */
  newHold(): ProcessHold | undefined;
  advance(milliseconds: number): Promise<void>;
  run<T>(promise: Promise<T>): Promise<T>;
  release(): Promise<void>;
}

interface HostsOptions {
  readonly internet: VirtualInternet;
  readonly log: Logger;
}

/** `m3` → `m3.invalid`: a name that nobody can have (RFC 6761), so that no request ever reaches a machine by mistake. */
function hostOf(name: string): string {
  return `${name}.invalid`;
}

/** A server listens on addresses, not on names. */
function onAnyAddress(url: string): string {
  return url.replace(/\/\/[^/:]+/, "//0.0.0.0");
}

/** Everything in virtual time, clients included. */
export function manualHosts({ internet, log, seed }: HostsOptions & { readonly seed: number }): Hosts {
  const scheduler = new Scheduler();
  let boots = 0;
  // Each process draws from a sequence of its own, and another one after a restart.
  const platformOf = (host: string, drive: VirtualDrive | undefined): ReturnType<typeof createVirtualPlatform> =>
    createVirtualPlatform({
      scheduler,
      drive: drive ?? new VirtualDrive({ seed }),
      internet,
      host,
      seed: seed * 1_000 + boots++,
      log,
    });
  return {
    client: platformOf("client.invalid", undefined),
    boot(name, drive) {
      const host = hostOf(name);
      const platform = platformOf(host, drive);
      return {
        platform,
        openToPeers: () => undefined,
        die() {
          platform.clock.stop();
          internet.leave(host, "killed");
        },
      };
    },
    clientUrl: (name) => Promise.resolve(`http://${hostOf(name)}:2379`),
    peerHost: hostOf,
    listenUrl: onAnyAddress,
    timing: [],
    electsAtOnce: false,
    newHold: () => undefined,
    advance: (milliseconds) => scheduler.runFor(milliseconds),
    run: (promise) => scheduler.run(promise),
    release: () => Promise.resolve(),
  };
}

/** Real time and real ports for clients. */
export function realHosts({ internet, log }: HostsOptions): Hosts {
  const client = createNodePlatform({ log, isBackground: true });
  const ports = new KeptPorts(client.network);
  const hold = new ProcessHold();
  const resolver = new VirtualResolver(internet.names);
  return {
    client,
    boot(name, drive) {
      const host = hostOf(name);
      const clock = new StoppableClock(client.clock);
      const network = new SplitNetwork(ports, internet.join(host, clock));
      return {
        platform: { ...client, clock, network, resolver, disk: memoryDisk(drive, clock) },
        openToPeers: () => network.open(),
        die() {
          clock.stop();
          internet.leave(host, "killed");
        },
      };
    },
    clientUrl: async () => `http://127.0.0.1:${await ports.keep()}`,
    peerHost: hostOf,
    listenUrl: (url) => (url.includes(".invalid") ? onAnyAddress(url) : url),
    timing: ["--heartbeat-interval=50", "--election-timeout=500"],
    electsAtOnce: true,
    newHold: () => new ProcessHold(),
    advance(milliseconds) {
      const over = new Promise<void>((resolve) => client.clock.setTimer(resolve, milliseconds));
      return hold.during(over, milliseconds + 1_000);
    },
    run: (promise) => promise,
    release: () => ports.release(),
  };
}

/**
 * Loopback is the real one, everything else the network between members.
 *
 * There a listener is reached only when its member answers. Founders ask each other whether the cluster is there already: real
 * ones, started together, wait a second for an answer that nobody gives yet; those of a test are refused at once.
 */
class SplitNetwork implements Network {
  readonly #loopback: Network;
  readonly #between: Network;
  /** Listeners that wait for {@link open}; undefined since. */
  #waiting: (() => void)[] | undefined = [];

  constructor(loopback: Network, between: Network) {
    this.#loopback = loopback;
    this.#between = between;
  }

  open(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    for (const listen of waiting) listen();
  }

  listen(...[address, ...rest]: Parameters<Network["listen"]>): Promise<Listener> {
    if (this.#of(address) === this.#loopback) return this.#loopback.listen(address, ...rest);
    let isClosed = false;
    let listener: Promise<Listener> | undefined;
    const listen = (): void => {
      if (!isClosed) listener = this.#between.listen(address, ...rest);
    };
    if (this.#waiting === undefined) listen();
    else this.#waiting.push(listen);
    const close = async (): Promise<void> => {
      isClosed = true;
      await (await listener)?.close();
    };
    return Promise.resolve({ address, close });
  }

  connect(...[address, ...rest]: Parameters<Network["connect"]>): Promise<Connection> {
    return this.#of(address).connect(address, ...rest);
  }

  checkFiles(...material: Parameters<Network["checkFiles"]>): Promise<void> {
    return this.#loopback.checkFiles(...material);
  }

  #of(address: Address): Network {
    return "path" in address || address.host === "127.0.0.1" ? this.#loopback : this.#between;
  }
}
