/**
 * The key-value requests of one identity that wait for its turn. Connections are served round-robin, and the reads and the
 * writes of each in order. Writes also wait while the tenant's unapplied proposals fill its window, which bounds
 * what another tenant finds ahead of it in the WAL and in the apply queue.
 *
 * A waiting write has not been proposed, so dropping it when its call has ended is certain to have no effect.
 */
import { assert, isVerified } from "../../base/assert.ts";
import type { Steps } from "../../base/steps.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { RoundRobin } from "../../platform/round-robin.ts";
import { Share, type Slicer, slicerOf } from "../../platform/slicer.ts";
import type { ProposalWindow } from "../contract/member.ts";
import type { Classifier } from "./request-class.ts";
import type { ClientCall, Parked, WaitingRequests } from "./waiting-requests.ts";

/** A turn admits this many small requests. Their cost includes the proposal or ReadIndex, and the response. */
const requestsPerTurn = 16;
/** Or this many bytes of requests. */
const requestBytesPerTurn = 128 * 1024;
/** The window, and what an entry takes of it besides its size: about 240 small writes. */
const windowBytes = 1024 * 1024;
const entryOverheadBytes = 4096;
/** What a work unit of applying an entry takes of the window. */
const unitBytes = 256;
export const windowUnits: number = windowBytes / unitBytes;
/**
 * A full window without progress is ignored after this time, so that writes time out as usual without a quorum. A long
 * apply counts as progress.
 */
const stalledWindowMs = 1000;
/** Of the reads, and of the writes, of one connection. All of them may have to start in one iteration. */
const waitingPerConnectionMax = 1024;

/** A method whose requests can wait. */
export interface QueuedMethod<Call> {
  readonly classify: Classifier;
  /** @param bytes - borrowed. @throws {EtcdError} */
  readonly handle: (call: Call, bytes: Uint8Array) => void;
  /** Fails the call with the error that `step` throws. */
  readonly attempt: (call: Call, step: () => void) => void;
}

interface Waiting {
  readonly parked: Parked;
  readonly start: (request: Uint8Array) => void;
}

type Queue = RoundRobin<object | undefined, Waiting>;

export class Tenant implements ProposalWindow {
  readonly share = new Share();
  readonly #clock: Clock;
  readonly #slicer: Slicer;
  readonly #account: WaitingRequests;
  readonly #isApplying: () => boolean;
  readonly #reads: Queue = new RoundRobin();
  readonly #writes: Queue = new RoundRobin();
  /** The queues that have a job in the slicer. */
  readonly #served = new Set<Queue>();
  #proposedCount = 0;
  #proposedBytes = 0;
  /** The part that was pending at a stall. Proposals sent to a failed leader settle only at their timeout. */
  #lostBytes = 0;
  #stallTimer: Timer | undefined;
  #isStalled = false;

  constructor(clock: Clock, account: WaitingRequests, isApplying: () => boolean) {
    this.#clock = clock;
    this.#slicer = slicerOf(clock);
    this.#account = account;
    this.#isApplying = isApplying;
  }

  get hasWaiting(): boolean {
    return !this.#reads.isEmpty || !this.#writes.isEmpty;
  }

  /** Handles a request now or in a later turn. @param bytes - borrowed. @throws {EtcdError} */
  submit<Call extends ClientCall>(call: Call, bytes: Uint8Array, method: QueuedMethod<Call>): void {
    const hasTurn = this.#slicer.hasTurn(this.share);
    if (!hasTurn || this.hasWaiting || this.#isWindowFull) {
      const kind = method.classify(bytes);
      const queue = kind === "read" || kind === "urgent read" ? this.#reads : this.#writes;
      const mustWait = !hasTurn || !this.#isOpen(queue) || !queue.isEmpty;
      const mayWait = this.share.isContended && (kind === "read" || kind === "write");
      if (mustWait && mayWait && this.#makeSpace(queue, call, bytes.length)) {
        const start = (owned: Uint8Array): void => method.attempt(call, () => method.handle(call, owned));
        queue.add(call.connection, { parked: this.#account.parkInSpare(call, bytes), start });
        return this.#serve(queue);
      }
      if (kind === "write") this.releaseWrites(call);
    }
    this.#slicer.chargeShare(this.share, turnsOf(bytes.length));
    method.handle(call, bytes);
  }

  /** Starts the waiting writes of the call's connection, so that the call does not overtake them. */
  releaseWrites({ connection }: ClientCall): void {
    while (this.#startOldest(this.#writes, connection));
  }

  /** The window for an entry whose apply takes this many work units. They also use turns, because it may be proposed later. */
  windowFor(units: number): ProposalWindow {
    if (units === 0) return this;
    const bytes = Math.ceil(Math.min(units, windowUnits)) * unitBytes;
    this.#slicer.chargeShare(this.share, units / this.#slicer.meter.unitsPerStep);
    return { proposed: (size) => this.proposed(size + bytes), settled: (size) => this.settled(size + bytes) };
  }

  proposed(entryBytes: number): void {
    this.#proposedCount++;
    this.#proposedBytes += entryBytes + entryOverheadBytes;
  }

  settled(entryBytes: number): void {
    this.#proposedBytes -= entryBytes + entryOverheadBytes;
    if (--this.#proposedCount === 0 && isVerified("assert"))
      assert(this.#proposedBytes === 0, "an empty window holds zero bytes");
    this.#lostBytes = Math.min(this.#lostBytes, this.#proposedBytes);
    this.#isStalled = false;
    this.#stallTimer?.cancel();
    this.#stallTimer = undefined;
    this.#serve(this.#writes);
  }

  get #isWindowFull(): boolean {
    return this.#proposedBytes - this.#lostBytes >= windowBytes && this.share.isContended && !this.#isStalled;
  }

  #isOpen(queue: Queue): boolean {
    return queue === this.#reads || !this.#isWindowFull;
  }

  /**
   * Nothing is rejected here: at a limit, the connection's oldest requests start early.
   *
   * @returns false if the new request must start too.
   */
  #makeSpace(queue: Queue, { connection }: ClientCall, bytes: number): boolean {
    while (!this.#account.hasSpare(bytes) || queue.sizeOf(connection) >= waitingPerConnectionMax) {
      if (!this.#startOldest(queue, connection)) return false;
    }
    return true;
  }

  /** Starts a request out of turn. @returns false if the connection has none. */
  #startOldest(queue: Queue, connection: object | undefined): boolean {
    const waiting = queue.takeFrom(connection);
    if (waiting === undefined) return false;
    this.#slicer.chargeShare(this.share, this.#start(waiting));
    return true;
  }

  /** @returns the turns that it has used. */
  #start({ parked, start }: Waiting): number {
    const request = parked.take();
    if (request !== undefined) start(request);
    return turnsOf(request?.length ?? 0);
  }

  #serve(queue: Queue): void {
    if (queue.isEmpty || this.#served.has(queue)) return;
    if (!this.#isOpen(queue)) {
      this.#stallTimer ??= this.#clock.setTimer(() => this.#ignoreWindow(), stalledWindowMs);
      return;
    }
    this.#served.add(queue);
    const done = (): void => {
      this.#served.delete(queue);
      this.#serve(queue);
    };
    this.#slicer.defer("request admission", this.#startInSteps(queue), done, undefined, this.share);
  }

  #ignoreWindow(): void {
    this.#stallTimer = undefined;
    if (!this.#isApplying()) {
      this.#isStalled = true;
      this.#lostBytes = this.#proposedBytes;
    }
    this.#serve(this.#writes);
  }

  *#startInSteps(queue: Queue): Steps<void> {
    const { meter } = this.#slicer;
    // Counted here, because a handler may begin a step of its own on the meter.
    let turns = 0;
    while (this.#isOpen(queue)) {
      const waiting = queue.take();
      if (waiting === undefined) return;
      const used = this.#start(waiting);
      meter.charge(used * meter.unitsPerStep);
      turns += used;
      if (turns < 1 && this.#slicer.hasTurn(this.share)) continue;
      turns = 0;
      yield;
    }
  }
}

function turnsOf(requestBytes: number): number {
  return 1 / requestsPerTurn + requestBytes / requestBytesPerTurn;
}
