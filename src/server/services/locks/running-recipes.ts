/**
 * The running handlers and clean-ups of the Lock and Election services. At shutdown their waits fail while their calls are still open, so that
 * each waiter either leaves its queue or reports that it has become first.
 */
export class RunningRecipes {
  /** No wait may start once it is set. */
  isStopping = false;
  /** The function that fails each wait. */
  readonly waits = new Set<() => void>();
  readonly #handlers = new Set<Promise<void>>();

  add(handler: Promise<void>): void {
    const remove = (): void => void this.#handlers.delete(handler);
    this.#handlers.add(handler);
    handler.then(remove, remove);
  }

  /** Resolves when all handlers have ended. */
  async stop(): Promise<void> {
    this.isStopping = true;
    for (const fail of this.waits) fail();
    while (this.#handlers.size > 0) await Promise.allSettled(this.#handlers);
  }
}
