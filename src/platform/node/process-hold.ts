/**
 * Keeps the process alive during background work (see `createNodePlatform`). Node.js exits as soon as no referenced
 * socket or timer remains, even while a promise is awaited.
 */
export class ProcessHold {
  #timer: ReturnType<typeof setTimeout> | undefined;

  /** Keeps the process alive until `promise` settles, but for at most `limitMs`. */
  async during<T>(promise: Promise<T>, limitMs: number): Promise<T> {
    const handle = setTimeout(() => undefined, limitMs);
    try {
      return await promise;
    } finally {
      clearTimeout(handle);
    }
  }

  /** Keeps the process alive for `durationMs`, replacing any earlier call. */
  keepFor(durationMs: number): void {
    clearTimeout(this.#timer);
    this.#timer = setTimeout(() => undefined, durationMs);
  }

  /** Cancels {@link keepFor}. */
  release(): void {
    clearTimeout(this.#timer);
  }
}
