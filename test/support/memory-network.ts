/** An in-memory network on a manual clock, with named hosts and links that can be cut or stalled. */
import type { Address } from "../../src/platform/address.ts";
import { NetworkError, type Connection, type Listener, type Network } from "../../src/platform/network.ts";
import type { ManualClock } from "./manual-clock.ts";
import { connectionPair, type MemoryConnection } from "./memory-connection.ts";

interface Link {
  readonly from: string;
  readonly to: string;
  readonly ends: readonly [MemoryConnection, MemoryConnection];
}

export class MemoryNetwork {
  /** Splits deliveries into chunks of at most this size. */
  chunkBytes = Number.POSITIVE_INFINITY;
  readonly #clock: ManualClock;
  readonly #listeners = new Map<string, (connection: Connection) => void>();
  readonly #links: Link[] = [];
  readonly #refused = new Set<string>();
  connects = 0;

  constructor(clock: ManualClock) {
    this.#clock = clock;
  }

  /** The network as one host sees it. Addresses refer to hosts by name. */
  host(name: string): Network {
    return {
      listen: (address, onConnection) => this.#listen(address, onConnection),
      connect: (address) => this.#connect(name, address),
      checkFiles: () => Promise.resolve(),
    };
  }

  /** Cuts every connection between two hosts, and refuses new ones until {@link heal}. */
  cut(a: string, b: string): void {
    this.#refused.add(`${a} ${b}`);
    this.#refused.add(`${b} ${a}`);
    for (const { ends } of this.#between(a, b)) for (const end of ends) end.destroy();
  }

  heal(): void {
    this.#refused.clear();
  }

  /** Silently stops delivery to `to` on the connections that are currently open. */
  stallTowards(to: string): void {
    for (const link of this.#links) {
      if (link.to === to) link.ends[0].stalled = true;
      if (link.from === to) link.ends[1].stalled = true;
    }
  }

  openConnections(): number {
    return this.#links.filter(({ ends }) => !ends[0].destroyed).length;
  }

  #between(a: string, b: string): Link[] {
    return this.#links.filter(({ from, to }) => (from === a && to === b) || (from === b && to === a));
  }

  #listen(address: Address, onConnection: (connection: Connection) => void): Promise<Listener> {
    const name = nameOf(address);
    this.#listeners.set(name, onConnection);
    return Promise.resolve({
      address,
      close: () => {
        this.#listeners.delete(name);
        return Promise.resolve();
      },
    });
  }

  #connect(from: string, address: Address): Promise<Connection> {
    const to = nameOf(address);
    const accept = this.#listeners.get(to);
    this.connects++;
    if (accept === undefined || this.#refused.has(`${from} ${to}`)) {
      return Promise.reject(new NetworkError("ECONNREFUSED", `connect ${to}: connection refused`));
    }
    const ends = connectionPair(this.#clock);
    for (const end of ends) end.chunkBytes = this.chunkBytes;
    this.#links.push({ from, to, ends });
    accept(ends[1]);
    return Promise.resolve(ends[0]);
  }
}

function nameOf(address: Address): string {
  return "path" in address ? address.path : address.host;
}
