/**
 * Selects the member that receives requests. The selection changes only after a failure, so concurrent requests share socket
 * writes, and an unresponsive member affects the client once instead of on every third request.
 */
import type { GrpcClient } from "../../grpc/client.ts";
import type { Channel } from "../channel.ts";

export class MemberSelector {
  readonly #channel: Channel;
  readonly #waiters = new Set<() => void>();
  #current: GrpcClient | undefined;
  #isWaiting = false;

  constructor(channel: Channel) {
    this.#channel = channel;
  }

  /** Undefined while no member is connected. */
  get current(): GrpcClient | undefined {
    if (this.#current?.usable !== true) this.#current = this.#channel.nextConnection();
    return this.#current;
  }

  get lastConnectionError(): string | undefined {
    return this.#channel.lastError;
  }

  /** Selects another member if `connection` is the current one and another is connected. */
  avoid(connection: GrpcClient): void {
    if (this.#current !== connection) return;
    const next = this.#channel.nextConnection();
    this.#current = next === connection ? this.#channel.nextConnection() : next;
  }

  prefer(connection: GrpcClient): void {
    this.#current = connection;
  }

  /** Calls back once when a member connects, and never after the channel is closed. */
  whenConnected(callback: () => void): { cancel(): void } {
    this.#waiters.add(callback);
    if (!this.#isWaiting) {
      this.#isWaiting = true;
      this.#channel.connection(undefined).then(
        () => this.#notify(),
        () => this.#waiters.clear(),
      );
    }
    return { cancel: () => void this.#waiters.delete(callback) };
  }

  #notify(): void {
    const waiters = [...this.#waiters];
    this.#waiters.clear();
    this.#isWaiting = false;
    for (const waiter of waiters) waiter();
  }
}
