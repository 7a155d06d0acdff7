/** The lifecycle of one member inside the test process: repeated starts, stops and crashes. */
import { type RunningMember, runMember, type RunOptions } from "../embed/run-member.ts";

/** Grace period for in-flight calls on a stop. Short, because watches never finish and would use all of it. */
const drainTimeoutMs = 50;
/** A start or stop that takes longer is considered hung and stops keeping the process alive. */
export const startMsMax = 60_000;

type Member = RunningMember["member"];
type StartOptions = Pick<RunOptions, "settings" | "platform"> & {
  /** Called when the member starts to participate in its cluster, before it serves clients. */
  readonly onStarted?: () => void;
};

export class MemberProcess {
  readonly #name: string;
  /** Set as soon as the member participates in its cluster. */
  #member: Member | undefined;
  #running: RunningMember | undefined;
  #failure: Error | undefined;
  /** Aborts the start in progress. */
  #abortStart: ((reason: Error) => void) | undefined;

  constructor(name: string) {
    this.#name = name;
  }

  /** True while the member serves clients. */
  get isRunning(): boolean {
    return this.#running !== undefined && this.#failure === undefined;
  }

  /** True while the member is running or starting. */
  get isRunningOrStarting(): boolean {
    return this.isRunning || this.#abortStart !== undefined;
  }

  /** Undefined while the member is down. */
  get member(): Member | undefined {
    return this.#failure === undefined ? this.#member : undefined;
  }

  /** The error that made the member stop itself. */
  get failure(): Error | undefined {
    return this.#failure;
  }

  /**
   * Resolves when the member serves clients.
   *
   * @param boot - creates the settings and platform; not called if the member is already running.
   * @throws {Error} if the member is already running, fails to start, or is killed while starting.
   */
  async start(boot: () => StartOptions): Promise<void> {
    if (this.#running !== undefined || this.#abortStart !== undefined) {
      throw new Error(`Cannot start ${this.#name}: it is already running; stop or crash it first`);
    }
    this.#failure = undefined;
    const killed = new Promise<never>((_, reject) => (this.#abortStart = reject));
    const { onStarted, ...options } = boot();
    const started = runMember({
      ...options,
      drainTimeoutMs,
      onStarted: (member) => {
        this.#member = member;
        onStarted?.();
      },
      onFatal: (error) => (this.#failure ??= error),
      onRemoved: () => (this.#failure ??= new Error(`${this.#name} was removed from its cluster`)),
    });
    try {
      this.#running = await Promise.race([started, killed]);
    } catch (error) {
      this.#member = undefined;
      throw error;
    } finally {
      this.#abortStart = undefined;
    }
  }

  /** Stops the member gracefully. */
  async stop(): Promise<void> {
    const running = this.#running;
    this.#running = undefined;
    this.#member = undefined;
    await running?.stop();
  }

  /** Abandons the member immediately. The caller must have stopped its disk and clock. */
  kill(): void {
    this.#running?.abandon();
    this.#abortStart?.(new Error(`${this.#name} crashed while starting`));
    this.#running = undefined;
    this.#member = undefined;
  }
}
