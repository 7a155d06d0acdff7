/** Removes temporary files even if a signal terminates the process. */
import { exitBySignal } from "./pid1.ts";
import { hangupIsIgnored } from "./hangup.ts";
import { pendingCleanups } from "./pending-cleanups.ts";

/** Runs `work`, then `cleanUp`. `cleanUp` also runs if a signal or a closed pipe terminates the process first. */
export async function withCleanup<Value>(cleanUp: () => void, work: () => Promise<Value>): Promise<Value> {
  const signals = ["SIGINT", "SIGTERM", ...(hangupIsIgnored() ? [] : ["SIGHUP"])];
  const interrupted = (signal: NodeJS.Signals): void => {
    stopListening();
    cleanUp();
    // With the listeners removed, the signal has its default effect.
    exitBySignal(signal);
  };
  const stopListening = (): void => {
    pendingCleanups.delete(cleanUp);
    for (const signal of signals) process.off(signal, interrupted);
  };
  for (const signal of signals) process.on(signal, interrupted);
  pendingCleanups.add(cleanUp);
  try {
    return await work();
  } finally {
    stopListening();
    cleanUp();
  }
}
