/**
 * The simulated machines of a test cluster, in two variants: virtual time, or the real clock with real client ports. In
 * both, the disks and the peer network are virtual.
 */
import type { Address } from "../platform/address.ts";
import type { Connection, Listener, Network } from "../platform/network.ts";
import type { Logger } from "../platform/logger.ts";
import { createNodePlatform, ProcessHold } from "../platform/node/index.ts";
import type { Platform } from "../platform/platform.ts";
import { sleep } from "../platform/sleep.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  type VirtualInternet,
  VirtualResolver,
} from "../platform/virtual/index.ts";
import { ReservedPorts } from "./reserved-ports.ts";
import { memoryDisk } from "../platform/virtual/memory-disk.ts";
import { StoppableClock } from "./stoppable-clock.ts";

/** The simulated process of a member, from one start to the next stop or crash. */
export interface Host {
  readonly platform: Platform;
  /** Starts accepting peer connections. */
  openToPeers(): void;
  /** Kills the process: none of its callbacks run again, and its connections are reset. */
  kill(): void;
}

export interface Hosts {
  /** The platform of the test's clients. */
  readonly client: Platform;
  boot(name: string, drive: VirtualDrive): Host;
  /** Allocates a member's client URL. Called once per member. */
  clientUrl(name: string): Promise<string>;
  /** A member's host name on the peer network. */
  peerHost(name: string): string;
  /** The listen URL for the advertised `url`. */
  listenUrl(url: string): string;
  /** Default heartbeat and election flags. They depend on each other, so both are dropped if the test sets either. */
  readonly timing: readonly string[];
  /** Whether to trigger the first election instead of waiting for an election timeout of real time. */
  readonly triggersFirstElection: boolean;
  advance(milliseconds: number): Promise<void>;
  run<T>(promise: Promise<T>): Promise<T>;
  release(): Promise<void>;
}

interface HostsOptions {
  readonly internet: VirtualInternet;
  readonly log: Logger;
}

/** `m3` → `m3.invalid`. The domain is reserved (RFC 6761), so a request can never reach a real machine by mistake. */
function hostOf(name: string): string {
  return `${name}.invalid`;
}

/** Replaces the host name with 0.0.0.0, because a listen URL needs an IP address. */
function onAnyAddress(url: string): string {
  return url.replace(/\/\/[^/:]+/, "//0.0.0.0");
}

/** Hosts that run in virtual time, including the clients. */
export function manualHosts({ internet, log, seed }: HostsOptions & { readonly seed: number }): Hosts {
  const scheduler = new Scheduler();
  let boots = 0;
  // Each process gets its own random sequence, and a new one after a restart.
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
        kill() {
          platform.clock.stop();
          internet.leave(host, "killed");
        },
      };
    },
    clientUrl: (name) => Promise.resolve(`http://${hostOf(name)}:2379`),
    peerHost: hostOf,
    listenUrl: onAnyAddress,
    timing: [],
    triggersFirstElection: false,
    advance: (milliseconds) => scheduler.runFor(milliseconds),
    run: (promise) => scheduler.run(promise),
    release: () => Promise.resolve(),
  };
}

/** Hosts that run in real time and serve clients on real ports. */
export function realHosts({ internet, log }: HostsOptions): Hosts {
  const client = createNodePlatform({ log, isBackground: true });
  const ports = new ReservedPorts(client.network);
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
        kill() {
          clock.stop();
          internet.leave(host, "killed");
        },
      };
    },
    clientUrl: async () => `http://127.0.0.1:${await ports.reserve()}`,
    peerHost: hostOf,
    listenUrl: (url) => (url.includes(".invalid") ? onAnyAddress(url) : url),
    timing: ["--heartbeat-interval=50", "--election-timeout=500"],
    triggersFirstElection: true,
    advance(milliseconds) {
      const elapsed = sleep(client.clock, milliseconds);
      return hold.during(elapsed, milliseconds + 1_000);
    },
    run: (promise) => promise,
    release: () => ports.release(),
  };
}

/**
 * Routes loopback addresses to the real network and all other addresses to the virtual peer network.
 *
 * Peer listeners open only once the member can respond. During bootstrap, each initial member asks its peers whether
 * the cluster already exists. Real members that start together wait a second for that request to time out; here the
 * connection is refused immediately.
 */
class SplitNetwork implements Network {
  readonly #loopback: Network;
  readonly #peerNetwork: Network;
  /** Listeners deferred until {@link open}; undefined afterwards. */
  #waiting: (() => void)[] | undefined = [];

  constructor(loopback: Network, peerNetwork: Network) {
    this.#loopback = loopback;
    this.#peerNetwork = peerNetwork;
  }

  open(): void {
    const waiting = this.#waiting ?? [];
    this.#waiting = undefined;
    for (const listen of waiting) listen();
  }

  listen(...[address, ...rest]: Parameters<Network["listen"]>): Promise<Listener> {
    if (this.#networkFor(address) === this.#loopback) return this.#loopback.listen(address, ...rest);
    let isClosed = false;
    let listener: Promise<Listener> | undefined;
    const listen = (): void => {
      if (!isClosed) listener = this.#peerNetwork.listen(address, ...rest);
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
    return this.#networkFor(address).connect(address, ...rest);
  }

  checkFiles(...material: Parameters<Network["checkFiles"]>): Promise<void> {
    return this.#loopback.checkFiles(...material);
  }

  #networkFor(address: Address): Network {
    return "path" in address || address.host === "127.0.0.1" ? this.#loopback : this.#peerNetwork;
  }
}
