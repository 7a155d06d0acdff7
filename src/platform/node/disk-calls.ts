/**
 * Runs file system calls and converts their errors to {@link DiskError}.
 * Asynchronous calls are limited to their share of libuv's thread pool.
 */
import { getSystemErrorMap } from "node:util";
import { messageOf } from "../../base/errors.ts";
import { DiskError } from "../disk.ts";
import { poolShares } from "./thread-pool.ts";

let running = 0;
/** Bounded by the number of running tasks, because each awaits its call before making the next. */
const queued: (() => void)[] = [];

/** @param call - must have at most one request in the pool at a time, and must not call `inPool`. */
export async function inPool<T>(path: string, call: () => Promise<T>): Promise<T> {
  if (running < poolShares().otherDiskCalls) running++;
  else await new Promise<void>((resolve) => queued.push(resolve));
  try {
    return await call();
  } catch (error) {
    throw diskError(path, error);
  } finally {
    const next = queued.shift();
    if (next === undefined) running--;
    else next();
  }
}

export function blocking<T>(path: string, call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw diskError(path, error);
  }
}

export function diskError(path: string, cause: unknown): DiskError {
  if (cause instanceof DiskError) return cause;
  const { code = "EIO", errno, syscall } = cause as NodeJS.ErrnoException;
  // Worded as in Go, `open PATH: no such file or directory`, because operators search for these messages.
  // Looked up by code, because since Node.js 23 `rmSync` reports the system's error number instead of libuv's.
  const text = errno === undefined ? undefined : [...getSystemErrorMap().values()].find(([name]) => name === code)?.[1];
  return new DiskError(code, path, text === undefined ? messageOf(cause) : `${syscall} ${path}: ${text}`, { cause });
}

export function hasCode(error: unknown, ...codes: string[]): boolean {
  return codes.includes((error as NodeJS.ErrnoException).code ?? "");
}

/** A rejection handler that turns the given error codes into `undefined`. */
export function ignoring(...codes: string[]): (error: unknown) => undefined {
  return (error) => {
    if (!hasCode(error, ...codes)) throw error;
    return undefined;
  };
}
