/** The loads of the production scenario, in the order in which one cluster runs them. */
import type { TlsFiles } from "../servers.ts";

export interface Load {
  readonly name: string;
  /**
   * `watch`: from sending a put until a watcher on another member has the event. `progress`: from a progress request until the
   * notification, while other clients write.
   */
  readonly operation: "put" | "range" | "watch" | "progress";
  readonly total: number;
  readonly clients: number;
  /** Requests per second of all clients together. Undefined: as fast as responses arrive. */
  readonly rate?: number;
}

/** Each load is long enough to keep the first request of a connection, which includes the handshake, out of the p99. */
export const loads: readonly Load[] = [
  { name: "cold-put-200/s", operation: "put", total: 4_000, clients: 12, rate: 200 },
  { name: "put-100", operation: "put", total: 30_000, clients: 100 },
  { name: "put-1", operation: "put", total: 4_000, clients: 1 },
  { name: "put-1000/s", operation: "put", total: 20_000, clients: 24, rate: 1_000 },
  { name: "put-200/s", operation: "put", total: 6_000, clients: 12, rate: 200 },
  { name: "read-100", operation: "range", total: 40_000, clients: 100 },
  { name: "read-1", operation: "range", total: 5_000, clients: 1 },
  { name: "watch", operation: "watch", total: 1_500, clients: 1, rate: 200 },
  { name: "progress", operation: "progress", total: 1_000, clients: 1, rate: 200 },
];

export const keyBytes = 48;
export const valueBytes = 2048;
export const keyCount = 5_000;
export const connectionsMax = 12;

export interface LoadJob extends Load {
  readonly ports: readonly number[];
  readonly tls: TlsFiles;
}

export interface LoadResult {
  readonly perSecond: number;
  readonly p50: number;
  readonly p99: number;
}
