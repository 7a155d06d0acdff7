/** Counts the bytes of all reads and writes that this process has started, apart from durable writes. */
let fileBytes = 0;
let observer: (() => void) | undefined;

export function countFileBytes(bytes: number): void {
  fileBytes += bytes;
  observer?.();
}

export function totalFileBytes(): number {
  return fileBytes;
}

/** Replaces the observer. It is called during each read and write, and so also while a command blocks the event loop. */
export function observeFileBytes(onBytes: (() => void) | undefined): void {
  observer = onBytes;
}
