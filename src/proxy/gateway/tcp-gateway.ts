/**
 * `etcd gateway`: a TCP proxy that forwards each connection to a member. If a member is unreachable, the connection
 * goes to the next one, and the member is deactivated until a periodic retry succeeds.
 *
 * @see etcd server/proxy/tcpproxy/userspace.go
 */
import { formatDuration } from "../../base/duration.ts";
import { dialText } from "../../client/dial-text.ts";
import type { Timer } from "../../platform/clock.ts";
import type { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Address } from "../../platform/address.ts";
import { NetworkError, type Connection, type Listener } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { EndpointCheck } from "../discover-endpoints.ts";
import { joinConnections } from "./pipe.ts";
import { Remotes, type Remote, type RemoteAddress } from "./remotes.ts";

/** For members that neither accept nor refuse a connection. Upstream's gateway relies on the kernel's timeout. */
const dialTimeoutMs = 10_000;
/** Used if the retry delay is 0, as in etcd. */
const defaultRetryDelayMs = 300_000;

export interface TcpGatewayOptions {
  readonly platform: Platform;
  readonly listen: Address;
  readonly remotes: readonly RemoteAddress[];
  /** Interval for retrying inactive endpoints. */
  readonly retryDelayMs: number;
  /**
   * Verifies an endpoint's identity. It runs for every endpoint once per retry interval, and decides whether an
   * inactive one is reactivated. If undefined, accepting a connection is sufficient.
   */
  readonly check?: EndpointCheck | undefined;
  /** Limits the client connections. */
  readonly limiter: ConnectionLimiter;
}

export class TcpGateway {
  readonly #options: TcpGatewayOptions;
  readonly #retryDelayMs: number;
  readonly #remotes: Remotes;
  readonly #open = new Set<Connection>();
  #listener: Listener | undefined;
  #ticker: Timer | undefined;
  #isStopped = false;

  constructor(options: TcpGatewayOptions) {
    this.#options = options;
    this.#retryDelayMs = options.retryDelayMs === 0 ? defaultRetryDelayMs : options.retryDelayMs;
    this.#remotes = new Remotes(options.remotes, options.platform.random);
  }

  /** Resolves when the gateway is listening. @throws {NetworkError} if the port cannot be bound. */
  async start(): Promise<void> {
    const { platform, listen, limiter } = this.#options;
    this.#listener = await platform.network.listen(listen, (connection) => void this.#serve(connection), { limiter });
    const endpoints = this.#remotes.all.map(({ text }) => text);
    platform.log.info("ready to proxy client requests", { endpoints });
    this.#ticker = platform.clock.setTicker(() => {
      for (const remote of this.#remotes.all) {
        if (!remote.isActive) void this.#retry(remote);
        else if (this.#options.check !== undefined) void this.#check(remote);
      }
    }, this.#retryDelayMs);
  }

  /** Closes the listener and all connections. */
  async stop(): Promise<void> {
    this.#isStopped = true;
    this.#ticker?.cancel();
    await this.#listener?.close();
    for (const connection of this.#open) connection.destroy();
  }

  async #serve(client: Connection): Promise<void> {
    let isClosed = false;
    client.setHandlers({
      data: () => undefined,
      end: () => undefined,
      drained: () => undefined,
      closed: () => {
        isClosed = true;
      },
    });
    client.pause();
    const member = await this.#connectToMember();
    if (member === undefined || isClosed || this.#isStopped) {
      client.destroy();
      member?.destroy();
      return;
    }
    this.#open.add(client).add(member);
    joinConnections(client, member, () => {
      this.#open.delete(client);
      this.#open.delete(member);
    });
  }

  /** Connects to a member. Returns undefined if none is reachable. */
  async #connectToMember(): Promise<Connection | undefined> {
    const { log } = this.#options.platform;
    for (;;) {
      const remote = this.#remotes.pick();
      if (remote === undefined) return undefined;
      try {
        return await this.#dial(remote);
      } catch (error) {
        remote.isActive = false;
        log.warn("deactivated endpoint", this.#fields(remote, error));
      }
    }
  }

  async #check(remote: Remote): Promise<void> {
    try {
      await this.#options.check?.(remote);
    } catch (error) {
      if (!remote.isActive) return;
      remote.isActive = false;
      this.#options.platform.log.warn("deactivated endpoint", this.#fields(remote, error));
    }
  }

  async #retry(remote: Remote): Promise<void> {
    const { log } = this.#options.platform;
    try {
      if (this.#options.check === undefined) (await this.#dial(remote)).destroy();
      else await this.#options.check(remote);
      remote.isActive = true;
      log.info("activated", { address: remote.text });
    } catch (error) {
      const message = "failed to activate endpoint (stay inactive for another interval)";
      log.warn(message, this.#fields(remote, error));
    }
  }

  async #dial({ host, port }: Remote): Promise<Connection> {
    const connection = await this.#options.platform.network.connect({ host, port }, { timeoutMs: dialTimeoutMs });
    if (!this.#isLoop(connection)) return connection;
    connection.destroy();
    throw new NetworkError("ELOOP", "the endpoint leads back to the gateway itself");
  }

  /**
   * Whether a connection reached the gateway's own listener. A name that was checked at startup may later resolve to
   * the gateway, and connections would then loop until the file descriptors run out (CVE-2020-15114).
   */
  #isLoop({ remote, local }: Connection): boolean {
    const own = this.#listener?.address;
    if (own === undefined || "path" in own || "path" in remote || remote.port !== own.port) return false;
    const isWildcard = own.host === "::" || own.host === "0.0.0.0";
    return isWildcard ? "host" in local && local.host === remote.host : remote.host === own.host;
  }

  #fields(remote: Remote, error: unknown): { address: string; interval: string; error: string } {
    const text = dialText({ host: remote.host, port: remote.port }, error);
    return { address: remote.text, interval: formatDuration(this.#retryDelayMs), error: text };
  }
}
