/**
 * Decides when a request or response may take its memory from the client budget. Requests, unary responses and other
 * responses have a queue for each size class. A reservation is granted while
 *
 * - the budget has room;
 * - its connection holds less than a quarter of what is left, so that some always remains for others; and
 * - the queue's recent grants fit in its window, so that a burst uses no more memory than keeps the server busy.
 *
 * Each queue has a small share regardless, so that it advances however much other queues or its own waiters hold.
 *
 * Connections are served round-robin. When a grant goes
 * unused, the waiting connections are probed, and those that do not respond are served last.
 */
import { assert } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import type { Slicer } from "../platform/slicer.ts";
import { type Holder, isReserved, pressureShare } from "./holder.ts";

export type Direction = "request" | "response";

const smallBytesMax = 128 * 1024;
/** Bounds the large writes that a small one finds ahead of it in the WAL. */
const windowBytesMax = 16 * 1024 * 1024;
const windowShare = 1 / 16;
const connectionFactor = 4;
/** Of responses that are within a stream's reserve, every connection may hold this much at any level. */
const connectionReserveBytes = 64 * 1024;
/**
 * A grant leaves the window after this many checks, so that a slow client or a lost proposal does not keep the others out.
 * Without progress it stays longer: clients that are short of CPU time gain nothing from more responses.
 */
const windowChecks = { withProgress: 2, otherwise: 10 };
/** A waiter that has arrived within this many checks shows that its client is running, and may exceed the window. */
const arrivalChecks = 2;
const guaranteedShare = 1 / 32;
const newcomersMax = 1024;
const grantUnits = 16;

/** One connection's part of a queue. */
interface Client {
  weight: number;
  /** The sum over its requests. */
  progressBytes: number;
  /** When it last began to wait or completed a message. */
  activeAt: number;
  /** @see Holder.isSilent */
  isSilent: boolean;
  readonly waiters: Set<Reservation>;
}

class Queue {
  /** Those with waiters, in the order of service. */
  readonly waiting = new Set<Client>();
  readonly clients = new WeakMap<object, Client>();
  /** Clients in the order of their `activeAt`. Some no longer wait. */
  newcomers: Client[] = [];
  /** Granted beyond the window since the last check. */
  extraWeight = 0;
  grantedBytes = 0;
  windowWeight = 0;
  /** The last check at which a grant left the window without progress. */
  unusedAt = -Infinity;
  readonly direction: Direction;
  /** 0 within a stream's reserve, 1 for small and 2 for large messages. */
  readonly sizeClass: number;

  constructor(direction: Direction, sizeClass: number) {
    this.direction = direction;
    this.sizeClass = sizeClass;
  }
}

interface Reservation {
  readonly holder: Holder;
  readonly queue: Queue;
  readonly client: Client;
  readonly firstBytes: number;
  bytes: number;
  /** Undefined once it is granted. */
  granted: (() => void) | undefined;
  /** What it adds to the queue's window and to its connection. */
  windowWeight: number;
  clientWeight: number;
  /** The request that stays in memory, and in its queue, while this response waits. */
  request: Reservation | undefined;
  grantedAt: number;
  isStalled: boolean;
  progressSeen: number;
}

export interface ReservedMemory {
  readonly limitBytes: number;
  usedBytes(): number;
  /** The holder may be evicted before this returns. */
  charge(holder: Holder, bytes: number): void;
}

export class Reservations {
  waitingCount = 0;
  readonly #memory: ReservedMemory;
  readonly #slicer: Slicer;
  readonly #windowBytes: number;
  readonly #requests = [0, 1, 2].map((sizeClass) => new Queue("request", sizeClass));
  /** A running gRPC library always reads a unary response, whereas an application can leave any other unread. */
  readonly #unaryResponses = [0, 1, 2].map((sizeClass) => new Queue("response", sizeClass));
  readonly #otherResponses = [0, 1, 2].map((sizeClass) => new Queue("response", sizeClass));
  readonly #queues = [...this.#unaryResponses, ...this.#otherResponses, ...this.#requests];
  readonly #byHolder = new Map<Holder, Reservation>();
  #checks = 0;
  #isWaking = false;

  constructor(slicer: Slicer, memory: ReservedMemory) {
    this.#slicer = slicer;
    this.#memory = memory;
    this.#windowBytes = Math.min(memory.limitBytes * windowShare, windowBytesMax);
  }

  /** Whether others wait in the holder's queue. */
  isContended(holder: Holder): boolean {
    return (this.#byHolder.get(holder)?.queue.waiting.size ?? 0) > 0;
  }

  has(holder: Holder): boolean {
    return this.#byHolder.has(holder);
  }

  /** @see ClientBudget.reserve */
  reserve(holder: Holder, direction: Direction, bytes: number, granted: () => void): boolean {
    const sizeClass = isReserved(bytes) ? 0 : bytes <= smallBytesMax ? 1 : 2;
    const earlier = this.#byHolder.get(holder);
    if (earlier !== undefined && covers(earlier, direction, sizeClass, bytes)) {
      const change = bytes - earlier.bytes;
      earlier.bytes = bytes;
      if (earlier.granted === undefined && change !== 0) this.#charge(earlier, change, earlier.windowWeight > 0);
      return earlier.granted === undefined;
    }
    this.release(holder);
    const responses = holder.isUnary === true ? this.#unaryResponses : this.#otherResponses;
    const queue = (direction === "request" ? this.#requests : responses)[sizeClass];
    const client = clientOf(queue, holder.session ?? holder);
    const counts = {
      windowWeight: 0,
      clientWeight: 0,
      request: undefined,
      grantedAt: 0,
      isStalled: false,
      progressSeen: 0,
    };
    const reservation: Reservation = { holder, queue, client, firstBytes: bytes, bytes, granted, ...counts };
    this.#byHolder.set(holder, reservation);
    const wouldOvertake = client.waiters.size > 0 || (this.#isWaking && queue.waiting.size > 0);
    if (!wouldOvertake && this.#hasRoom(queue, client.weight)) {
      this.#grant(reservation);
      return true;
    }
    if (client.waiters.size === 0) this.#addNewcomer(reservation);
    client.waiters.add(reservation);
    queue.waiting.add(client);
    this.waitingCount++;
    if (earlier?.queue.direction === "request") {
      reservation.request = earlier;
      earlier.queue.grantedBytes += earlier.firstBytes;
    }
    if (earlier !== undefined) this.#memory.charge(holder, reservation.request?.firstBytes ?? 0);
    return false;
  }

  release(holder: Holder): void {
    const reservation = this.#byHolder.get(holder);
    if (reservation === undefined) return;
    this.#byHolder.delete(holder);
    if (reservation.granted !== undefined) return this.#stopWaiting(reservation);
    const { queue } = reservation;
    queue.grantedBytes -= reservation.bytes;
    if (!reservation.isStalled && reservation.client.waiters.size > 0) this.#addNewcomer(reservation);
    weigh(reservation, 0, 0);
    this.wake();
  }

  /** Call when memory has been released. */
  wake(): void {
    if (this.waitingCount === 0 || this.#isWaking) return;
    this.#isWaking = true;
    this.#slicer.defer("memory admission", this.#grantWaiters(), () => undefined);
  }

  /** Call at each periodic check, before {@link sample}. */
  beginCheck(): void {
    this.#checks++;
    for (const queue of this.#queues) queue.extraWeight = 0;
  }

  /**
   * Ages the holder's grant.
   *
   * @returns its progress. A client sends its requests in any order, so those of one connection share theirs.
   */
  sample(holder: Holder, progressBytes: number, isStalled: boolean): number {
    const reservation = this.#byHolder.get(holder);
    if (reservation === undefined) return progressBytes;
    const { client, queue, windowWeight, clientWeight, grantedAt, progressSeen } = reservation;
    if (reservation.granted !== undefined) {
      client.isSilent = holder.isSilent === true;
      if (this.#checks - queue.unusedAt <= 1) holder.probe?.();
      return progressBytes;
    }
    const waitsForServer = progressBytes === Infinity;
    const isOld =
      this.#checks - grantedAt >= windowChecks[progressBytes > 0 && !waitsForServer ? "withProgress" : "otherwise"];
    const isRequest = queue.direction === "request";
    const isBlocked = holder.waitsForConnection === true;
    // Neither an abandoned stream nor a lost proposal delays the others of its connection.
    const isDetached = isRequest ? isStalled || (isOld && waitsForServer) : isStalled && !isBlocked;
    if (isOld && windowWeight > 0 && progressBytes === 0) queue.unusedAt = this.#checks;
    reservation.isStalled = isStalled;
    weigh(reservation, isOld ? 0 : windowWeight, isDetached ? 0 : clientWeight);
    if (!isRequest || waitsForServer) return progressBytes;
    reservation.progressSeen = client.progressBytes += progressBytes;
    return client.progressBytes - progressSeen;
  }

  assertIdle(): void {
    assert(this.#byHolder.size === 0 && this.waitingCount === 0, "an idle client budget has no reservations");
    for (const { grantedBytes, windowWeight, waiting } of this.#queues) {
      assert(
        grantedBytes === 0 && windowWeight === 0 && waiting.size === 0,
        "an idle reservation queue holds zero bytes",
      );
    }
  }

  #hasRoom({ grantedBytes, sizeClass, windowWeight }: Queue, clientWeight: number): boolean {
    const { limitBytes } = this.#memory;
    if (sizeClass === 0 && clientWeight < connectionReserveBytes) return true;
    if (grantedBytes + clientWeight < limitBytes * guaranteedShare) return true;
    const usedBytes = this.#memory.usedBytes() + connectionFactor * Math.max(0, clientWeight - this.#windowBytes / 2);
    return windowWeight < this.#windowBytes && usedBytes < limitBytes * pressureShare;
  }

  #grant(reservation: Reservation): void {
    reservation.granted = undefined;
    reservation.grantedAt = this.#checks;
    reservation.progressSeen = reservation.client.progressBytes;
    this.#charge(reservation, reservation.bytes, true);
  }

  #charge(reservation: Reservation, change: number, isInWindow: boolean): void {
    reservation.queue.grantedBytes += change;
    const weight = reservation.bytes;
    if (weight < reservation.clientWeight) this.wake();
    weigh(reservation, isInWindow ? weight : 0, weight);
    this.#memory.charge(reservation.holder, reservation.bytes);
  }

  #addNewcomer({ client, queue }: Reservation): void {
    client.activeAt = this.#checks;
    client.isSilent = false;
    if (queue.newcomers.push(client) > 2 * newcomersMax) queue.newcomers.splice(0, newcomersMax);
  }

  #stopWaiting(reservation: Reservation): void {
    const { client, queue, request } = reservation;
    if (request !== undefined) request.queue.grantedBytes -= request.firstBytes;
    client.waiters.delete(reservation);
    if (client.waiters.size === 0) queue.waiting.delete(client);
    if (queue.waiting.size === 0) queue.newcomers = [];
    this.waitingCount--;
  }

  /** Takes one waiter from each queue in turn. */
  *#grantWaiters(): Steps<void> {
    for (let hasGranted = true; hasGranted;) {
      hasGranted = false;
      for (const queue of this.#queues) {
        if (!this.#grantNext(queue)) continue;
        hasGranted = true;
        if (this.#slicer.meter.spend(grantUnits)) yield;
      }
    }
    this.#isWaking = false;
  }

  #grantNext(queue: Queue): boolean {
    const client = this.#hasRoom(queue, 0) ? this.#nextClient(queue) : this.#beyondWindow(queue);
    if (client === undefined) return false;
    const [reservation] = client.waiters;
    const { granted, holder } = reservation;
    this.#stopWaiting(reservation);
    if (queue.waiting.delete(client)) queue.waiting.add(client);
    this.#grant(reservation);
    if (this.has(holder)) granted?.();
    return true;
  }

  #nextClient(queue: Queue): Client | undefined {
    for (const client of queue.waiting) if (!client.isSilent && this.#isEligible(queue, client)) return client;
    // Only connections with grants are skipped, and the budget bounds their number.
    for (const client of queue.waiting) if (this.#isEligible(queue, client)) return client;
    return undefined;
  }

  #beyondWindow(queue: Queue): Client | undefined {
    const newest = this.#newestWithin(queue, arrivalChecks);
    const isFull = this.#memory.usedBytes() >= this.#memory.limitBytes * pressureShare;
    if (newest === undefined || isFull || queue.extraWeight >= this.#windowBytes / 4) return undefined;
    queue.extraWeight += newest.bytes;
    return newest.client;
  }

  /** The first waiter of the newest connection that has no grant, if it was active within this many checks. */
  #newestWithin({ newcomers }: Queue, checks: number): Reservation | undefined {
    for (let client = newcomers.at(-1); client !== undefined; client = newcomers.at(-1)) {
      const [first] = client.waiters;
      if (first !== undefined && client.weight === 0)
        return this.#checks - client.activeAt <= checks ? first : undefined;
      newcomers.pop();
    }
    return undefined;
  }

  #isEligible(queue: Queue, { weight }: Client): boolean {
    return this.#hasRoom(queue, weight);
  }
}

/** Whether a reservation can be resized in its queue. The response of a write takes the place of a request of similar size. */
function covers(earlier: Reservation, direction: Direction, sizeClass: number, bytes: number): boolean {
  return earlier.queue.direction === direction ? earlier.queue.sizeClass >= sizeClass : bytes <= 2 * earlier.firstBytes;
}

function clientOf({ clients }: Queue, connection: object): Client {
  let client = clients.get(connection);
  if (client === undefined)
    clients.set(
      connection,
      (client = { weight: 0, progressBytes: 0, activeAt: 0, isSilent: false, waiters: new Set() }),
    );
  return client;
}

function weigh(reservation: Reservation, windowWeight: number, clientWeight: number): void {
  reservation.queue.windowWeight += windowWeight - reservation.windowWeight;
  reservation.client.weight += clientWeight - reservation.clientWeight;
  reservation.windowWeight = windowWeight;
  reservation.clientWeight = clientWeight;
}
