/** Divides the process's file descriptors among its own files, clients and peers. */
import { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Logger } from "../../platform/logger.ts";
import { ListenError } from "./listeners.ts";

/** For the WAL, the database, snapshots, connections to peers. etcd: `reservedInternalFDNum`. */
const reservedFiles = 150;
/** Connections that peers may open; a cluster of seven needs about fifty. */
const peersMax = 4096;
/** Peers also get at most this fraction of all descriptors. */
const peersShare = 1 / 8;

export interface ListenerLimits {
  /** Shared by all listeners except the peer listeners. */
  readonly clients: ConnectionLimiter;
  readonly peers: ConnectionLimiter;
}

/**
 * @param fileLimit - `RLIMIT_NOFILE`; not positive when there is none, or it is unknown.
 * @throws {ListenError} when the limit leaves no descriptors for clients; etcd also refuses to start then.
 */
export function listenerLimits(fileLimit: number, log: Logger): ListenerLimits {
  const limit = fileLimit > 0 ? fileLimit : Number.MAX_SAFE_INTEGER;
  const peers = Math.min(peersMax, Math.floor(limit * peersShare));
  const clients = limit - reservedFiles - peers;
  if (clients <= 0) {
    throw new ListenError(
      `file descriptor limit of etcd process is too low; please set higher: is ${limit}, recommended are more than ` +
        `${Math.ceil(reservedFiles / (1 - peersShare))}`,
    );
  }
  const told = (who: string, max: number) => (): void => {
    log.warn(`too many connections of ${who}; closing further ones`, { "connections-limit": max });
  };
  return {
    clients: new ConnectionLimiter(clients, told("clients", clients)),
    peers: new ConnectionLimiter(peers, told("peers", peers)),
  };
}
