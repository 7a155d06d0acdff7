/** Intercepts the calls of a public client, and of the views, lists, watches, leases and locks that it returns. */

export interface Interceptor {
  /** A promise to await before an asynchronous method starts, if any. */
  delay(method: PropertyKey): Promise<void> | undefined;
  /** Receives each promise that the test may be waiting for, and returns an equivalent one. */
  wait<T>(promise: Promise<T>): Promise<T>;
}

/** An object with one of these methods is part of the client. Other results are data, which is returned unchanged. */
const markers = [Symbol.asyncIterator, Symbol.asyncDispose, "next", "txn", "revoke"];

export function interceptCalls<T extends object>(client: T, interceptor: Interceptor): T {
  const proxies = new WeakMap<object, object>();
  const aborts = new WeakMap<AbortSignal, Promise<unknown>>();

  function wrap(value: unknown): unknown {
    if (hasMethod(value, "then")) return interceptor.wait((value as Promise<unknown>).then(wrap));
    if (!markers.some((name) => hasMethod(value, name))) return value;
    const target = value as object;
    if (!proxies.has(target)) proxies.set(target, new Proxy(target, { get }));
    return proxies.get(target);
  }

  function get(target: object, name: PropertyKey): unknown {
    const value: unknown = Reflect.get(target, name);
    if (value instanceof AbortSignal) waitForAbort(value);
    if (typeof value !== "function" || name === "constructor") return wrap(value);
    return (...args: unknown[]) => {
      const call = (): unknown => Reflect.apply(value, target, args);
      return wrap(interceptor.delay(name)?.then(call) ?? call());
    };
  }

  /** A test that reads the signal of a lease or lock may wait for nothing else. */
  function waitForAbort(signal: AbortSignal): void {
    if (signal.aborted) return;
    const aborted = aborts.get(signal) ?? new Promise((resolve) => signal.addEventListener("abort", resolve));
    aborts.set(signal, aborted);
    void interceptor.wait(aborted);
  }

  return wrap(client) as T;
}

function hasMethod(value: unknown, name: PropertyKey): boolean {
  return typeof value === "object" && value !== null && typeof Reflect.get(value, name) === "function";
}
