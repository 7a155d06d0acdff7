/**
 * The memory of all requests that wait before they are served or proposed: for their token, their tenant's turn, decoding,
 * space or a ReadIndex. Each of those decides the order in which its requests resume. This account copies them, frees them
 * when their call ends, and decides what happens as it fills:
 *
 *     0 ──────── 1/4 ── flow control for heavy tenants ── 7/8 ── only light tenants ── limit
 */
import { assert, isVerified } from "../../base/assert.ts";
import { copyBytes } from "../../base/bytes.ts";
import type { ClientConnection, StreamCall, UnaryCall } from "../../grpc/calls.ts";
import { EtcdError } from "../../wire/errors.ts";
import { identityOf, type IdentitySource } from "../contract/client-identity.ts";

/** The memory of a waiting request besides its bytes. */
const overheadBytes = 128;
/** Parts of the limit. A tenant is heavy while it holds more than `lightShare`. */
const lightShare = 1 / 16;
const holdShare = 1 / 4;
const heavyShare = 7 / 8;

export type ClientCall = UnaryCall | StreamCall;

/** What one tenant holds of the account. */
interface Backlog {
  bytes: number;
  /** The connections whose window is withheld. */
  readonly held: Set<ClientConnection>;
}

export class WaitingRequests {
  bytes = 0;
  readonly limitBytes: number;
  /** The part of `bytes` that waits for a turn. */
  #optionalBytes = 0;
  /** The number of waiting messages. */
  #count = 0;
  readonly #auth: IdentitySource;
  readonly #backlogs = new Map<string, Backlog>();

  constructor(limitBytes: number, auth: IdentitySource) {
    this.limitBytes = limitBytes;
    this.#auth = auth;
  }

  /** Whether a request that does not have to wait may do so. The other half is for those that have to. */
  hasSpare(requestBytes: number): boolean {
    return this.bytes + requestBytes + overheadBytes <= this.limitBytes / 2;
  }

  /**
   * Copies a request.
   *
   * @param outlivesCall - it is executed even if its call has ended.
   * @throws {EtcdError} `overloaded`.
   */
  park(call: ClientCall, borrowed: Uint8Array, outlivesCall = false): Parked {
    const { tenant } = identityOf(call, this.#auth);
    const parked = new Parked((change, messages) => {
      this.#account(tenant, call.connection, change);
      this.#counted(messages);
    });
    parked.add(borrowed);
    return outlivesCall ? parked : releasedWith(call, parked);
  }

  /**
   * Copies a request for which {@link hasSpare} holds. It never causes flow control, which would also delay the lease
   * renewals on its connection.
   */
  parkInSpare(call: ClientCall, borrowed: Uint8Array): Parked {
    const parked = new Parked((change, messages) => {
      this.bytes += change;
      this.#optionalBytes += change;
      this.#counted(messages);
    });
    parked.add(borrowed);
    return releasedWith(call, parked);
  }

  #counted(messages: number): void {
    this.#count += messages;
    if (this.#count > 0 || !isVerified("assert")) return;
    const isEmpty = this.bytes === 0 && this.#optionalBytes === 0 && this.#backlogs.size === 0;
    assert(isEmpty, "without waiting requests, their account holds zero bytes");
  }

  #account(tenant: string, connection: ClientConnection | undefined, change: number): void {
    const backlog = this.#backlogs.get(tenant) ?? { bytes: 0, held: new Set() };
    const isHeavy = backlog.bytes + change > this.limitBytes * lightShare;
    const share = (this.bytes + change) / this.limitBytes;
    if (change > 0 && share > (isHeavy ? heavyShare : 1)) throw new EtcdError("overloaded");
    this.bytes += change;
    backlog.bytes += change;
    if (backlog.bytes === 0) this.#backlogs.delete(tenant);
    else this.#backlogs.set(tenant, backlog);
    if (!isHeavy || this.bytes - this.#optionalBytes <= this.limitBytes * holdShare) {
      for (const held of backlog.held) held.holdWindow(backlog, false);
      backlog.held.clear();
    } else if (change > 0 && connection !== undefined) {
      connection.holdWindow(backlog, true);
      backlog.held.add(connection);
    }
  }
}

function releasedWith(call: ClientCall, parked: Parked): Parked {
  if ("onCancel" in call) call.onCancel(() => parked.release());
  else call.onClose(() => parked.release());
  return parked;
}

/** The waiting request of a call, or the waiting messages of a stream in order. It is empty once the call has ended. */
export class Parked {
  readonly #account: (change: number, messages: number) => void;
  #messages: (Uint8Array | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  constructor(account: (change: number, messages: number) => void) {
    this.#account = account;
  }

  /** The oldest message, which stays charged. */
  get first(): Uint8Array | undefined {
    return this.#messages[this.#head];
  }

  /** @throws {EtcdError} `overloaded`. The caller must then fail the call. */
  add(borrowed: Uint8Array): void {
    this.#charge(borrowed.length + overheadBytes, 1);
    this.#messages.push(copyBytes(borrowed));
  }

  /** Removes the oldest message, which the caller then owns. */
  take(): Uint8Array | undefined {
    const { first } = this;
    if (first === undefined) return undefined;
    this.#messages[this.#head++] = undefined;
    if (2 * this.#head >= this.#messages.length) {
      this.#messages = this.#messages.slice(this.#head);
      this.#head = 0;
    }
    this.#charge(-first.length - overheadBytes, -1);
    return first;
  }

  release(): void {
    const count = this.#messages.length - this.#head;
    this.#messages = [];
    this.#head = 0;
    if (count > 0) this.#charge(-this.#bytes, -count);
  }

  #charge(change: number, messages: number): void {
    this.#account(change, messages);
    this.#bytes += change;
  }
}
