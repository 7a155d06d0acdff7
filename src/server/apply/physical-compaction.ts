/** Notifies waiters when the background work of one compaction is complete. */
export class PhysicalCompaction {
  #isDone = false;
  #callbacks: (() => void)[] = [];

  readonly done = (): void => {
    this.#isDone = true;
    for (const callback of this.#callbacks) callback();
    this.#callbacks = [];
  };

  /** Calls back once; immediately if the compaction is already complete. */
  whenDone(callback: () => void): void {
    if (this.#isDone) callback();
    else this.#callbacks.push(callback);
  }
}
