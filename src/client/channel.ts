/**
 * Connections to the endpoints of a cluster: one per endpoint, dialed concurrently, and reconnected with exponential
 * backoff. As in a gRPC channel with the round-robin policy, a call takes the next usable connection, and waits if
 * there is none.
 */
import type { GrpcClient } from "../grpc/client.ts";
import { GrpcError } from "../grpc/status.ts";
import type { Clock } from "../platform/clock.ts";
import type { ClientTls } from "../platform/tls.ts";
import { Code } from "../wire/errors.ts";
import { parseEndpoint, usesTls, type Endpoint } from "./endpoint.ts";
import { Link, type LinkOptions, type LinkStatus } from "./link.ts";

/** A warning is logged when a call has waited this long for a connection, once per outage. */
const outageWarningMs = 10_000;

/** gRPC needs HTTP/2, which a server that also speaks HTTP/1.1 selects by ALPN. */
const alpn = ["h2"];

/** TLS settings: how servers are verified, and the client certificate. */
export interface ClientSecurity extends Pick<
  ClientTls,
  "certFile" | "keyFile" | "caFile" | "cert" | "key" | "ca" | "trustsNodeExtraCas"
> {
  /** The name to verify in every server certificate. Default: the host of each endpoint. */
  readonly serverName?: string | undefined;
  /** False skips the verification of the server certificate. Default true. */
  readonly verifiesServer?: boolean;
}

export interface ChannelOptions extends LinkOptions {
  readonly endpoints: readonly string[];
  /** If set, all endpoints except `http://` use TLS. Otherwise the scheme decides; see {@link usesTls}. */
  readonly security?: ClientSecurity | undefined;
}

export class Channel {
  /** While this endpoint is connected, it takes all calls that name no other. */
  preferred: string | undefined = undefined;
  readonly #options: ChannelOptions;
  readonly #links: Link[];
  readonly #waiters = new Set<(usable: boolean) => void>();
  readonly #attemptWaiters = new Set<() => void>();
  #nextIndex = 0;
  #lastError: string | undefined;
  /** The current outage has been logged. */
  #isOutageLogged = false;

  constructor(options: ChannelOptions) {
    this.#options = options;
    const endpoints = options.endpoints.map(parseEndpoint);
    this.#links = endpoints.map((endpoint) => {
      const isSecure = usesTls(endpoint, endpoints[0], options.security !== undefined);
      const target = { endpoint, tls: isSecure ? tlsFor(endpoint, options) : undefined };
      return new Link(options, target, {
        ready: () => {
          this.#isOutageLogged = false;
          this.#wake(true);
        },
        failed: (message) => {
          this.#lastError = message;
          this.#onAttempt();
        },
      });
    });
  }

  get endpoints(): readonly string[] {
    return this.#options.endpoints;
  }

  get clock(): Clock {
    return this.#options.clock;
  }

  get links(): LinkStatus[] {
    return this.#links.map((link) => link.status);
  }

  /** The error of the most recent failed connection attempt. */
  get lastError(): string | undefined {
    return this.#lastError;
  }

  /**
   * Waits for the next usable connection.
   *
   * @param deadline - monotonic milliseconds; undefined = no deadline.
   * @param only - the endpoint to wait for. Default: any.
   * @throws {GrpcError} DeadlineExceeded, with the last connection error in its message; Canceled after `close` or an abort.
   */
  async connection(deadline: number | undefined, signal?: AbortSignal, only?: string): Promise<GrpcClient> {
    for (;;) {
      const client = only === undefined ? this.nextConnection() : this.#connectionTo(only);
      if (client !== undefined) return client;
      if (this.#links.every((link) => link.isClosed))
        throw new GrpcError(Code.Canceled, "grpc: the client connection is closing");
      if (signal?.aborted === true) throw new GrpcError(Code.Canceled, "context canceled");
      if (!(await this.#waitForChange(deadline, signal))) {
        const detail =
          this.#lastError === undefined ? "context deadline exceeded" : `latest balancer error: ${this.#lastError}`;
        throw new GrpcError(Code.DeadlineExceeded, detail);
      }
    }
  }

  /** Waits until an endpoint is connected or each has failed once, but no longer than `timeoutMs`. */
  async firstAttempts(timeoutMs: number): Promise<void> {
    await new Promise<void>((resolve) => {
      const finish = (): void => {
        timer.cancel();
        this.#attemptWaiters.delete(check);
        resolve();
      };
      const check = (): void => {
        const isConnected = this.#links.some(({ client }) => client !== undefined);
        if (isConnected || this.#links.every((link) => link.isClosed || link.status.failure !== undefined)) finish();
      };
      const timer = this.clock.setTimer(finish, timeoutMs);
      this.#attemptWaiters.add(check);
      check();
    });
  }

  /** Reconnects immediately to every endpoint that is in backoff. For callers that know that a server has restarted. */
  resetBackoff(): void {
    for (const link of this.#links) link.resetBackoff();
  }

  close(): void {
    for (const link of this.#links) link.close();
    this.#wake(true);
  }

  /** The next usable connection in round-robin order, without waiting. */
  nextConnection(): GrpcClient | undefined {
    const preferred = this.preferred === undefined ? undefined : this.#connectionTo(this.preferred);
    if (preferred !== undefined) return preferred;
    for (let count = 0; count < this.#links.length; count++) {
      const { client } = this.#links[this.#nextIndex++ % this.#links.length];
      if (client !== undefined) return client;
    }
    return undefined;
  }

  #connectionTo(endpoint: string): GrpcClient | undefined {
    return this.#links[this.endpoints.indexOf(endpoint)]?.client;
  }

  /** Resolves with true when a connection becomes ready, the channel closes or `signal` aborts, and with false at the deadline. */
  #waitForChange(deadline: number | undefined, signal: AbortSignal | undefined): Promise<boolean> {
    const { clock } = this.#options;
    return new Promise((resolve) => {
      const warningTimer = clock.setTimer(() => this.#logOutage(), outageWarningMs);
      const timer =
        deadline === undefined
          ? undefined
          : clock.setTimer(() => settle(false), Math.max(0, deadline - clock.monotonic()));
      const settle = (usable: boolean): void => {
        timer?.cancel();
        warningTimer.cancel();
        signal?.removeEventListener("abort", aborted);
        this.#waiters.delete(settle);
        resolve(usable);
      };
      const aborted = (): void => settle(true);
      signal?.addEventListener("abort", aborted);
      this.#waiters.add(settle);
    });
  }

  #logOutage(): void {
    if (this.#isOutageLogged) return;
    this.#isOutageLogged = true;
    const endpoints = this.endpoints.map((endpoint) => parseEndpoint(endpoint).authority);
    this.#options.log.warn("no endpoint can be reached; waiting for one", { endpoints, error: this.#lastError });
  }

  #wake(usable: boolean): void {
    for (const waiter of this.#waiters) waiter(usable);
    this.#onAttempt();
  }

  #onAttempt(): void {
    for (const check of this.#attemptWaiters) check();
  }
}

export function tlsFor({ serverName }: Endpoint, { security = {}, log }: ChannelOptions): ClientTls {
  return {
    ...security,
    serverName: security.serverName ?? serverName,
    verifiesServer: security.verifiesServer ?? true,
    alpn,
    log,
  };
}
