/**
 * The states reported to the service manager (`Type=notify`):
 *
 *     starting ──► ready: serving clients
 *         └──────► ready: waiting for other members (after five seconds)
 *     stopping
 *
 * The first of three members must not time out because the other two start later, nor block the command that goes on to
 * start them.
 */
import { asError } from "../../../base/errors.ts";
import type { Logger } from "../../../platform/logger.ts";
import { openNotifySocket, type NotifySocket } from "./notify-socket.ts";

/** The interval at which a starting member extends the start timeout. */
const extendEveryMs = 10_000;
/** The length of each extension. Reading a large database may delay the next one. */
const extendByMs = 300_000;
/** A member that has waited this long for its peers reports READY. */
const peerWaitMs = 5_000;

let instance: ServiceManager | undefined;

/** The process's singleton. Call it before anything else: see {@link openNotifySocket}. */
export function serviceManager(): ServiceManager {
  return (instance ??= new ServiceManager(openNotifySocket()));
}

export class ServiceManager {
  readonly #socket: NotifySocket | undefined;
  readonly #timers = new Set<NodeJS.Timeout>();
  /** Messages are sent sequentially. */
  #last: Promise<void> = Promise.resolve();
  #isReady = false;

  constructor(socket: NotifySocket | undefined) {
    this.#socket = socket;
  }

  /** Extends the start timeout until {@link ready}. */
  starting(): void {
    if (this.#socket === undefined) return;
    const extend = (): void =>
      this.#notify(`EXTEND_TIMEOUT_USEC=${extendByMs * 1000}\nSTATUS=Starting: reading the data directory`);
    extend();
    this.#timers.add(setInterval(extend, extendEveryMs).unref());
  }

  /** The member has started and is waiting for its peers. */
  waiting(log: Logger): void {
    if (this.#socket === undefined || this.#isReady) return;
    const ready = (): void => this.#ready("STATUS=Waiting for other members: no leader yet", log);
    this.#timers.add(setTimeout(ready, peerWaitMs).unref());
  }

  /** The member serves clients. Upstream's log lines are written even without a service manager. */
  ready(log: Logger): void {
    const status = "STATUS=Ready to serve client requests";
    if (this.#isReady) this.#notify(status);
    else this.#ready(status, log);
  }

  stopping(): void {
    this.#clearTimers();
    this.#notify("STOPPING=1\nSTATUS=Stopping");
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
    for (const timer of this.#timers) clearTimeout(timer);
    this.#timers.clear();
  }
}
