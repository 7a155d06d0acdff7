/**
 * Keeps the process alive during work that Node cannot see. Node exits as soon as no socket and no timer holds it, even
 * while a promise is being awaited; what runs in the background (see `createNodePlatform`) holds nothing.
 */
export class ProcessHold {
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Holds until `promise` settles, but no longer than `limitMs`: what never ends must not be waited for. */
  async during<T>(promise: Promise<T>, limitMs: number): Promise<T> {
    const handle = setTimeout(() => undefined, limitMs);
    try {
      return await promise;
    } finally {
      clearTimeout(handle);
    }
  }

  /** Holds for so long from now on, whatever was asked for before. */
  keepFor(durationMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => undefined, durationMs);
  }

  /** Ends what {@link keepFor} has begun. */
  release(): void {
    clearTimeout(this.#timer);
  }
}
