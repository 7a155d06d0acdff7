/** Lets a read wait for the memory of its response without holding anything: it is abandoned, and its caller repeats it. */

/** Reserves `bytes` in total for one response. @returns false if they are not available yet. */
export type ReserveMemory = (bytes: number) => boolean;

/**
 * Thrown by a read whose reservation must wait. There is one instance, because a stack trace would cost more than the read,
 * and this one's would keep the loader's source text in memory.
 */
export const readPostponed: Error = Object.assign(new Error("the read waits for memory"), { stack: "" });
