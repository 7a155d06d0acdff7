/** Divides the process's file descriptors among its own files, clients, probes and peers. */
import { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Platform } from "../../platform/platform.ts";
import { ListenError } from "./listeners.ts";

/** Reserved for the WAL, the database, snapshots and outgoing peer connections. etcd: `reservedInternalFDNum`. */
const reservedFiles = 150;
/** Connections that peers may open; a cluster of seven needs about fifty. */
const peersMax = 4096;
/** Peers also get at most this fraction of all descriptors. */
const peersShare = 1 / 8;
/** Connections to the metrics listeners, and their largest fraction of what clients would get. */
const probesMax = 1024;
const probesShare = 1 / 16;

type Reporting = Pick<Platform, "clock" | "log">;

export interface ClientLimits {
  readonly clients: ConnectionLimiter;
  /** For the metrics listeners. */
  readonly probes: ConnectionLimiter;
}

/**
 * @param fileLimit - `RLIMIT_NOFILE`; not positive when there is none, or it is unknown.
 * @throws {ListenError} when the limit leaves no descriptors for clients; etcd also refuses to start then.
 */
export function listenerLimits(
  fileLimit: number,
  hasMetricsListener: boolean,
  reporting: Reporting,
): ClientLimits & { readonly peers: ConnectionLimiter } {
  const limit = fileLimit > 0 ? fileLimit : Number.MAX_SAFE_INTEGER;
  const peers = Math.min(peersMax, Math.floor(limit * peersShare));
  const clients = limit - reservedFiles - peers;
  if (clients <= 0) {
    throw new ListenError(
      `file descriptor limit of etcd process is too low; please set higher: is ${limit}, recommended are more than ` +
        `${Math.ceil(reservedFiles / (1 - peersShare))}`,
    );
  }
  return { ...clientLimits(clients, hasMetricsListener, reporting), peers: limiterOf("peer", peers, reporting) };
}

/** Reserves some of `descriptors` for probes, so that clients cannot make a working process fail its liveness check. */
export function clientLimits(descriptors: number, hasMetricsListener: boolean, reporting: Reporting): ClientLimits {
  const probes = hasMetricsListener ? Math.min(probesMax, Math.ceil(descriptors * probesShare)) : 0;
  return {
    clients: limiterOf("client", descriptors - probes, reporting),
    probes: limiterOf("probe", probes, reporting),
  };
}

function limiterOf(kind: string, share: number, { clock, log }: Reporting): ConnectionLimiter {
  const max = Math.max(1, share);
  return new ConnectionLimiter(max, clock, () => {
    log.warn(`too many ${kind} connections; closing inactive or new ones`, { "connections-limit": max });
  });
}
