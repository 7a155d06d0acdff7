/**
 * A virtual network of hosts connected by in-memory byte streams. Bytes arrive in order, in the chunks in which they
 * were written, after the link's delay. The faults are those of TCP:
 *
 * ```text
 *   cut link         data is held, as if retransmitted, until the link heals; in one direction or both
 *   lossy link       data is delayed: lost chunks are retransmitted after 200 ms, 400 ms, ...
 *   slow link        connections share its bandwidth; chunks arrive in parts, and full senders must wait
 *   reset            both ends get ECONNRESET
 *   process killed   the remote end gets ECONNRESET
 *   power failure    the connection stays half-open until the host restarts and resets it, or keep-alive times out
 * ```
 *
 * Like TCP, it never reorders or duplicates bytes.
 */
import { isIP } from "node:net";
import { type Address, addressText } from "../address.ts";
import { type Connection, type ConnectOptions, type Listener, type Network, NetworkError } from "../network.ts";
import type { Clock } from "../clock.ts";
import { Bandwidth } from "./bandwidth.ts";
import { SeededRandom } from "./random.ts";
import { VirtualConnection } from "./connection.ts";
import type { VirtualNames } from "./resolver.ts";

const FIRST_FREE_PORT = 40_000;
/** The initial retransmission timeout, which doubles after each loss. */
const RETRANSMIT_MS = 200;
/** Linux's default timeout for a connect that gets no response. */
const CONNECT_TIMEOUT_MS = 130_000;

/** The clock of a process on the network. It also exposes global time, which is independent of the process. */
export interface ProcessClock extends Clock {
  /** Runs a callback in the process's event loop, unless the process is dead. */
  run(callback: () => void): void;
  /** Global time, which advances even while the process is paused or dead. */
  globalMs(): number;
  /** Calls back after a delay in global time, even if the process is paused or dead. */
  setGlobalTimer(delayMs: number, callback: () => void): void;
}

/** One direction between two hosts; may be changed at any time. */
export interface Link {
  /** A firewall rule for new connections in this direction. Connections that the other host opens are unaffected. */
  dials?: "refused" | "dropped";
  isCut: boolean;
  /** If undefined, the network's default applies. */
  delayMs: number | undefined;
  /** The maximum random additional delay of each chunk. */
  jitterMs: number;
  /** The fraction of chunks that are lost and retransmitted. */
  lossRate: number;
}

export class VirtualInternet {
  /** Default one-way delay of a link, in virtual milliseconds. */
  delayMs = 0.05;
  /** As on a real socket, `write` returns false while more bytes than this are undelivered. */
  sendBufferBytes = 256 << 10;
  readonly listeners = new Map<string, VirtualListener>();
  /** The DNS records of this network. */
  readonly names: VirtualNames = { addresses: new Map(), services: new Map() };
  /** Called for every chunk that arrives. */
  onArrival: ((from: string, to: string, bytes: Uint8Array) => void) | undefined;
  readonly #links = new Map<string, Link>();
  readonly #bandwidths = new Map<string, Bandwidth>();
  readonly #random: SeededRandom;
  readonly #connections = new Set<VirtualConnection>();
  readonly #down = new Set<string>();
  #nextPort = FIRST_FREE_PORT;
  #held: { readonly from: string; readonly to: string; readonly deliver: () => void }[] = [];

  /** @param seed - determines jitter and loss. */
  constructor(seed = 1) {
    this.#random = new SeededRandom(seed);
  }

  /** Attaches `host` to the network. Its own addresses are that name, `127.0.0.1` and `localhost`. */
  join(host: string, clock: ProcessClock): Network {
    if (this.#down.delete(host)) this.#release();
    return new HostNetwork(this, host, clock);
  }

  freePort(): number {
    return this.#nextPort++;
  }

  link(from: string, to: string): Link {
    const name = `${from} ${to}`;
    let link = this.#links.get(name);
    if (link === undefined) {
      link = { isCut: false, delayMs: undefined, jitterMs: 0, lossRate: 0 };
      this.#links.set(name, link);
    }
    return link;
  }

  /** The bandwidth of one direction between two hosts. Unlimited by default, and not changed by {@link healAll}. */
  bandwidth(from: string, to: string): Bandwidth {
    const name = `${from} ${to}`;
    let bandwidth = this.#bandwidths.get(name);
    if (bandwidth === undefined) {
      bandwidth = new Bandwidth();
      this.#bandwidths.set(name, bandwidth);
    }
    return bandwidth;
  }

  /** Partitions two hosts in both directions until {@link heal}. */
  cut(a: string, b: string): void {
    this.cutOneWay(a, b);
    this.cutOneWay(b, a);
  }

  cutOneWay(from: string, to: string): void {
    this.link(from, to).isCut = true;
  }

  heal(a: string, b: string): void {
    this.link(a, b).isCut = false;
    this.link(b, a).isCut = false;
    this.#release();
  }

  /** Restores every link to its defaults. */
  healAll(): void {
    this.#links.clear();
    this.#release();
  }

  /** Resets all connections of a host at both ends. */
  reset(host: string): void {
    for (const connection of this.#connections) {
      if (connection.host === host || connection.peer?.host === host) connection.reset();
    }
  }

  /**
   * Detaches a host whose process has died. Call it after stopping the process's clock.
   *
   * @param how - `killed`: the kernel closes its connections. `powerFailed`: peers are not notified, and the host does
   * not respond until it rejoins.
   */
  leave(host: string, how: "killed" | "powerFailed"): void {
    for (const [key, listener] of this.listeners) if (listener.host === host) this.listeners.delete(key);
    if (how === "powerFailed") this.#down.add(host);
    for (const connection of this.#connections) if (connection.host === host) connection.abandon(how);
  }

  isDown(host: string): boolean {
    return this.#down.has(host);
  }

  /** Delivers immediately, or once the link is healed and the host is up. */
  deliver(from: string, to: string, deliver: () => void): void {
    if (this.#links.get(`${from} ${to}`)?.isCut === true || this.#down.has(to)) this.#held.push({ from, to, deliver });
    else deliver();
  }

  /** Whether a packet that is not retransmitted would be delivered now. */
  isOpen(from: string, to: string): boolean {
    return this.#links.get(`${from} ${to}`)?.isCut !== true && !this.#down.has(to);
  }

  /** Samples the delay of the next chunk, including retransmissions. */
  sampleDelayMs(from: string, to: string): number {
    const link = this.#links.get(`${from} ${to}`);
    if (link === undefined) return this.delayMs;
    let delayMs = (link.delayMs ?? this.delayMs) + (link.jitterMs > 0 ? this.#random.float() * link.jitterMs : 0);
    for (let retransmitMs = RETRANSMIT_MS; link.lossRate > 0 && this.#random.float() < link.lossRate; retransmitMs *= 2)
      delayMs += retransmitMs;
    return delayMs;
  }

  add(connection: VirtualConnection): void {
    this.#connections.add(connection);
  }

  /** Whether a connection from this address is open only at the accepting end, because its reset was lost. */
  isHalfOpen(client: Address): boolean {
    return [...this.#connections].some(
      ({ remote, hasMissedReset }) => hasMissedReset && addressText(remote) === addressText(client),
    );
  }

  remove(connection: VirtualConnection): void {
    this.#connections.delete(connection);
  }

  #release(): void {
    const held = this.#held;
    this.#held = [];
    for (const { from, to, deliver } of held) this.deliver(from, to, deliver);
  }
}

class HostNetwork implements Network {
  readonly #internet: VirtualInternet;
  readonly #host: string;
  readonly #clock: ProcessClock;
  readonly #atOwnAddress = new Set<string>();

  constructor(internet: VirtualInternet, host: string, clock: ProcessClock) {
    this.#internet = internet;
    this.#host = host;
    this.#clock = clock;
  }

  listen(address: Address, onConnection: (connection: Connection) => void): Promise<Listener> {
    const { listeners } = this.#internet;
    if (!("path" in address) && isForeign(address.host, this.#host)) {
      const text = `listen tcp ${address.host}:${address.port}: bind: cannot assign requested address`;
      return Promise.reject(new NetworkError("EADDRNOTAVAIL", text));
    }
    const port = "path" in address ? 0 : address.port === 0 ? this.#internet.freePort() : address.port;
    const bound: Address = "path" in address ? address : { host: this.#host, port };
    let key = keyOf(this.#host, bound);
    // The loopback address has its own ports. A dial to loopback reaches the listener on the host's own address.
    if ("host" in address && address.host === this.#host) this.#atOwnAddress.add(key);
    else if (this.#atOwnAddress.has(key) && "host" in address && isLoopback(address.host)) key += " loopback";
    if (listeners.has(key)) return Promise.reject(new NetworkError("EADDRINUSE", `address in use: ${key}`));
    const listener = new VirtualListener(bound, this.#host, this.#clock, onConnection, () => listeners.delete(key));
    listeners.set(key, listener);
    return Promise.resolve(listener);
  }

  connect(address: Address, options?: Pick<ConnectOptions, "timeoutMs" | "ip">): Promise<Connection> {
    const internet = this.#internet;
    const from = this.#host;
    const host = "path" in address || isLoopback(address.host) ? from : (options?.ip ?? address.host);
    const timeoutMs = options?.timeoutMs;
    return new Promise((resolve, reject) => {
      let isSettled = false;
      const settle = (act: () => void): void => {
        if (isSettled) return;
        isSettled = true;
        timer.cancel();
        this.#clock.run(act);
      };
      const timer = this.#clock.setTimer(
        () => settle(() => reject(new NetworkError("ETIMEDOUT", "connect timed out"))),
        timeoutMs === undefined || timeoutMs === 0 ? CONNECT_TIMEOUT_MS : timeoutMs,
      );
      const respond = (act: () => void): void => {
        const arrive = (): void => internet.deliver(host, from, () => settle(act));
        this.#clock.setGlobalTimer(internet.sampleDelayMs(host, from), arrive);
      };
      const arrive = (): void => {
        const { dials } = internet.link(from, host);
        if (isSettled || dials === "dropped") return;
        const listener = internet.listeners.get(keyOf(host, address));
        if (listener === undefined || dials === "refused") {
          respond(() => reject(new NetworkError("ECONNREFUSED", `connection refused: ${keyOf(host, address)}`)));
          return;
        }
        const local: Address = "path" in address ? address : { host: from, port: internet.freePort() };
        const client = new VirtualConnection(internet, this.#clock, { host: from, local, remote: listener.address });
        const server = new VirtualConnection(internet, listener.clock, {
          host,
          local: listener.address,
          remote: local,
        });
        client.peer = server;
        server.peer = client;
        listener.clock.run(() => listener.onConnection(server));
        respond(() => resolve(client));
      };
      const travelMs = internet.sampleDelayMs(from, host);
      this.#clock.setGlobalTimer(travelMs, () => internet.deliver(from, host, arrive));
    });
  }

  /** Virtual hosts have no TLS, so no file is read. */
  checkFiles(): Promise<void> {
    return Promise.resolve();
  }
}

class VirtualListener implements Listener {
  readonly address: Address;
  readonly host: string;
  readonly clock: ProcessClock;
  readonly onConnection: (connection: Connection) => void;
  readonly #remove: () => void;

  constructor(
    address: Address,
    host: string,
    clock: ProcessClock,
    onConnection: (connection: Connection) => void,
    remove: () => void,
  ) {
    this.address = address;
    this.host = host;
    this.clock = clock;
    this.onConnection = onConnection;
    this.#remove = remove;
  }

  close(): Promise<void> {
    this.#remove();
    return Promise.resolve();
  }
}

/** Whether `address` is an IP address of another machine. */
function isForeign(address: string, host: string): boolean {
  return isIP(address) !== 0 && address !== host && !isLoopback(address) && !["0.0.0.0", "::"].includes(address);
}

function isLoopback(host: string): boolean {
  return host === "127.0.0.1" || host === "localhost" || host === "::1" || host === "";
}

function keyOf(host: string, address: Address): string {
  return "path" in address ? `${host} ${address.path}` : `${host}:${address.port}`;
}
