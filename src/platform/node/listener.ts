/** A bound socket: where it listens, and how it ends. */
import type { ListenOptions, Server } from "node:net";
import type { Address } from "../address.ts";
import { type Listener, NetworkError } from "../network.ts";
import { networkError } from "./network-errors.ts";
import type { TlsAcceptor } from "./tls-acceptor.ts";

/** Pending connections in the kernel; Linux cuts it to net.core.somaxconn, which is also what Go asks for. */
const BACKLOG = 4096;
/** The error codes of a system without IPv6 or without IPv4. */
const addressIsMissing = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT", "EINVAL"]);

/** Listens at the first of these places that the machine has. @throws {NetworkError} by rejection. */
export async function startListening(
  server: Server,
  targets: readonly ListenOptions[],
  reusesPort = false,
): Promise<void> {
  for (const [index, target] of targets.entries()) {
    try {
      return await listenAt(server, target, reusesPort);
    } catch (error) {
      const isMissing = error instanceof NetworkError && addressIsMissing.has(error.code);
      if (!isMissing || index === targets.length - 1) throw error;
    }
  }
}

/** @throws {NetworkError} by rejection; the server may then listen elsewhere. */
function listenAt(server: Server, target: ListenOptions, reusesPort: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => reject(networkError(error));
    server.once("error", fail);
    // Known to Node from 22.12 on, and not to its types yet.
    const sharing = reusesPort ? { reusePort: true } : {};
    server.listen({ ...target, ...sharing, backlog: BACKLOG }, () => {
      server.off("error", fail);
      resolve();
    });
  });
}

export class NodeListener implements Listener {
  readonly address: Address;
  readonly #server: Server;
  readonly #acceptor: TlsAcceptor | undefined;

  constructor(server: Server, acceptor: TlsAcceptor | undefined) {
    this.#server = server;
    this.#acceptor = acceptor;
    const bound = server.address();
    if (bound === null || typeof bound === "string") this.address = { path: bound ?? "" };
    else this.address = { host: bound.address, port: bound.port };
  }

  /** The socket is closed when this returns; node's own callback would wait for the open connections too. */
  close(): Promise<void> {
    this.#server.close();
    this.#acceptor?.close();
    return Promise.resolve();
  }
}
