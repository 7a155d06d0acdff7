/** Loads data for a component, and keeps it current while the tab is visible. */
import { useEffect, useState } from "preact/hooks";
import { type RequestError, requestErrorOf } from "./client.ts";

const retryMs = 2_000;
const costlyRetryMaxMs = 30_000;

export interface Query<Data> {
  /** Undefined while loading. Kept after a transient error. */
  readonly data: Data | undefined;
  readonly error: RequestError | undefined;
}

export interface QueryOptions<Data> {
  /** Milliseconds between loads, or a function that resolves when it is time to load again. Default: load once. */
  readonly refresh?: number | ((data: Data, signal: AbortSignal) => Promise<void>) | undefined;
  /** Changing it reloads the data while the current data stays on the screen. */
  readonly generation?: unknown;
  /** Doubles the delay after each failure: an upstream member keeps working on a request that has timed out. */
  readonly isCostly?: boolean;
}

/**
 * @param identity - what is loaded, as a JSON value. A change discards the data.
 * @param load - may `show` partial data, which is used until the first complete result.
 */
export function useQuery<Data>(
  identity: unknown,
  load: (signal: AbortSignal, show: (partial: Data) => void) => Promise<Data>,
  { refresh, generation, isCostly = false }: QueryOptions<Data> = {},
): Query<Data> {
  const id = JSON.stringify(identity);
  const [state, setState] = useState<Query<Data> & { id: string; isComplete: boolean }>();
  const isVisible = useIsVisible();
  const isActive = isVisible || refresh === undefined;
  useEffect(() => {
    if (!isActive) return;
    const controller = new AbortController();
    const { signal } = controller;
    const show = (data: Data, isComplete = false): void => {
      if (signal.aborted) return;
      setState((old) =>
        !isComplete && old?.id === id && old.isComplete ? old : { id, data, error: undefined, isComplete },
      );
    };
    let delayMs = retryMs;
    /** @returns whether to load again. */
    const step = async (): Promise<boolean> => {
      try {
        const data = await load(signal, show);
        show(data, true);
        delayMs = retryMs;
        if (refresh === undefined) return false;
        await (typeof refresh === "number" ? pause(refresh) : refresh(data, signal));
      } catch (thrown) {
        if (signal.aborted) return false;
        const error = requestErrorOf(thrown);
        const isTransient = error.kind === "unreachable" || error.kind === "offline";
        setState((old) => ({
          id,
          data: isTransient && old?.id === id ? old.data : undefined,
          error,
          isComplete: false,
        }));
        if (!isTransient && refresh === undefined) return false;
        await pause(delayMs);
        if (isCostly && error.kind === "unreachable") delayMs = Math.min(2 * delayMs, costlyRetryMaxMs);
      }
      return !signal.aborted;
    };
    void (async () => {
      while (await step());
    })();
    return () => controller.abort();
  }, [id, generation, isActive]);
  return state?.id === id ? state : { data: undefined, error: undefined };
}

export function pause(milliseconds: number): Promise<void> {
  return new Promise((resolve) => setTimeout(resolve, milliseconds));
}

function useIsVisible(): boolean {
  const [isVisible, setVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = (): void => setVisible(!document.hidden);
    document.addEventListener("visibilitychange", update);
    return () => document.removeEventListener("visibilitychange", update);
  }, []);
  return isVisible;
}
