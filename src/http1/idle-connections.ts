/**
 * A pool of keep-alive connections, by origin. The newest is reused first.
 *
 * Connections have no timers. The server closes a connection that is idle for {@link connectionTimeoutMs}, and the pool
 * discards it shortly before then, because a request could race with the close.
 */
import type { Clock } from "../platform/clock.ts";
import type { Connection } from "../platform/network.ts";
import { connectionTimeoutMs } from "./limits.ts";

/** Per origin; the same limit as etcd's. */
const connectionsMax = 1024;
/** Long enough for requests that repeat every four seconds: probes and version checks. */
const idleMsMax = connectionTimeoutMs - 500;

interface Idle {
  readonly connection: Connection;
  readonly sinceMs: number;
}

export class IdleConnections {
  readonly #clock: Clock;
  /** By origin, oldest first. */
  readonly #idle = new Map<string, Idle[]>();
  #isClosed = false;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Removes a connection from the pool. The caller must set its handlers. */
  take(origin: string): Connection | undefined {
    const idle = this.#idle.get(origin);
    const newest = idle?.pop();
    if (idle === undefined || newest === undefined) return undefined;
    if (!this.#isStale(newest)) return newest.connection;
    // The remaining connections have been idle even longer.
    this.#idle.delete(origin);
    for (const { connection } of [...idle, newest]) connection.destroy();
    return undefined;
  }

  keep(origin: string, connection: Connection): void {
    if (this.#isClosed) return connection.destroy();
    let idle = this.#idle.get(origin);
    if (idle === undefined) this.#idle.set(origin, (idle = []));
    const oldest = idle[0];
    if (oldest !== undefined && (idle.length >= connectionsMax || this.#isStale(oldest))) {
      idle.shift();
      oldest.connection.destroy();
    }
    idle.push({ connection, sinceMs: this.#clock.monotonic() });
    const drop = (): void => this.#drop(origin, connection);
    // An idle connection expects no input, so any event closes it.
    connection.setHandlers({ data: drop, end: drop, drained() {}, closed: drop });
  }

  close(): void {
    this.#isClosed = true;
    for (const idle of this.#idle.values()) for (const { connection } of idle) connection.destroy();
    this.#idle.clear();
  }

  #drop(origin: string, connection: Connection): void {
    const idle = this.#idle.get(origin) ?? [];
    const at = idle.findIndex((entry) => entry.connection === connection);
    if (at >= 0) idle.splice(at, 1);
    connection.destroy();
  }

  #isStale({ sinceMs }: Idle): boolean {
    return this.#clock.monotonic() - sinceMs >= idleMsMax;
  }
}
