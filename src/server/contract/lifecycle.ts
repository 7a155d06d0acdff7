/**
 * The lifecycle state of a member and its callbacks. It is constructed before all other components, which check it
 * before continuing and report fatal errors to it.
 *
 *     starting ──► ready ──► stopping
 *         └───────────────────►┘
 */
import { CorruptionError } from "../../base/corruption.ts";
import type { Clock, Timer } from "../../platform/clock.ts";
import { DiskError } from "../../platform/disk.ts";
import type { Logger } from "../../platform/logger.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import { EtcdError } from "../../wire/errors.ts";
import type { RequestKind } from "../../wire/hot/raft-request.ts";
import { StartError } from "./start-error.ts";

/** Delay between applying its own removal and stopping, so that the member can send the pending responses. */
const REMOVED_STOP_DELAY_MS = 1_000;

/** Errors caused by the disk, the data or the configuration. Any other fatal error is a bug and gets a stack trace. */
const operationalErrors = [DiskError, CorruptionError, LogMismatchError, StartError];

type State = "starting" | "ready" | "stopping";

export class MemberLifecycle {
  /** Set by the embedding program; called at most once. The member has already stopped serving. */
  onFatal: ((error: Error) => void) | undefined = undefined;
  /** Set by the embedding program; called once when the cluster has removed this member: it must be stopped. */
  onRemoved: (() => void) | undefined = undefined;
  /** Set by the services; called when write backpressure starts or ends. */
  onCongested: ((isCongested: boolean) => void) | undefined = undefined;
  /**
   * Set by the services; called when a snapshot has replaced the store, without watch events for its changes.
   * `revision` is the store's previous revision.
   */
  onReloaded: ((revision: number) => void) | undefined = undefined;
  /** Set by the audit log; called when a proposal that this member made as the leader, without a client, has settled. */
  onDecided:
    | ((kind: RequestKind, request: Uint8Array, error: EtcdError | undefined, revision: number) => void)
    | undefined = undefined;
  /** Set by the member: stops all its parts immediately. */
  onEnd: () => void = () => undefined;

  readonly #clock: Clock;
  readonly #log: Logger;
  readonly #timers = new Set<Timer>();
  readonly #ready: Promise<void>;
  #resolveReady: () => void = () => undefined;
  #rejectReady: (error: EtcdError) => void = () => undefined;
  #state: State = "starting";
  #isRemoved = false;
  #onRemovalKnown: (() => void) | undefined;
  #hasFailed = false;

  constructor(clock: Clock, log: Logger) {
    this.#clock = clock;
    this.#log = log;
    this.#ready = new Promise((resolve, reject) => {
      this.#resolveReady = resolve;
      this.#rejectReady = reject;
    });
    // Avoid an unhandled rejection if the member stops before it is ready and no caller is waiting.
    this.#ready.catch(() => undefined);
  }

  get isReady(): boolean {
    return this.#state === "ready";
  }

  get isStopping(): boolean {
    return this.#state === "stopping";
  }

  get hasFailed(): boolean {
    return this.#hasFailed;
  }

  /** Settles when {@link isReady} becomes true; rejects when the member stops before. */
  whenReady(): Promise<void> {
    return this.#ready;
  }

  becomeReady(): void {
    this.#state = "ready";
    this.#resolveReady();
  }

  /** New requests are rejected from here on. */
  beginStop(): void {
    this.#state = "stopping";
  }

  /** Runs `action` after a delay, unless the member stops first. */
  after(ms: number, action: () => void): void {
    const timer = this.#clock.setTimer(() => {
      this.#timers.delete(timer);
      this.unlessStopping(action);
    }, ms);
    this.#timers.add(timer);
  }

  /** Runs `action` in the next event loop iteration, unless the member stops first. */
  nextIteration(action: () => void): void {
    this.#clock.nextIteration(() => this.unlessStopping(action));
  }

  /** Runs `action` periodically until the member has stopped. */
  every(ms: number, action: () => void): void {
    this.#timers.add(this.#clock.setTicker(action, ms));
  }

  unlessStopping(action: () => void): void {
    if (!this.isStopping) action();
  }

  /** Cancels all timers and fails all waiters. */
  end(): void {
    this.#state = "stopping";
    for (const timer of this.#timers) timer.cancel();
    this.#timers.clear();
    this.onEnd();
    this.#rejectReady(new EtcdError("stopped"));
  }

  /** Stops the member after a fatal error. No further request may be acknowledged. */
  fail(error: Error): void {
    if (this.#hasFailed) return;
    this.#hasFailed = true;
    const isBug = !operationalErrors.some((type) => error instanceof type);
    this.#log.fatal("stopping the member after a fatal error", isBug ? { error, stacktrace: error.stack } : { error });
    this.end();
    this.onFatal?.(error);
  }

  /**
   * Runs `action` as soon as the member knows of its removal. Unlike {@link onRemoved}, it has no delay, and also runs
   * during a shutdown.
   */
  whenRemovalKnown(action: () => void): void {
    if (this.#isRemoved) action();
    else this.#onRemovalKnown = action;
  }

  /** Call when the cluster has removed this member. As in etcd, the member then stops. */
  removed(delayMs = REMOVED_STOP_DELAY_MS): void {
    if (this.#isRemoved) return;
    this.#isRemoved = true;
    this.#onRemovalKnown?.();
    this.after(delayMs, () => {
      const error = "the member has been permanently removed from the cluster";
      this.#log.warn("server error", { error });
      this.#log.warn("data-dir used by this member must be removed");
      this.onRemoved?.();
    });
  }
}
