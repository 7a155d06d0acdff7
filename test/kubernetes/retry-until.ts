/** `eventually` with a long timeout, because Kubernetes, the members and the clients share a possibly busy machine. */
import { eventually } from "../support/eventually.ts";

const retryOptions = { limitMs: 300_000, pauseMs: 50 };

/**
 * Retries until the attempt neither throws nor returns `false`.
 *
 * @throws after five minutes, with the last failure as the cause.
 */
export function retryUntil<T>(what: string, attempt: () => T | Promise<T>): Promise<Exclude<T, false>> {
  return eventually(what, attempt, retryOptions);
}
