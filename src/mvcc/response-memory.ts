/** Lets a read wait for the memory of its response without holding anything: it is abandoned, and its caller repeats it. */

/** Reserves `bytes` in total for one response. @returns false if they are not available yet. */
export type ReserveMemory = (bytes: number) => boolean;

/** Thrown by a read whose reservation must wait. One instance, because a stack trace would cost more than the read. */
export const readPostponed: Error = new Error("the read waits for memory");
