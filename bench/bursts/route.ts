/** Draws what lies between a burst's clients and the members. */
import { Dice } from "../../test/differential/generator/dice.ts";

const proxyNames = ["nginx", "haproxy", "caddy"] as const;
export type Http2ProxyName = (typeof proxyNames)[number];
export type ProxyName = Http2ProxyName | "grpc-proxy";

export interface Route {
  readonly proxy: ProxyName | undefined;
  /** Between the clients and the proxy, or the members if there is no proxy. */
  readonly roundTripMs: number;
  /** Every `stride`th connection stops reading and sending once, for up to `ms`. */
  readonly pause: { readonly stride: number; readonly ms: number } | undefined;
}

interface Load {
  readonly hasRestart: boolean;
  readonly hasTls: boolean;
  readonly callers: number;
  readonly rounds: number;
  readonly watchers: number;
  readonly connections: number;
}

/** A separate random sequence keeps the route independent of the number of other draws. */
const seedOffset = 23;
/** Four watchers share a stream, and HAProxy allows 100 streams on a connection. The callers need some too. */
const proxiedWatchersMax = 320;
/** nginx makes a TLS handshake for each concurrent call. With thousands, it fails calls to upstream too. */
const nginxHandshakesMax = 500;
/** Bounds the sum of a caller's round trips, and with it the duration of a seed. */
const delayMsMax = 2_000;

export function routeOf(seed: number, load: Load, prefersGrpcProxy: boolean): Route {
  const { hasRestart, hasTls, callers, rounds, watchers, connections } = load;
  const dice = new Dice(seed + seedOffset);
  const allowsNginx = !hasTls || callers + watchers <= nginxHandshakesMax;
  const proxy = dice.chance(0.4) ? dice.pick(proxyNames.filter((name) => name !== "nginx" || allowsNginx)) : undefined;
  // A proxy fails the calls to a stopped member, whereas a client waits for its connection.
  const allowsProxy = !hasRestart && watchers / connections <= proxiedWatchersMax;
  // grpc-proxy rejects a client certificate with a common name, which the benchmarks' certificate has.
  const usesGrpcProxy = prefersGrpcProxy && !hasRestart && !hasTls;
  return {
    proxy: usesGrpcProxy ? "grpc-proxy" : allowsProxy ? proxy : undefined,
    roundTripMs: dice.chance(0.25) ? Math.min(dice.pick([2, 20, 80]), Math.floor(delayMsMax / rounds)) : 0,
    pause: dice.chance(0.25) ? { stride: dice.pick([1, 2, 10]), ms: dice.pick([300, 1_500, 3_000]) } : undefined,
  };
}

export function describeRoute({ proxy, roundTripMs, pause }: Route): string {
  return [
    proxy === undefined ? "direct" : `through ${proxy}`,
    ...(roundTripMs > 0 ? [`round trip ${roundTripMs} ms`] : []),
    ...(pause === undefined ? [] : [`${100 / pause.stride} % of the connections pause for ${pause.ms} ms`]),
  ].join(", ");
}
