/** Binds and closes listening sockets. */
import type { ListenOptions, Server } from "node:net";
import type { Address } from "../address.ts";
import { type Listener, NetworkError } from "../network.ts";
import { networkError } from "./network-errors.ts";
import type { TlsAcceptor } from "./tls-acceptor.ts";

/** The accept queue length. Linux caps it at net.core.somaxconn, which is the value that Go requests. */
const BACKLOG = 4096;
/** The error codes of a system without IPv6 or without IPv4. */
const missingAddressCodes = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT", "EINVAL"]);

/** Listens on the first target whose address this machine has. @throws {NetworkError} */
export async function startListening(
  server: Server,
  targets: readonly ListenOptions[],
  reusesPort = false,
): Promise<void> {
  for (const [index, target] of targets.entries()) {
    try {
      return await listenAt(server, target, reusesPort);
    } catch (error) {
      const isMissing = error instanceof NetworkError && missingAddressCodes.has(error.code);
      if (!isMissing || index === targets.length - 1) throw error;
    }
  }
}

/** @throws {NetworkError} The server can then try another target. */
function listenAt(server: Server, target: ListenOptions, reusesPort: boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    const fail = (error: Error): void => reject(networkError(error));
    server.once("error", fail);
    // Supported since Node.js 22.12, but missing from its type declarations.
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

  /** The socket is closed when this returns. Node's close callback would also wait for the open connections. */
  close(): Promise<void> {
    this.#server.close();
    this.#acceptor?.close();
    return Promise.resolve();
  }
}
