/** Periodically computes a HashKV for the next segment, so that verification can check the changes after the newest base. */
import type { KeyValueHash } from "../../mvcc/hash.ts";
import type { BackupContext } from "./context.ts";

/** Hashing, with its pauses, takes at most this share of the time. */
const timeShare = 1 / 200;
/** An estimate for the first hash. */
const hashedBytesPerMs = 400_000;
/** An upload waits this long for the hash; a slower one goes into a later segment. */
const waitMs = 50;

export class HashSampler {
  readonly #context: BackupContext;
  #dueMs: number;
  #running: Promise<void> | undefined;
  #result: KeyValueHash | undefined;

  constructor(context: BackupContext) {
    const { backend, platform } = context.member;
    this.#context = context;
    this.#dueMs = platform.clock.monotonic() + backend.size / hashedBytesPerMs / timeShare;
  }

  /** Starts hashing the current revision if that is due. */
  async sample(): Promise<void> {
    const { member } = this.#context;
    const { clock } = member.platform;
    if (this.#running !== undefined || clock.monotonic() < this.#dueMs || !member.committedLog.isSettled) return;
    const running = (this.#running = this.#hash().finally(() => (this.#running = undefined)));
    await new Promise<void>((resolve) => {
      const timer = clock.setTimer(resolve, waitMs);
      void running.then(() => {
        timer.cancel();
        resolve();
      });
    });
  }

  /** Returns each hash once, when the changes up to `revision` include it. */
  take(revision: number): KeyValueHash | null {
    const hash = this.#result;
    if (hash === undefined || hash.revision > revision) return null;
    this.#result = undefined;
    return hash;
  }

  /** Resolves when the database is no longer pinned. */
  async settled(): Promise<void> {
    await this.#running;
  }

  async #hash(): Promise<void> {
    const { member, signal, log } = this.#context;
    const { clock } = member.platform;
    const startedMs = clock.monotonic();
    try {
      this.#result = await member.hashKv?.(signal);
    } catch (error) {
      if (!signal.aborted) log.warn("failed to compute HashKV for the backup", { error });
    }
    this.#dueMs = startedMs + (clock.monotonic() - startedMs) / timeShare;
  }
}
