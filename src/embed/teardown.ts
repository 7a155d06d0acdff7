/** The resources around a member. They are released in the reverse order of their registration. */
export interface Cleanup {
  /** After a graceful shutdown or a failed start. */
  readonly release?: () => Promise<void> | void;
  /** When the member is abandoned. It must not wait for the disk. */
  readonly abandon?: () => void;
}

export class Teardown {
  readonly #cleanups: Cleanup[] = [];

  /** @param cleanup - a function runs in both cases. */
  add(cleanup: Cleanup | (() => void)): void {
    this.#cleanups.unshift(typeof cleanup === "function" ? { release: cleanup, abandon: cleanup } : cleanup);
  }

  async release(): Promise<void> {
    for (const { release } of this.#cleanups) await release?.();
  }

  abandon(): void {
    for (const { abandon } of this.#cleanups) abandon?.();
  }
}
