/** The standard way for tests to wait for a condition: polling with a timeout. */
import { defaultTimeoutMs } from "./process.ts";

export interface EventuallyOptions {
  /** Default: the tests' standard timeout, which allows for a slow machine. */
  readonly limitMs?: number;
  /** The pause between attempts. Default 10. */
  readonly pauseMs?: number;
}

/**
 * Retries until the attempt neither throws nor returns `false`.
 *
 * @param what - completes the message "gave up waiting until".
 * @throws on timeout, with the last failure as the cause.
 */
export async function eventually<T>(
  what: string,
  attempt: () => T | Promise<T>,
  { limitMs = defaultTimeoutMs, pauseMs = 10 }: EventuallyOptions = {},
): Promise<Exclude<T, false>> {
  const deadline = performance.now() + limitMs;
  for (;;) {
    let cause: unknown;
    try {
      const result = await attempt();
      if (result !== false) return result as Exclude<T, false>;
    } catch (error) {
      cause = error;
    }
    if (performance.now() > deadline) throw new Error(`gave up waiting until ${what}`, { cause });
    await new Promise((resolve) => setTimeout(resolve, pauseMs));
  }
}
