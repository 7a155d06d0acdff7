/**
 * Where a member stands between its start and its end, and whom it tells. It is made before all other parts, which ask it
 * whether they may go on, and tell it when they cannot.
 *
 *     starting ──► ready ──► stopping
 *         └───────────────────►┘
 */
import type { Clock, Timer } from "../../platform/clock.ts";
import type { Logger } from "../../platform/logger.ts";
import { EtcdError } from "../../wire/errors.ts";

/** Time in which answers about its own removal leave a member, before it stops. */
const REMOVED_STOP_DELAY_MS = 1_000;

type Stage = "starting" | "ready" | "stopping";

export class MemberLifecycle {
  /** Set by the program around the member; called at most once. The member has already stopped serving. */
  onFatal: ((error: Error) => void) | undefined = undefined;
  /** Set by the program around the member; called once when the cluster has removed this member: it must be stopped. */
  onRemoved: (() => void) | undefined = undefined;
  /** Set by the services: more writes wait than the disk takes, or no longer. Clients should send less, or as they like. */
  onCongested: ((isCongested: boolean) => void) | undefined = undefined;
  /**
   * Set by the services: the store was reloaded from a snapshot, with changes that nobody was told of. `revision` is the one
   * that the store had before.
   */
  onReloaded: ((revision: number) => void) | undefined = undefined;
  /** Set by the member: stops all its parts at once. */
  onEnd: () => void = () => undefined;

  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #timers = new Set<Timer>();
  readonly #ready: Promise<void>;
  #resolveReady: () => void = () => undefined;
  #rejectReady: (error: EtcdError) => void = () => undefined;
  #stage: Stage = "starting";
  #isRemoved = false;
  #hasFailed = false;

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
    this.#ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    // A member that stops before it is ready need not have anybody waiting for it.
    this.#ready.catch(() => undefined);
  }

  get isReady(): boolean {
    return this.#stage === "ready";
  }

  get isStopping(): boolean {
    return this.#stage === "stopping";
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Settles when {@link isReady} becomes true; rejects when the member stops before. */
  whenReady(): Promise<void> {
    return this.#ready;
  }

  becomeReady(): void {
    this.#stage = "ready";
    this.#resolveReady();
  }

  /** New requests are refused from here on. */
  beginStop(): void {
    this.#stage = "stopping";
  }

  /** Does something later, unless the member stops first. */
  after(ms: number, action: () => void): void {
    const timer = this.#clock.setTimer(() => {
      this.#timers.delete(timer);
      this.unlessStopping(action);
    }, ms);
    this.#timers.add(timer);
  }

  /** Does something in the next turn of the loop, unless the member stops first. */
  nextTurn(action: () => void): void {
    this.#clock.nextTurn(() => this.unlessStopping(action));
  }

  /** Does something regularly until the member has stopped. */
  every(ms: number, action: () => void): void {
    this.#timers.add(this.#clock.setTicker(action, ms));
  }

  unlessStopping(action: () => void): void {
    if (!this.isStopping) action();
  }

  /** No timer runs and nobody waits after this. */
  end(): void {
    this.#stage = "stopping";
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    this.onEnd();
    this.#rejectReady(new EtcdError("stopped"));
  }

  /** The member cannot go on: nothing that is not durable may be answered any more. */
  fail(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    this.#log.fatal("stopping the member after a fatal error", { error, stacktrace: error.stack });
    this.end();
    this.onFatal?.(error);
  }

  /** The cluster has removed this member; etcd stops then, and so does the program around it. */
  removed(delayMs = REMOVED_STOP_DELAY_MS): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    this.after(delayMs, () => {
      const error = "the member has been permanently removed from the cluster";
      this.#log.warn("server error", { error });
      this.#log.warn("data-dir used by this member must be removed");
      this.onRemoved?.();
    });
  }
}
