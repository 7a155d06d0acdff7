/** Charges a connection for what belongs to no stream: the frames buffered in its socket, and an incomplete header block. */
import type { Address } from "../platform/address.ts";
import type { Connection, TlsIdentity } from "../platform/network.ts";
import type { Holder } from "../client-budget/holder.ts";
import type { Output } from "./output.ts";

export class ConnectionHolder implements Holder {
  readonly kind = "connection";
  readonly path = undefined;
  readonly queuedBytes = 0;
  readonly terminate: () => void;
  readonly #connection: Connection;
  readonly #output: Output;
  readonly #headerBytes: () => number;
  #takenBytesSeen = 0;

  constructor(connection: Connection, output: Output, headerBytes: () => number, terminate: () => void) {
    this.#connection = connection;
    this.#output = output;
    this.#headerBytes = headerBytes;
    this.terminate = terminate;
  }

  get remote(): Address {
    return this.#connection.remote;
  }

  get tls(): TlsIdentity | undefined {
    return this.#connection.tls;
  }

  get heldBytes(): number {
    return this.#connection.waitingBytes + this.#headerBytes();
  }

  takeProgress(): number {
    const bytes = this.#output.takenBytes - this.#takenBytesSeen;
    this.#takenBytesSeen += bytes;
    return bytes;
  }
}
