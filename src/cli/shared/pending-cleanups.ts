/** The cleanups of the work in progress, for code that ends the process without unwinding the stack. */
export const pendingCleanups: Set<() => void> = new Set();

/** Innermost first. Each runs once, even if it leads to this call again. */
export function runPendingCleanups(): void {
  for (const cleanUp of [...pendingCleanups].reverse()) {
    if (pendingCleanups.delete(cleanUp)) cleanUp();
  }
}
