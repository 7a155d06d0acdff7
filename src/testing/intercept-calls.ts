/** Intercepts the calls of a public client, and of the views, lists, watches, leases and locks that it returns. */
import { types } from "node:util";

export interface Interceptor {
  /** A promise to await before an asynchronous method starts, if any. */
  delay(method: PropertyKey): Promise<void> | undefined;
  /** Receives each promise that the test may be waiting for, and returns an equivalent one. */
  wait<T>(promise: Promise<T>): Promise<T>;
}

/** An object with one of these methods is part of the client. Other results are data, which is returned unchanged. */
const markers = [Symbol.asyncIterator, Symbol.asyncDispose, "next", "txn", "revoke"];

type Method = (...args: unknown[]) => unknown;

export function interceptCalls<T extends object>(client: T, interceptor: Interceptor): T {
  const proxies = new WeakMap<object, object>();
  const targets = new WeakMap<object, object>();
  const methods = new WeakMap<object, Method>();
  const aborts = new WeakMap<AbortSignal, Promise<unknown>>();

  function wrap(value: unknown): unknown {
    if (hasMethod(value, "then")) return interceptor.wait((value as Promise<unknown>).then(wrap));
    if (!markers.some((name) => hasMethod(value, name))) return value;
    const target = value as object;
    if (targets.has(target)) return target;
    const proxy = proxies.get(target) ?? new Proxy(target, { get });
    proxies.set(target, proxy);
    targets.set(proxy, target);
    return proxy;
  }

  function get(target: object, name: PropertyKey): unknown {
    const value: unknown = Reflect.get(target, name);
    if (value instanceof AbortSignal) waitForAbort(value);
    if (typeof value !== "function" || name === "constructor") return wrap(value);
    if (!methods.has(value)) methods.set(value, new Proxy(value as Method, { apply: callAs(name) }));
    return methods.get(value);
  }

  /** A proxy of the function keeps its properties, such as those of a test's spy. */
  function callAs(name: PropertyKey) {
    return (method: Method, self: object | undefined, args: unknown[]): unknown => {
      const target = (self && targets.get(self)) ?? self;
      const delay = interceptor.delay(name);
      if (delay === undefined) return wrap(Reflect.apply(method, target, args));
      const copies = args.map(copyData);
      return wrap(delay.then(() => Reflect.apply(method, target, copies)));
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

/** The client reads its arguments during the call, so a test may change them while a delayed call waits. */
function copyData(value: unknown): unknown {
  if (types.isUint8Array(value)) return Uint8Array.from(value);
  if (Array.isArray(value)) return value.map(copyData);
  // Leases, signals and the guards of locks keep their identity.
  const isData =
    typeof value === "object" &&
    value?.constructor?.name === "Object" &&
    Object.getOwnPropertySymbols(value).length === 0;
  return isData ? Object.fromEntries(Object.entries(value).map(([name, item]) => [name, copyData(item)])) : value;
}
