/**
 * Connections to the endpoints of a cluster: one per endpoint, dialed concurrently, and reconnected with exponential
 * backoff. As in a gRPC channel with the round-robin policy, a call takes the next usable connection, and waits if
 * there is none.
 */
import { GrpcClient } from "../grpc/client.ts";
import { GrpcError } from "../grpc/status.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { NetworkError, type Connection, type Network } from "../platform/network.ts";
import type { Random } from "../platform/random.ts";
import type { ClientTls } from "../platform/tls.ts";
import { Code } from "../wire/errors.ts";
import { dialText } from "./dial-text.ts";
import { parseEndpoint, usesTls, type Endpoint } from "./endpoint.ts";

/** Reconnection backoff: doubles from the first value to the second, with ±20% jitter. */
const backoffMsMin = 100;
const backoffMsMax = 5000;
/** The dial timeout doubles after each failure up to this, which allows a TLS handshake over a satellite link. */
const dialTimeoutMsMax = 8000;

/** A warning is logged when a call has waited this long for a connection, once per outage. */
const outageWarningMs = 10_000;

/** gRPC needs HTTP/2, which a server that also speaks HTTP/1.1 selects by ALPN. */
const alpn = ["h2"];

/** TLS settings: how servers are verified, and the client certificate. */
export interface ClientSecurity extends Pick<ClientTls, "certFile" | "keyFile" | "caFile"> {
  /** The name to verify in every server certificate. Default: the host of each endpoint. */
  readonly serverName?: string | undefined;
  /** False skips the verification of the server certificate. Default true. */
  readonly verifiesServer?: boolean;
}

export interface ChannelOptions {
  readonly network: Network;
  readonly clock: Clock;
  /** Source of the backoff jitter. */
  readonly random: Pick<Random, "float">;
  readonly endpoints: readonly string[];
  /** If set, all endpoints except `http://` use TLS. Otherwise the scheme decides; see {@link usesTls}. */
  readonly security?: ClientSecurity | undefined;
  readonly log: Logger;
  /** For long-running programs: logs why a connection attempt failed, whenever the reason changes. Default false. */
  readonly logsFailures?: boolean;
  /** Initial timeout for the dial and for the server's HTTP/2 preface; 0 = the operating system's. */
  readonly dialTimeoutMs: number;
  readonly keepaliveTimeMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Send keepalive pings even while no call is open. Default false. */
  readonly pingsWithoutCalls?: boolean;
  /** Message size limits; 0 = clientv3's defaults (2 MiB to send, 2 GiB to receive). */
  readonly maxSendBytes: number;
  readonly maxReceiveBytes: number;
}

export interface LinkStatus {
  readonly endpoint: Endpoint;
  readonly isSecure: boolean;
  readonly isReady: boolean;
  /** The last failed attempt since the link was last ready. */
  readonly failure: LinkFailure | undefined;
}

interface LinkFailure {
  /** The dial and the TLS handshake succeeded, but the server sent no HTTP/2 preface. */
  readonly isConnected: boolean;
  /** Undefined if the connection was closed without an error. */
  readonly error: unknown;
}

/** The state of one endpoint's connection. `greeting` waits for the server's preface; only `ready` serves calls. */
type LinkState =
  | { readonly kind: "connecting"; readonly dial: AbortController }
  | { readonly kind: "greeting"; readonly client: GrpcClient; readonly timer: Timer | undefined }
  | { readonly kind: "ready"; readonly client: GrpcClient }
  | { readonly kind: "waiting"; readonly timer: Timer }
  | { readonly kind: "closed" };

export class Channel {
  readonly #options: ChannelOptions;
  readonly #links: Link[];
  #waiters: ((usable: boolean) => void)[] = [];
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
      return new Link(options, endpoint, isSecure ? tlsFor(endpoint, options) : undefined, {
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
   * @throws {GrpcError} DeadlineExceeded, with the last connection error in its message; Canceled after `close`.
   */
  async connection(deadline: number | undefined): Promise<GrpcClient> {
    for (;;) {
      const client = this.nextConnection();
      if (client !== undefined) return client;
      if (this.#links.every((link) => link.isClosed))
        throw new GrpcError(Code.Canceled, "grpc: the client connection is closing");
      if (!(await this.#waitForChange(deadline))) {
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
    for (let count = 0; count < this.#links.length; count++) {
      const { client } = this.#links[this.#nextIndex++ % this.#links.length];
      if (client !== undefined) return client;
    }
    return undefined;
  }

  /** Resolves with true when a connection becomes ready or the channel closes, and with false at the deadline. */
  #waitForChange(deadline: number | undefined): Promise<boolean> {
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
        this.#waiters = this.#waiters.filter((waiter) => waiter !== settle);
        resolve(usable);
      };
      this.#waiters.push(settle);
    });
  }

  #logOutage(): void {
    if (this.#isOutageLogged) return;
    this.#isOutageLogged = true;
    const endpoints = this.endpoints.map((endpoint) => parseEndpoint(endpoint).authority);
    this.#options.log.warn("no endpoint can be reached; waiting for one", { endpoints, error: this.#lastError });
  }

  #wake(usable: boolean): void {
    for (const waiter of this.#waiters.slice()) waiter(usable);
    this.#onAttempt();
  }

  #onAttempt(): void {
    for (const check of this.#attemptWaiters) check();
  }
}

function tlsFor({ serverName }: Endpoint, { security = {}, log }: ChannelOptions): ClientTls {
  return {
    ...security,
    serverName: security.serverName ?? serverName,
    verifiesServer: security.verifiesServer ?? true,
    alpn,
    log,
  };
}

interface LinkEvents {
  ready(): void;
  failed(message: string): void;
}

class Link {
  readonly #options: ChannelOptions;
  readonly #endpoint: Endpoint;
  /** The same object for every connection, because it is the cache key for the contents of the TLS files. */
  readonly #tls: ClientTls | undefined;
  readonly #events: LinkEvents;
  #state: LinkState = { kind: "closed" };
  #backoffMs = backoffMsMin;
  #dialMs: number;
  /** The last failure that was logged. */
  #lastLoggedFailure = "";
  #failure: LinkFailure | undefined;

  constructor(options: ChannelOptions, endpoint: Endpoint, tls: ClientTls | undefined, events: LinkEvents) {
    this.#options = options;
    this.#dialMs = options.dialTimeoutMs;
    this.#endpoint = endpoint;
    this.#tls = tls;
    this.#events = events;
    this.#connect();
  }

  get isClosed(): boolean {
    return this.#state.kind === "closed";
  }

  get status(): LinkStatus {
    const isReady = this.client !== undefined;
    return { endpoint: this.#endpoint, isSecure: this.#tls !== undefined, isReady, failure: this.#failure };
  }

  /** The connection, if it can accept a call. */
  get client(): GrpcClient | undefined {
    return this.#state.kind === "ready" && this.#state.client.usable ? this.#state.client : undefined;
  }

  resetBackoff(): void {
    if (this.#state.kind !== "waiting") return;
    this.#state.timer.cancel();
    this.#backoffMs = backoffMsMin;
    this.#connect();
  }

  close(): void {
    const state = this.#state;
    this.#state = { kind: "closed" };
    if (state.kind === "connecting") state.dial.abort();
    if (state.kind === "ready" || state.kind === "greeting") state.client.close();
    if (state.kind === "waiting" || state.kind === "greeting") state.timer?.cancel();
  }

  #connect(): void {
    const dial = new AbortController();
    this.#state = { kind: "connecting", dial };
    const { network } = this.#options;
    const { address, problem } = this.#endpoint;
    const dialed =
      problem === undefined
        ? network.connect(address, { timeoutMs: this.#dialMs, tls: this.#tls, proxy: "grpc", signal: dial.signal })
        : Promise.reject(new NetworkError("EINVAL", problem));
    dialed.then(
      (connection) => this.#connected(connection),
      (error: unknown) => this.#failed(error),
    );
  }

  #connected(connection: Connection): void {
    if (this.isClosed) {
      connection.destroy();
      return;
    }
    if (this.#tls !== undefined && connection.tls?.alpn !== "h2") {
      connection.destroy();
      this.#failed(new NetworkError("ETLS", "credentials: cannot check peer: missing selected ALPN property"));
      return;
    }
    const { clock, keepaliveTimeMs, keepaliveTimeoutMs, maxSendBytes, maxReceiveBytes } = this.#options;
    const { pingsWithoutCalls = false } = this.#options;
    const client = new GrpcClient(connection, {
      clock,
      authority: this.#endpoint.authority,
      isSecure: this.#tls !== undefined,
      keepaliveTimeMs,
      keepaliveTimeoutMs,
      pingsWithoutCalls,
      ...(maxSendBytes > 0 ? { maxSendBytes } : {}),
      ...(maxReceiveBytes > 0 ? { maxReceiveBytes } : {}),
    });
    // A peer that accepts the connection but sends no preface counts as a failed dial.
    let isTimedOut = false;
    const onPrefaceTimeout = (): void => {
      isTimedOut = true;
      client.close();
    };
    const timer = this.#dialMs > 0 ? clock.setTimer(onPrefaceTimeout, this.#dialMs) : undefined;
    this.#state = { kind: "greeting", client, timer };
    void client.ready.then(() => this.#onPreface());
    void client.closed.then((error) => {
      if (this.isClosed) return;
      if (this.#state.kind === "greeting") {
        timer?.cancel();
        this.#failure = { isConnected: true, error: isTimedOut ? new NetworkError("ETIMEDOUT", "i/o timeout") : error };
        this.#reportFailure(`error reading server preface: ${isTimedOut ? "i/o timeout" : closeReason(error)}`);
      }
      this.#retryLater();
    });
  }

  /**
   * Only the preface proves that the server accepted the client: in TLS 1.3 it verifies the client certificate after
   * the handshake.
   */
  #onPreface(): void {
    if (this.#state.kind !== "greeting") return;
    this.#state.timer?.cancel();
    this.#state = { kind: "ready", client: this.#state.client };
    this.#backoffMs = backoffMsMin;
    this.#dialMs = this.#options.dialTimeoutMs;
    this.#lastLoggedFailure = "";
    this.#failure = undefined;
    this.#events.ready();
  }

  #failed(error: unknown): void {
    if (this.isClosed) return;
    this.#failure = { isConnected: false, error };
    const isHandshake = error instanceof NetworkError && error.code === "ETLS";
    this.#reportFailure(
      isHandshake
        ? `transport: authentication handshake failed: ${error.message}`
        : `transport: Error while dialing: ${dialText(this.#endpoint.address, error)}`,
    );
    this.#retryLater();
  }

  #reportFailure(description: string): void {
    const { log, logsFailures = false } = this.#options;
    if (logsFailures && description !== this.#lastLoggedFailure) {
      this.#lastLoggedFailure = description;
      log.warn("failed to connect to an endpoint; retrying", {
        endpoint: this.#endpoint.authority,
        error: description,
      });
    }
    this.#events.failed(`connection error: desc = ${JSON.stringify(description)}`);
  }

  #retryLater(): void {
    const { clock, random } = this.#options;
    const pauseMs = this.#backoffMs * (0.8 + 0.4 * random.float());
    this.#backoffMs = Math.min(this.#backoffMs * 2, backoffMsMax);
    this.#dialMs = Math.max(this.#dialMs, Math.min(this.#dialMs * 2, dialTimeoutMsMax));
    this.#state = { kind: "waiting", timer: clock.setTimer(() => this.#connect(), pauseMs) };
  }
}

/** Describes the error that closed a connection before the server's preface. */
function closeReason(error: NetworkError | undefined): string {
  if (error === undefined) return "EOF";
  return error.code === "ECONNRESET" ? "read: connection reset by peer" : error.message;
}
