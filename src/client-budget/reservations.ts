/** Grants requests and responses their memory, or queues them. See docs/decisions/0019-client-budget.md. */
import { assert } from "../base/assert.ts";
import type { Steps } from "../base/steps.ts";
import type { Slicer } from "../platform/slicer.ts";
import { checkPeriodMs, type Holder, holderUnits, smallBytesMax, stallMs } from "./holder.ts";
import { type Direction, MemoryQueue, type Reservation } from "./memory-queue.ts";
import { ProxyDeadlocks, type RequestMemory } from "./proxy-deadlocks.ts";

const mediumBytesMax = 128 * 1024;

export interface ReservedMemory extends RequestMemory {
  /** The holder may be evicted before this returns. */
  charge(holder: Holder, bytes: number): void;
}

export class Reservations {
  waitingCount = 0;
  readonly #memory: ReservedMemory;
  readonly #slicer: Slicer;
  readonly #queues: MemoryQueue[];
  /** A running gRPC library always reads a unary response, whereas an application can leave any other unread. */
  readonly #largeStreams: MemoryQueue;
  readonly #deadlocks: ProxyDeadlocks;
  readonly #byHolder = new Map<Holder, Reservation>();
  /** See {@link Flow.started}. */
  readonly #startedStreams = new WeakSet<Holder>();
  #isWaking = false;

  constructor(slicer: Slicer, memory: ReservedMemory) {
    this.#slicer = slicer;
    this.#memory = memory;
    const requests = [mediumBytesMax, Infinity].map((bytes) => new MemoryQueue(memory, "request", bytes));
    const responses = [smallBytesMax, mediumBytesMax, Infinity].map(
      (bytes) => new MemoryQueue(memory, "response", bytes),
    );
    this.#largeStreams = new MemoryQueue(memory, "response");
    this.#queues = [...responses, this.#largeStreams, ...requests];
    this.#deadlocks = new ProxyDeadlocks(requests, memory);
  }

  /** Forced grants may exceed the budget, which is no reason to evict other clients sooner. */
  get forcedBytes(): number {
    return this.#queues.reduce((sum, { forcedBytes }) => sum + forcedBytes, 0);
  }

  has(holder: Holder): boolean {
    return this.#byHolder.has(holder);
  }

  isGranted(holder: Holder): boolean {
    return this.has(holder) && this.#byHolder.get(holder)?.onGranted === undefined;
  }

  /** @see Reservation.isForced */
  isForced(holder: Holder): boolean {
    return this.#byHolder.get(holder)?.isForced === true;
  }

  /** @see ClientBudget.reserve */
  reserve(holder: Holder, direction: Direction, bytes: number, onGranted: () => void): boolean {
    const earlier = this.#byHolder.get(holder);
    if (earlier !== undefined && covers(earlier, direction, bytes)) return this.#resize(earlier, bytes);
    this.release(holder);
    const queue = this.#queueFor(holder, direction, bytes);
    const flow = this.#startedStreams.has(holder) ? queue.flowOf(holder).started : queue.flowOf(holder);
    const reservation: Reservation = {
      holder,
      queue,
      flow,
      firstBytes: bytes,
      bytes,
      onGranted,
      recentMs: stallMs,
      progressSeen: 0,
      isForced: false,
    };
    this.#byHolder.set(holder, reservation);
    const wouldOvertake = flow.waiters.size > 0 || (this.#isWaking && queue.waiting.size > 0);
    if (!wouldOvertake && queue.hasRoom(flow.limitedBytes)) {
      this.#grant(reservation);
      return true;
    }
    flow.waiters.add(reservation);
    queue.waiting.add(flow);
    this.waitingCount++;
    if (earlier?.queue.direction === "request") {
      reservation.request = earlier;
      earlier.queue.grantedBytes += earlier.firstBytes;
      queue.heldRequests++;
    }
    if (earlier !== undefined) this.#memory.charge(holder, reservation.request?.firstBytes ?? 0);
    this.#deadlocks.onWaiting(reservation);
    this.wake();
    return false;
  }

  release(holder: Holder): void {
    const reservation = this.#byHolder.get(holder);
    if (reservation === undefined) return;
    this.#byHolder.delete(holder);
    if (reservation.onGranted !== undefined) return this.#stopWaiting(reservation);
    reservation.queue.count(reservation, -1);
    if (reservation.queue === this.#largeStreams) this.#startedStreams.add(holder);
    this.#deadlocks.onReleased(reservation);
    this.wake();
  }

  /** Call when memory has been released. */
  wake(): void {
    if (this.waitingCount === 0 || this.#isWaking) return;
    this.#isWaking = true;
    this.#slicer.defer("memory admission", this.#grantWaiters(), () => undefined);
  }

  /**
   * Call for each holder at each periodic check.
   *
   * @returns its progress. A client sends its requests in any order, so those of one flow share theirs.
   */
  sample(holder: Holder, progressBytes: number): number {
    const reservation = this.#byHolder.get(holder);
    if (reservation === undefined) return progressBytes;
    const { flow, queue, progressSeen } = reservation;
    if (reservation.onGranted !== undefined) {
      const isSilent = holder.isSilent === true;
      // A probed waiter misses the grants of this check, so probing it at each could starve it.
      if (queue.isSlow) holder.probe?.(stallMs);
      // On a slow link, the first windows of waiting requests arrive before the rest of the granted ones.
      if (queue.direction === "request" && holder.heldBytes > progressSeen) {
        this.#deadlocks.sample(reservation, holder.heldBytes - progressSeen);
        reservation.progressSeen = holder.heldBytes;
      }
      return isSilent ? 0 : progressBytes;
    }
    const waitsForServer = progressBytes === Infinity;
    // A grant is busy if its transfer seems not to have begun, as when a busy process has not read its socket yet. It then stays
    // recent for longer. Only a request or a large response shows this: a smaller response almost fits into its first window, so it
    // makes no visible progress with a slow client either.
    const showsProgress = queue.direction === "request" || reservation.bytes > mediumBytesMax;
    const isBusy = waitsForServer || (showsProgress && flow.progressBytes + progressBytes === progressSeen);
    queue.count(reservation, -1);
    reservation.recentMs -= isBusy ? checkPeriodMs : stallMs / 2;
    queue.count(reservation, 1);
    if (queue.direction === "response") return progressBytes;
    this.#deadlocks.sample(reservation, progressBytes);
    if (waitsForServer) return progressBytes;
    reservation.progressSeen = flow.progressBytes += progressBytes;
    return flow.progressBytes - progressSeen;
  }

  *endCheck(): Steps<void> {
    yield* this.#deadlocks.endCheck(this.#slicer.meter);
    this.wake();
  }

  assertIdle(): void {
    const isEmpty = this.#queues.every(({ grantedBytes, waiting }) => grantedBytes === 0 && waiting.size === 0);
    assert(isEmpty && this.#byHolder.size + this.waitingCount === 0, "an idle client budget has no reservations");
  }

  #queueFor({ isUnary }: Holder, direction: Direction, bytes: number): MemoryQueue {
    if (direction === "response" && bytes > mediumBytesMax && isUnary !== true) return this.#largeStreams;
    return this.#queues.find((queue) => queue.direction === direction && bytes <= queue.messageBytesMax)!;
  }

  #resize(reservation: Reservation, bytes: number): boolean {
    const isGranted = reservation.onGranted === undefined;
    if (bytes === reservation.bytes) return isGranted;
    if (isGranted) reservation.queue.count(reservation, -1);
    reservation.bytes = bytes;
    if (isGranted) this.#grant(reservation);
    return isGranted;
  }

  #grant(reservation: Reservation): void {
    reservation.onGranted = undefined;
    reservation.progressSeen = reservation.flow.progressBytes;
    reservation.queue.count(reservation, 1);
    this.#memory.charge(reservation.holder, reservation.bytes);
  }

  #stopWaiting(waiter: Reservation): void {
    const { flow, queue, request } = waiter;
    if (request !== undefined) {
      request.queue.grantedBytes -= request.firstBytes;
      queue.heldRequests--;
    }
    flow.waiters.delete(waiter);
    if (flow.waiters.size === 0) queue.waiting.delete(flow);
    this.waitingCount--;
  }

  /** Takes one waiter from each queue in turn. */
  *#grantWaiters(): Steps<void> {
    for (let hasGranted = true; hasGranted;) {
      hasGranted = false;
      for (const queue of this.#queues) {
        const fitting = queue.next();
        const waiter = fitting ?? this.#deadlocks.next(queue);
        if (waiter === undefined) continue;
        waiter.isForced = fitting === undefined && this.#deadlocks.isOfProxy(waiter.holder);
        hasGranted = true;
        const { onGranted, holder } = waiter;
        this.#stopWaiting(waiter);
        this.#grant(waiter);
        if (this.has(holder)) onGranted?.();
        if (this.#slicer.meter.spend(holderUnits)) yield;
      }
    }
    this.#isWaking = false;
  }
}

/** Whether a reservation can be resized in its queue. The response of a write takes the place of a request of similar size. */
function covers({ queue, firstBytes }: Reservation, direction: Direction, bytes: number): boolean {
  return bytes <= (queue.direction === direction ? queue.messageBytesMax : 2 * firstBytes);
}
