/**
 * The network of a test member. Its loopback ports stay bound from the first start until it is closed, so a restarted
 * member has the same address and no other program can take the port in between.
 */
import { listenErrorText } from "../embed/listeners/listeners.ts";
import type { Address } from "../platform/address.ts";
import { type Connection, type Listener, type Network, NetworkError } from "../platform/network.ts";
import type { TlsMaterial } from "../platform/tls.ts";

const loopback = "127.0.0.1";

type Accept = (connection: Connection) => void;

interface ReservedPort {
  readonly listener: Listener;
  /** Undefined while the member is down; incoming connections are then closed. */
  accept: Accept | undefined;
}

export class ReservedPorts implements Network {
  readonly #network: Network;
  readonly #ports = new Map<number, ReservedPort>();

  constructor(network: Network) {
    this.#network = network;
  }

  /**
   * Binds and reserves a port, or a free port if `requested` is 0.
   *
   * @returns the port number.
   * @throws {Error} if the port cannot be bound.
   */
  async reserve(requested = 0): Promise<number> {
    const target = { host: loopback, port: requested };
    const accept = (connection: Connection): void => {
      if (port.accept === undefined) connection.destroy();
      else port.accept(connection);
    };
    const listener = await this.#network.listen(target, accept).catch((cause: unknown) => {
      throw new Error(`${listenErrorText(target, cause)}; omit the port to get a free one`, { cause });
    });
    const port: ReservedPort = { listener, accept: undefined };
    const { address } = listener;
    if ("path" in address) throw new NetworkError("EINVAL", "expected a TCP address");
    this.#ports.set(address.port, port);
    return address.port;
  }

  /** Reuses the bound socket if the port is reserved. */
  async listen(address: Address, onConnection: Accept, options?: Parameters<Network["listen"]>[2]): Promise<Listener> {
    const port = "path" in address ? undefined : this.#ports.get(address.port);
    if (port === undefined) return this.#network.listen(address, onConnection, options);
    if (port.accept !== undefined) throw new NetworkError("EADDRINUSE", "address already in use");
    port.accept = onConnection;
    return {
      address: port.listener.address,
      close() {
        port.accept = undefined;
        return Promise.resolve();
      },
    };
  }

  /** Avoids loading the TLS module when there are no files to check. */
  checkFiles(material: TlsMaterial): Promise<void> {
    const hasFiles = material.certFile !== undefined || material.caFile !== undefined;
    return hasFiles ? this.#network.checkFiles(material) : Promise.resolve();
  }

  connect(...target: Parameters<Network["connect"]>): Promise<Connection> {
    return this.#network.connect(...target);
  }

  /** Closes all reserved ports. */
  async release(): Promise<void> {
    await Promise.all([...this.#ports.values()].map(({ listener }) => listener.close()));
    this.#ports.clear();
  }
}
