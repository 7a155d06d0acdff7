/** The reservations of one kind of message: what they hold, and which of the waiting ones is next. */
import { guaranteedBytesOf, type Holder, levels, smallBytesMax } from "./holder.ts";

export type Direction = "request" | "response";

/** Bounds the large writes that a small one finds ahead of it in the WAL. */
const stepBytesMax = 16 * 1024 * 1024;

export interface Memory {
  readonly limitBytes: number;
  usedBytes(): number;
}

/** One connection's part of a queue. */
export class Flow {
  grantedBytes = 0;
  /** Received for its granted requests. */
  progressBytes = 0;
  readonly waiters = new Set<Reservation>();
  #started: Flow | undefined;
  #isLimited = true;

  /**
   * A second flow of this connection, for the streams that have already sent a large response. The connection's other grants do not
   * limit it: an application may read one stream to its end first, so those grants might never be released.
   */
  get started(): Flow {
    this.#started ??= new Flow();
    this.#started.#isLimited = false;
    return this.#started;
  }

  /** The grants that count against its waiters. */
  get limitedBytes(): number {
    return this.#isLimited ? this.grantedBytes : 0;
  }
}

export interface Reservation {
  readonly holder: Holder;
  readonly queue: MemoryQueue;
  readonly flow: Flow;
  readonly firstBytes: number;
  bytes: number;
  /** Called when it is granted. Undefined from then on. */
  onGranted: (() => void) | undefined;
  /** The request that stays in memory, and in its queue, while this response waits. */
  request?: Reservation | undefined;
  /** The grant is recent while this is positive. */
  recentMs: number;
  progressSeen: number;
  /** It was granted without room, to resolve a proxy's deadlock. */
  isForced: boolean;
}

export class MemoryQueue {
  /** The flows with waiters, in the order of service. */
  readonly waiting = new Set<Flow>();
  readonly direction: Direction;
  readonly messageBytesMax: number;
  grantedBytes = 0;
  /** The part of `grantedBytes` in {@link Reservation.isForced | forced} grants. */
  forcedBytes = 0;
  /** The number of its waiting responses that hold a request. */
  heldRequests = 0;
  #recentBytes = 0;
  readonly #flows = new WeakMap<object, Flow>();
  readonly #memory: Memory;

  constructor(memory: Memory, direction: Direction, messageBytesMax = Infinity) {
    this.#memory = memory;
    this.direction = direction;
    this.messageBytesMax = messageBytesMax;
  }

  flowOf(holder: Holder): Flow {
    const connection = holder.session ?? holder;
    let flow = this.#flows.get(connection);
    if (flow === undefined) this.#flows.set(connection, (flow = new Flow()));
    return flow;
  }

  /** Its clients are slow to use their grants, so the waiting ones may have stopped too. */
  get isSlow(): boolean {
    return this.grantedBytes - this.#recentBytes >= guaranteedBytesOf(this.#memory.limitBytes);
  }

  /** @param flowBytes - what the connection holds in this queue. */
  hasRoom(flowBytes: number): boolean {
    const { limitBytes } = this.#memory;
    if (this.messageBytesMax === smallBytesMax && flowBytes < smallBytesMax) return true;
    if (this.grantedBytes < guaranteedBytesOf(limitBytes)) return true;
    if (this.#recentBytes >= Math.min(limitBytes * levels.step, stepBytesMax)) return false;
    // Only a response releases its request, so it has room that further requests cannot take.
    const firstLevel = this.heldRequests > 0 ? levels.releasing : levels.full;
    return this.#memory.usedBytes() < limitBytes * (flowBytes === 0 ? firstLevel : levels.shared);
  }

  /** Adds a granted reservation to the totals, or removes it. */
  count({ flow, bytes, recentMs, isForced }: Reservation, sign: 1 | -1): void {
    this.grantedBytes += sign * bytes;
    flow.grantedBytes += sign * bytes;
    if (isForced) this.forcedBytes += sign * bytes;
    if (recentMs > 0) this.#recentBytes += sign * bytes;
  }

  /** The waiter that may be granted now, round-robin by connection. */
  next(): Reservation | undefined {
    if (!this.hasRoom(0)) return undefined;
    for (const flow of this.waiting) {
      const [first] = flow.waiters;
      if ((this.isSlow && first.holder.isSilent === true) || !this.hasRoom(flow.limitedBytes)) continue;
      this.waiting.delete(flow);
      this.waiting.add(flow);
      return first;
    }
    return undefined;
  }
}
