/** Writes to a pipe, socket or terminal that fail with EAGAIN instead of waiting for the reader. */
import { constants, openSync, writeSync } from "node:fs";

/** @returns the number of bytes written. */
export type NonBlockingWrite = (bytes: Uint8Array) => number;

/** @throws {Error} when `path` cannot be opened. */
export function openNonBlocking(path: string): NonBlockingWrite {
  const descriptor = openSync(path, constants.O_WRONLY | constants.O_NONBLOCK | constants.O_NOCTTY);
  return (bytes) => writeSync(descriptor, bytes);
}

/** O_NONBLOCK affects every process that shares the open file, so a private one is opened where possible. */
export function standardNonBlocking(descriptor: 1 | 2): NonBlockingWrite {
  try {
    return openNonBlocking(`/proc/self/fd/${descriptor}`);
  } catch {
    // A socket, another user's pipe, or a system without /proc.
    return sharedNonBlocking(descriptor);
  }
}

function sharedNonBlocking(descriptor: 1 | 2): NonBlockingWrite {
  // Node.js has no public fcntl. It restores the mode at exit.
  const stream = descriptor === 1 ? process.stdout : process.stderr;
  const handle = Reflect.get(stream, "_handle") as { setBlocking?(isBlocking: boolean): void } | undefined;
  return (bytes) => {
    // Set for every write, because another process may have changed it.
    handle?.setBlocking?.(false);
    return writeSync(descriptor, bytes);
  };
}
