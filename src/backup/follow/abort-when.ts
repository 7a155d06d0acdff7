/** Interrupts work when a polled condition arises. */
import { InvariantError } from "../../base/assert.ts";
import type { Clock } from "../../platform/clock.ts";
import { sleep } from "../../platform/sleep.ts";

const checkMs = 100;

/**
 * Runs `work` with a signal that is aborted with `signal`, or when `check` returns a reason.
 *
 * @throws that reason, once `work` has ended.
 */
export async function abortWhen(
  clock: Clock,
  check: () => Promise<Error | undefined>,
  signal: AbortSignal,
  work: (signal: AbortSignal) => Promise<void>,
): Promise<void> {
  const [interrupted, ended] = [new AbortController(), new AbortController()];
  const poll = async (): Promise<void> => {
    while (!ended.signal.aborted && !interrupted.signal.aborted) {
      // A check that fails is no reason, and the next one may succeed.
      const reason = await check().catch(() => undefined);
      if (reason !== undefined) interrupted.abort(reason);
      await sleep(clock, checkMs, ended.signal);
    }
  };
  void poll();
  try {
    await work(AbortSignal.any([signal, interrupted.signal]));
  } catch (error) {
    if (!interrupted.signal.aborted || error instanceof InvariantError) throw error;
  } finally {
    ended.abort();
  }
  interrupted.signal.throwIfAborted();
}
