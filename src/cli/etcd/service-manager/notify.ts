/**
 * The states reported to the service manager (`Type=notify`):
 *
 *     starting ──► ready: serving clients
 *         └──────► ready: waiting for members that are stopped (after five seconds)
 *     stopping
 *
 * The first of three members must not time out because the other two start later, nor block the command that goes on to
 * start them. Any other wait is not reported as ready, because a rolling restart would go on to stop the next member.
 */
import { asError } from "../../../base/errors.ts";
import type { PeerWait } from "../../../embed/peer-wait/wait-cause.ts";
import type { Logger } from "../../../platform/logger.ts";
import { openNotifySocket, type NotifySocket } from "./notify-socket.ts";

/** The interval at which a starting member reports its status and checks its progress. */
const extendEveryMs = 10_000;
/** The length of each extension. Reading a large database may delay the next one. */
const extendByMs = 300_000;
/** A member that has waited this long for its peers begins to observe them. */
const peerWaitMs = 5_000;
const observeEveryMs = 1_000;

let instance: ServiceManager | undefined;

/** The process's singleton. */
export function serviceManager(): ServiceManager {
  return (instance ??= new ServiceManager(openNotifySocket()));
}

export class ServiceManager {
  readonly #socket: NotifySocket | undefined;
  #extendTimer: NodeJS.Timeout | undefined;
  #observeTimer: NodeJS.Timeout | undefined;
  #wait: PeerWait | undefined;
  /** Messages are sent sequentially. */
  #last: Promise<void> = Promise.resolve();
  #isReady = false;
  #isStopping = false;

  constructor(socket: NotifySocket | undefined) {
    this.#socket = socket;
  }

  /** Extends the start timeout at first, and then while the member makes progress. @param hasAdvanced - since its last call. */
  starting(hasAdvanced: () => boolean): void {
    if (this.#socket === undefined) return;
    this.#reportStarting(true);
    this.#extendTimer = setInterval(() => this.#reportStarting(hasAdvanced()), extendEveryMs).unref();
  }

  /** The member is waiting for its peers. @param observe - finds the current cause. */
  waiting(observe: () => Promise<PeerWait>, log: Logger): void {
    if (this.#socket === undefined || this.#isReady || this.#isStopping) return;
    const check = async (): Promise<void> => {
      const timer = this.#observeTimer;
      const wait = await observe();
      // The member may have become ready, stopped or begun another wait meanwhile.
      if (timer !== this.#observeTimer) return;
      if (wait.cause === "stopped peers") return this.#ready(`STATUS=Waiting for other members: ${wait.reason}`, log);
      const hasChanged = wait.cause !== this.#wait?.cause;
      this.#wait = wait;
      if (hasChanged) {
        log.warn("not notifying init daemon yet", { reason: wait.reason });
        this.#reportStarting(false);
      }
      this.#observeTimer = setTimeout(() => void check(), observeEveryMs).unref();
    };
    clearTimeout(this.#observeTimer);
    this.#wait = undefined;
    this.#observeTimer = setTimeout(() => void check(), peerWaitMs).unref();
  }

  /** The member serves clients. Upstream's log lines are written even without a service manager. */
  ready(log: Logger): void {
    const status = "STATUS=Ready to serve client requests";
    if (this.#isReady) this.#notify(status);
    else this.#ready(status, log);
  }

  stopping(): void {
    this.#isStopping = true;
    this.#clearTimers();
    this.#notify("STOPPING=1\nSTATUS=Stopping");
  }

  #reportStarting(extendsTimeout: boolean): void {
    // The reason may quote a peer's response, and each line of a message is a separate assignment.
    const status = `STATUS=Starting: ${this.#wait?.reason.replaceAll(/\s+/g, " ") ?? "reading the data directory"}`;
    this.#notify(extendsTimeout ? `EXTEND_TIMEOUT_USEC=${extendByMs * 1000}\n${status}` : status);
  }

  #ready(status: string, log: Logger): void {
    if (this.#isReady) return;
    this.#isReady = true;
    this.#clearTimers();
    log.info("notifying init daemon");
    this.#notify(`READY=1\n${status}`, (error) => {
      if (error === undefined) log.info("successfully notified init daemon");
      else log.error("failed to notify systemd for readiness", { error });
    });
  }

  #notify(message: string, onSent: (error?: Error) => void = () => undefined): void {
    const socket = this.#socket;
    if (socket === undefined) return onSent();
    this.#last = this.#last.then(async () => {
      try {
        await socket.send(message);
        onSent();
      } catch (error) {
        onSent(asError(error));
      }
    });
  }

  #clearTimers(): void {
    clearInterval(this.#extendTimer);
    clearTimeout(this.#observeTimer);
    this.#observeTimer = undefined;
  }
}
