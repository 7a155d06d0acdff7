/** Selects the transitions to run. */
import type { Release } from "../../interop/upstream-etcd.ts";
import { states } from "./states.ts";
import type { Setting } from "./tolerated.ts";

/** The sample of `--ci`. */
export const ciSettings: readonly Setting[] = [
  { state: "partitioned-leader-heals", version: "3.7", tls: false },
  { state: "catching-up-log-heals", version: "3.6", tls: true },
  { state: "stopping-follower", version: "3.7", tls: false },
  { state: "pipelined-puts", version: "3.6", tls: true },
];

export interface Selection {
  readonly states: readonly string[] | undefined;
  readonly versions: readonly Release[];
  /** An odd seed selects mutual TLS, and an even seed plaintext. Default: both. */
  readonly seed: number | undefined;
  readonly tls: boolean | undefined;
}

export function selectedSettings({ states: names = Object.keys(states), versions, seed, tls }: Selection): Setting[] {
  const unknown = names.find((name) => !Object.hasOwn(states, name));
  if (unknown !== undefined) throw new Error(`no state ${unknown}; choose from ${Object.keys(states).join(", ")}`);
  const securities = tls === true ? [true] : seed === undefined ? [false, true] : [seed % 2 === 1];
  return versions.flatMap((version) =>
    securities.flatMap((isSecure) => names.map((state) => ({ state, version, tls: isSecure }))),
  );
}
