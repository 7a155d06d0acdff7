/** Shares one listener per `AbortSignal`: Node.js warns about more than ten, and adds each in linear time. */

const callbacksOf = new WeakMap<AbortSignal, Set<() => void>>();

function dispatch(this: AbortSignal): void {
  for (const callback of callbacksOf.get(this) ?? []) callback();
}

function ignore(): void {
  // There is no listener to remove.
}

/** Calls back when `signal` aborts, but not if it already has. @returns a function that removes the callback. */
export function onAbort(signal: AbortSignal | undefined, callback: () => void): () => void {
  if (signal === undefined) return ignore;
  const callbacks = callbacksOf.get(signal) ?? new Set();
  if (callbacks.size === 0) {
    callbacksOf.set(signal, callbacks);
    signal.addEventListener("abort", dispatch);
  }
  callbacks.add(callback);
  return () => {
    if (callbacks.delete(callback) && callbacks.size === 0) signal.removeEventListener("abort", dispatch);
  };
}

/** Aborts `controller` with the reason of `signal`. @returns a function that removes the link. */
export function forwardAbort(signal: AbortSignal | undefined, controller: AbortController): () => void {
  if (signal?.aborted === true) controller.abort(signal.reason);
  return onAbort(signal, () => controller.abort(signal?.reason));
}

/** Settles like `promise`, or rejects with the reason of `signal` if that aborts first. */
export async function abortable<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  let removeListener = ignore;
  const aborted = new Promise<never>((_, reject) => {
    if (signal.aborted) reject(signal.reason);
    else removeListener = onAbort(signal, () => reject(signal.reason));
  });
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    removeListener();
  }
}
