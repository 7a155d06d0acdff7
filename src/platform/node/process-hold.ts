/**
 * Keeps the process alive during background work (see `createNodePlatform`). Node.js exits as soon as no referenced
 * socket or timer remains, even while a promise is awaited.
 */
export class ProcessHold {
  /** Keeps the process alive until `promise` settles, but for at most `limitMs`. */
  async during<T>(promise: Promise<T>, limitMs: number): Promise<T> {
    const handle = setTimeout(() => undefined, limitMs);
    try {
      return await promise;
    } finally {
      clearTimeout(handle);
    }
  }
}
