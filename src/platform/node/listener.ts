/** Binds and closes listening sockets. */
import { createServer, type ListenOptions, type Server } from "node:net";
import type { Address } from "../address.ts";
import { type Listener, NetworkError } from "../network.ts";
import { networkError } from "./network-errors.ts";
import type { TlsAcceptor } from "./tls-acceptor.ts";

/** The accept queue length. Linux caps it at net.core.somaxconn, which is the value that Go requests. */
const BACKLOG = 4096;
const ABORT_CHECK_MS = 5_000;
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
    server.listen({ ...target, reusePort: reusesPort, backlog: BACKLOG }, () => {
      server.off("error", fail);
      resolve();
    });
  });
}

/** Whether no socket listens on the address, which only an attempt to listen shows. */
async function isVacant(target: ListenOptions): Promise<boolean> {
  const probe = createServer((socket) => socket.destroy()).unref();
  try {
    await listenAt(probe, target, false);
  } catch {
    return false;
  }
  probe.close();
  return true;
}

export interface ListenerOptions {
  readonly acceptor?: TlsAcceptor | undefined;
  readonly reusesPort?: boolean | undefined;
  readonly abortCheckMs?: number;
}

export class NodeListener implements Listener {
  readonly address: Address;
  readonly #server: Server;
  readonly #options: ListenerOptions;
  readonly #timer: NodeJS.Timeout | undefined;
  #isClosed = false;

  constructor(server: Server, options: ListenerOptions) {
    this.#server = server;
    this.#options = options;
    const bound = server.address();
    if (bound === null || typeof bound === "string") {
      this.address = { path: bound ?? "" };
      return;
    }
    const address = (this.address = { host: bound.address, port: bound.port });
    if (process.platform !== "linux") return;
    this.#timer = setInterval(
      () => void this.#replaceIfAborted(address),
      options.abortCheckMs ?? ABORT_CHECK_MS,
    ).unref();
  }

  /** The socket is closed when this returns. Node's close callback would also wait for the open connections. */
  close(): Promise<void> {
    this.#isClosed = true;
    clearInterval(this.#timer);
    this.#server.close();
    this.#options.acceptor?.close();
    return Promise.resolve();
  }

  /**
   * Linux can abort a listening socket (`ss --kill`), after which accept(2) fails forever. etcd then exits, but libuv reports no error
   * and polls the socket in a busy loop. A failure to listen on a new socket is fatal.
   */
  async #replaceIfAborted(target: ListenOptions): Promise<void> {
    if (!(await isVacant(target)) || this.#isClosed) return;
    this.#server.close();
    await listenAt(this.#server, target, this.#options.reusesPort ?? false);
  }
}
