/** Timeouts and pauses. */
import { defaultTimeoutMs } from "../support/process.ts";

/** @throws an error that includes `state()` if the promise does not settle within the tests' standard timeout. */
export async function withTimeout<T>(promise: Promise<T>, state: () => string): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const timeout = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out: ${state()}`)), defaultTimeoutMs);
  });
  try {
    return await Promise.race([promise, timeout]);
  } finally {
    clearTimeout(timer);
  }
}

export function pause(ms: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, ms));
}
