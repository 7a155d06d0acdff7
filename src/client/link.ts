/** The connection to one endpoint, which is dialed again whenever it fails or takes no new calls. */
import { Backoff } from "../base/backoff.ts";
import { GrpcClient } from "../grpc/client.ts";
import type { Clock, Timer } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import { NetworkError, type Connection, type Network } from "../platform/network.ts";
import type { Random } from "../platform/random.ts";
import type { ClientTls } from "../platform/tls.ts";
import { dialText } from "./dial-text.ts";
import type { Endpoint } from "./endpoint.ts";

/** Reconnection backoff: doubles from the first value to the second, with ±20% jitter. */
const reconnectMs = { first: 100, max: 5000 };
/** The dial timeout doubles after each failure up to this, which allows a TLS handshake over a satellite link. */
const dialTimeoutMsMax = 8000;

export interface LinkOptions {
  readonly network: Network;
  readonly clock: Clock;
  /** Source of the backoff jitter. */
  readonly random: Pick<Random, "float">;
  readonly log: Logger;
  /** For long-running programs: logs why a connection attempt failed, whenever the reason changes. Default false. */
  readonly logsFailures?: boolean;
  /** Default `quorate`. */
  readonly userAgent?: string | undefined;
  /** Replaces the constructor of each connection's client, to observe its calls. */
  readonly createClient?:
    | ((endpoint: Endpoint, ...args: ConstructorParameters<typeof GrpcClient>) => GrpcClient)
    | undefined;
  /** Initial timeout for the dial and for the server's HTTP/2 preface; 0 = the operating system's. */
  readonly dialTimeoutMs: number;
  readonly keepaliveTimeMs: number;
  readonly keepaliveTimeoutMs: number;
  /** Send keepalive pings even while no call is open. Default false. */
  readonly pingsWithoutCalls?: boolean;
  /** Keeps a write from being repeated behind HAProxy; see `GrpcClientOptions`. Default false. */
  readonly distrustsRefusals?: boolean;
  /** Message size limits; 0 = clientv3's defaults (2 MiB to send, 2 GiB to receive). */
  readonly maxSendBytes: number;
  readonly maxReceiveBytes: number;
}

export interface LinkTarget {
  readonly endpoint: Endpoint;
  /** The same object for every connection, because it is the cache key for the contents of the TLS files. */
  readonly tls: ClientTls | undefined;
  /** One of the addresses of the endpoint's host. By default the first that accepts the connection. */
  readonly ip?: string | undefined;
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

interface LinkEvents {
  /** @param setupMs - the time from the dial to the server's preface. */
  ready(client: GrpcClient, setupMs: number): void;
  /** A connection attempt has failed. */
  failed(message: string): void;
  /** The connection that was ready has closed or is being replaced. */
  lost?(reason: string): void;
}

export class Link {
  readonly #options: LinkOptions;
  readonly #endpoint: Endpoint;
  readonly #tls: ClientTls | undefined;
  readonly #ip: string | undefined;
  readonly #events: LinkEvents;
  /** Replaced connections whose calls have not all ended. */
  readonly #draining = new Set<GrpcClient>();
  #state: LinkState = { kind: "closed" };
  #dialedMs = 0;
  readonly #backoff = new Backoff(reconnectMs);
  #dialMs: number;
  /** The last failure that was logged. */
  #lastLoggedFailure = "";
  #failure: LinkFailure | undefined;

  constructor(options: LinkOptions, { endpoint, tls, ip }: LinkTarget, events: LinkEvents) {
    this.#options = options;
    this.#dialMs = options.dialTimeoutMs;
    this.#endpoint = endpoint;
    this.#tls = tls;
    this.#ip = ip;
    this.#events = events;
    this.#connect();
  }

  get isClosed(): boolean {
    return this.#state.kind === "closed";
  }

  /** A replaced connection still has calls. */
  get isDraining(): boolean {
    return this.#draining.size > 0;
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
    this.#backoff.reset();
    this.#connect();
  }

  /** Dials a new connection. The calls on the present one continue, and it is closed after the last. */
  replace(reason: string): void {
    if (this.#state.kind === "ready") this.#replace(this.#state.client, reason, false);
  }

  close(): void {
    const state = this.#state;
    this.#state = { kind: "closed" };
    for (const client of this.#draining) client.close();
    if (state.kind === "connecting") state.dial.abort();
    if (state.kind === "ready" || state.kind === "greeting") state.client.close();
    if (state.kind === "waiting" || state.kind === "greeting") state.timer?.cancel();
  }

  /** @param isRoutine - dials without a backoff. */
  #replace(client: GrpcClient, reason: string, isRoutine: boolean): void {
    this.#draining.add(client);
    if (isRoutine) this.#connect();
    else this.#retryLater();
    this.#events.lost?.(reason);
    client.retire(reason);
  }

  #connect(): void {
    const dial = new AbortController();
    this.#state = { kind: "connecting", dial };
    const { network, clock } = this.#options;
    this.#dialedMs = clock.monotonic();
    const options = { timeoutMs: this.#dialMs, tls: this.#tls, ip: this.#ip, signal: dial.signal };
    const { address, problem } = this.#endpoint;
    const dialed =
      problem === undefined
        ? network.connect(address, { ...options, proxy: "grpc" })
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
    const { pingsWithoutCalls = false, distrustsRefusals = false, userAgent } = this.#options;
    const { createClient = (_, ...args) => new GrpcClient(...args) } = this.#options;
    const client = createClient(this.#endpoint, connection, {
      clock,
      authority: this.#endpoint.authority,
      isSecure: this.#tls !== undefined,
      keepaliveTimeMs,
      keepaliveTimeoutMs,
      pingsWithoutCalls,
      distrustsRefusals,
      ...(userAgent === undefined ? {} : { userAgent }),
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
    void client.retired.then(({ reason, isRoutine }) => {
      if (this.#state.kind === "ready" && this.#state.client === client) this.#replace(client, reason, isRoutine);
    });
    void client.closed.then((error) => {
      this.#draining.delete(client);
      const state = this.#state;
      if (!("client" in state) || state.client !== client) return;
      if (state.kind === "greeting") {
        timer?.cancel();
        this.#failure = { isConnected: true, error: isTimedOut ? new NetworkError("ETIMEDOUT", "i/o timeout") : error };
        this.#reportFailure(`error reading server preface: ${isTimedOut ? "i/o timeout" : closeReason(error)}`);
      }
      this.#retryLater();
      if (state.kind === "ready") this.#events.lost?.(closeReason(error));
    });
  }

  /**
   * Only the preface proves that the server accepted the client: in TLS 1.3 it verifies the client certificate after
   * the handshake.
   */
  #onPreface(): void {
    if (this.#state.kind !== "greeting") return;
    const { client, timer } = this.#state;
    timer?.cancel();
    this.#state = { kind: "ready", client };
    this.#backoff.reset();
    this.#dialMs = this.#options.dialTimeoutMs;
    this.#lastLoggedFailure = "";
    this.#failure = undefined;
    this.#events.ready(client, this.#options.clock.monotonic() - this.#dialedMs);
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
    const pauseMs = this.#backoff.nextMs() * (0.8 + 0.4 * random.float());
    this.#dialMs = Math.max(this.#dialMs, Math.min(this.#dialMs * 2, dialTimeoutMsMax));
    this.#state = { kind: "waiting", timer: clock.setTimer(() => this.#connect(), pauseMs) };
  }
}

/** Describes the error that closed a connection. */
function closeReason(error: NetworkError | undefined): string {
  if (error === undefined) return "EOF";
  return error.code === "ECONNRESET" ? "read: connection reset by peer" : error.message;
}
