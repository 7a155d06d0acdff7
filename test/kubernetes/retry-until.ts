/** `eventually` for a machine on which Kubernetes, members and clients share the processors, maybe with others. */
import { eventually } from "../support/eventually.ts";

const patience = { limitMs: 300_000, pauseMs: 50 };

/** Tries until the attempt neither throws nor gives `false`. @throws after five minutes, with the last failure as the cause. */
export function patiently<T>(what: string, attempt: () => T | Promise<T>): Promise<Exclude<T, false>> {
  return eventually(what, attempt, patience);
}
