/** One end of a byte stream of the virtual network. */
import type { Address } from "../address.ts";
import { type Connection, type ConnectionHandlers, NetworkError } from "../network.ts";
import type { Bandwidth, OnPart } from "./bandwidth.ts";
import { ConnectionStream } from "./connection-stream.ts";
import type { ProcessClock, VirtualInternet } from "./network.ts";

/** TCP keep-alive as in production: the idle time before the first probe, and the duration of the probes. */
const KEEP_ALIVE_MS = 30_000;
const KEEP_ALIVE_PROBES_MS = 10_000;

interface Ends {
  readonly host: string;
  readonly local: Address;
  readonly remote: Address;
}

export class VirtualConnection implements Connection {
  readonly tls = undefined;
  readonly local: Address;
  readonly remote: Address;
  readonly host: string;
  peer: VirtualConnection | undefined;
  /** Bytes written here and not yet delivered to the peer. */
  waitingBytes = 0;
  /** The other end has closed, and a cut link has dropped its reset. */
  hasMissedReset = false;
  readonly #internet: VirtualInternet;
  readonly #clock: ProcessClock;
  #handlers: ConnectionHandlers | undefined;
  /** Events that have arrived but wait because the reader is paused or has no handlers yet. */
  #inbox: (() => void)[] = [];
  #corked: Uint8Array[] | undefined;
  /** The arrival time of the last chunk sent. Later chunks cannot arrive earlier. */
  #lastArrivalMs = 0;
  #bandwidth: Bandwidth | undefined;
  #isPaused = false;
  #isFull = false;
  #isEnded = false;
  #isPeerEnded = false;
  #isClosed = false;

  constructor(internet: VirtualInternet, clock: ProcessClock, { host, local, remote }: Ends) {
    this.#internet = internet;
    this.#clock = clock;
    this.host = host;
    this.local = local;
    this.remote = remote;
    internet.add(this);
  }

  setHandlers(handlers: ConnectionHandlers): void {
    const isFirst = this.#handlers === undefined;
    this.#handlers = handlers;
    if (isFirst) this.#clock.nextIteration(() => this.#drainInbox());
  }

  write(bytes: Uint8Array): boolean {
    if (this.#isClosed || this.#isEnded || bytes.length === 0) return true;
    this.waitingBytes += bytes.length;
    if (this.#corked === undefined) this.#send(new Uint8Array(bytes));
    else this.#corked.push(new Uint8Array(bytes));
    if (this.waitingBytes <= this.#internet.sendBufferBytes) return true;
    this.#isFull = true;
    return false;
  }

  cork(): void {
    this.#corked ??= [];
  }

  uncork(): void {
    const corked = this.#corked;
    this.#corked = undefined;
    if (corked !== undefined && corked.length > 0) this.#send(new Uint8Array(Buffer.concat(corked)));
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    if (!this.#isPaused) return;
    this.#isPaused = false;
    this.#clock.nextIteration(() => this.#drainInbox());
  }

  end(): void {
    if (this.#isEnded || this.#isClosed) return;
    this.uncork();
    this.#isEnded = true;
    this.#enqueue(0, () =>
      this.#transmit((peer) => {
        peer.#isPeerEnded = true;
        peer.#handlers?.end();
        peer.#closeWhenBothEnded();
      }),
    );
    this.#clock.nextIteration(() => this.#closeWhenBothEnded());
  }

  destroy(): void {
    if (this.#isClosed) return;
    this.#enqueue(0, () => this.#sendReset());
    this.#isEnded = true;
    this.#clock.nextIteration(() => this.#close(undefined));
  }

  detach(): ConnectionStream {
    return new ConnectionStream(this);
  }

  /** Closes this end with ECONNRESET. */
  reset(): void {
    this.#clock.run(() => this.#close(new NetworkError("ECONNRESET", "connection reset by peer")));
  }

  /** Called when the process at this end has died. */
  abandon(how: "killed" | "powerFailed"): void {
    if (this.#isClosed) return;
    this.#bandwidth?.cancel(this);
    if (how === "killed") this.#sendReset();
    else if (this.peer !== undefined) this.peer.#startKeepAlive(this.host);
    this.#isClosed = true;
    this.#inbox = [];
    this.#internet.remove(this);
  }

  /** Simulates TCP keep-alive detecting that the remote host lost power. */
  #startKeepAlive(remoteHost: string): void {
    this.#clock.setGlobalTimer(KEEP_ALIVE_MS, () => {
      if (this.#isClosed) return;
      if (!this.#internet.isDown(remoteHost)) return this.reset();
      this.#clock.setGlobalTimer(KEEP_ALIVE_PROBES_MS, () => {
        this.#clock.run(() => this.#close(new NetworkError("ETIMEDOUT", "connection timed out")));
      });
    });
  }

  #send(bytes: Uint8Array): void {
    this.#enqueue(bytes.length, (start, end) => {
      const part = bytes.subarray(start, end);
      this.#transmit((peer) => {
        this.#internet.onArrival?.(this.host, peer.host, part);
        peer.#handlers?.data(part);
        this.#delivered(part.length);
      });
    });
  }

  /** Passes `size` bytes through the link's bandwidth, after everything written earlier. */
  #enqueue(size: number, onPart: OnPart): void {
    if (this.peer === undefined) return;
    const bandwidth = (this.#bandwidth ??= this.#internet.bandwidth(this.host, this.peer.host));
    if (bandwidth.isUnlimited) onPart(0, size);
    else bandwidth.transfer(this, size, (delayMs, callback) => this.#clock.setGlobalTimer(delayMs, callback), onPart);
  }

  #delivered(count: number): void {
    this.waitingBytes -= count;
    if (this.waitingBytes > 0 || !this.#isFull) return;
    this.#isFull = false;
    this.#clock.nextIteration(() => {
      if (!this.#isClosed) this.#handlers?.drained();
    });
  }

  /** Runs an action at the peer, after everything sent earlier. */
  #transmit(action: (peer: VirtualConnection) => void): void {
    const { peer } = this;
    if (peer === undefined) return;
    this.#afterLinkDelay(peer, () =>
      this.#internet.deliver(this.host, peer.host, () => peer.#arrive(() => action(peer))),
    );
  }

  #arrive(action: () => void): void {
    if (this.#isClosed) {
      // Like TCP, reset a connection that is closed at this end.
      this.#enqueue(0, () => this.#sendReset());
      return;
    }
    this.#clock.run(() => {
      this.#inbox.push(action);
      this.#drainInbox();
    });
  }

  /** Sends a reset to the peer, once and without retransmission. */
  #sendReset(): void {
    const { peer } = this;
    if (peer === undefined) return;
    this.#afterLinkDelay(peer, () => {
      peer.hasMissedReset = !this.#internet.isOpen(this.host, peer.host);
      if (peer.hasMissedReset || peer.#isClosed) return;
      peer.#arrive(() => peer.#close(new NetworkError("ECONNRESET", "connection reset by peer")));
    });
  }

  #afterLinkDelay(peer: VirtualConnection, arrive: () => void): void {
    const nowMs = this.#clock.globalMs();
    const arrivalMs = Math.max(this.#lastArrivalMs, nowMs + this.#internet.sampleDelayMs(this.host, peer.host));
    this.#lastArrivalMs = arrivalMs;
    this.#clock.setGlobalTimer(arrivalMs - nowMs, arrive);
  }

  #drainInbox(): void {
    while (this.#handlers !== undefined && !this.#isPaused && !this.#isClosed) {
      const next = this.#inbox.shift();
      if (next === undefined) return;
      next();
    }
  }

  #closeWhenBothEnded(): void {
    if (this.#isEnded && this.#isPeerEnded) this.#close(undefined);
  }

  #close(error: NetworkError | undefined): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#inbox = [];
    if (error !== undefined) this.#bandwidth?.cancel(this);
    this.#internet.remove(this);
    this.#handlers?.closed(error);
  }
}
