/**
 * Draws a combination of configuration, data and load from a seed. The volumes grow with the memory limit, up to about
 * what upstream serves within it. A change here changes the plans of the fixed seeds in .ci/steps.
 */
import { Dice } from "../../test/differential/generator/dice.ts";
import type { Contender } from "../servers.ts";
import { describeRoute, type Route, routeOf } from "./route.ts";

export const burstKinds = ["puts", "transactions", "gets", "lists", "watches", "leases", "logins"] as const;
const backgrounds = ["nothing", "compaction", "defragmentation", "snapshot", "restart"] as const;
const catchUps = ["log catch-up", "snapshot catch-up"] as const;

/** Puts that cycle through the value sizes. */
interface Series {
  readonly count: number;
  readonly valueBytes: readonly number[];
}

interface Burst {
  readonly kind: (typeof burstKinds)[number];
  /** The callers and watchers are spread over the connections, and the connections over the members. */
  readonly connections: number;
  /** Concurrent streams. In a burst of watches, the callers put. */
  readonly callers: number;
  /** Consecutive calls of each caller. */
  readonly rounds: number;
  /** The keys exist before the burst. A list returns all of them. */
  readonly keys: number;
  readonly valueBytes: number;
  readonly putsPerTxn: number;
  readonly watchers: number;
  readonly hasPrevKv: boolean;
  /** The watchers start after the writes, at the revision before them. */
  readonly isReplay: boolean;
}

export interface Plan {
  readonly seed: number;
  readonly limitMiB: number | undefined;
  readonly members: number;
  readonly hasTls: boolean;
  readonly writer: Contender["name"];
  readonly live: Series;
  /** Versions that a compaction deletes. */
  readonly dead: Series;
  /** Written before the burst: what a follower misses, or a restart reads from the WAL. */
  readonly backlog: Series;
  readonly background: (typeof backgrounds)[number] | (typeof catchUps)[number];
  readonly burst: Burst;
  readonly route: Route;
  /** The members write the burst's keys again before it, so the keys are adjacent in the database and cached. */
  readonly isWarm: boolean;
}

const [kB, MB] = [1_000, 1_000_000];
const sizeMixes = [[100], [900, 5 * kB, 10 * kB], [100 * kB], [100, 100, 5 * kB, 300 * kB], [MB]];
/** These bound the duration of a seed. */
const [storedPutsMax, backlogPutsMax, eventsMax, listedKeysMax] = [30_000, 1_000, 200_000, 2_000_000];
/** Upstream rejects proposals when 5,000 committed entries are not applied. */
const callersMax = 4_000;

/** Starts a separate random sequence, which leaves the plans of the seeds in .ci/steps and in the manual as they are. */
const variantOffset = 847;

export function planOf(seed: number): Plan {
  const variant = new Dice(seed + variantOffset);
  const [isLarge, prefersGrpcProxy] = [variant.chance(0.3), variant.chance(0.3)];
  const large = { loadMiB: variant.pick([1536, 2048, 3072, 4096]), hasLimit: variant.chance(0.7) };
  const load = loadOf(seed, isLarge ? large : undefined);
  const hasRestart = load.background === "restart";
  return { ...load, route: routeOf(seed, { ...load.burst, hasTls: load.hasTls, hasRestart }, prefersGrpcProxy) };
}

/** @param large - replaces the limit that the load is sized for. */
function loadOf(seed: number, large?: { loadMiB: number; hasLimit: boolean }): Omit<Plan, "route"> {
  const dice = new Dice(seed);
  const usualMiB = dice.pick([256, 256, 256, 512, 1024, 1024, undefined]);
  const loadMiB = large?.loadMiB ?? usualMiB;
  const limitMiB = large?.hasLimit === false ? undefined : loadMiB;
  const members = dice.pick([1, 1, 3]);
  const background = dice.pick<Plan["background"]>([
    ...backgrounds,
    "compaction",
    ...(members > 1 ? [...catchUps, ...catchUps] : []),
  ]);
  // 1 at 256 MiB, 2.8 at 1 GiB, and 8 at 4 GiB.
  const scale = ((loadMiB ?? 512) / 256) ** 0.75;
  const deadBytes = dice.pick(background === "compaction" ? [100, 300, 450] : [0, 20, 100]) * MB;
  const hasBacklog = background === "restart" || background.endsWith("catch-up");
  const plan: Omit<Plan, "route"> = {
    seed,
    limitMiB,
    members,
    background,
    hasTls: dice.chance(0.5),
    writer: dice.pick(["etcd", "quorate"]),
    live: drawSeries(dice, (dice.pick([1, 10, 80]) * MB) / members, storedPutsMax),
    dead: drawSeries(dice, deadBytes / members, storedPutsMax),
    backlog: drawSeries(dice, hasBacklog ? dice.pick([10, 40]) * MB * scale : 0, backlogPutsMax),
    burst: drawBurst(dice, scale, members),
    isWarm: dice.chance(0.5),
  };
  if (background !== "compaction" || dice.chance(0.5)) return plan;
  // Independent draws rarely give the hardest layout to compact: each leaf keeps a few bytes and loses many.
  return {
    ...plan,
    live: drawSeries(dice, MB, storedPutsMax, [[100]]),
    dead: drawSeries(dice, deadBytes / members, storedPutsMax, [[100 * kB], [MB]]),
  };
}

function drawSeries(dice: Dice, bytes: number, countMax: number, mixes = sizeMixes): Series {
  const valueBytes = dice.pick(mixes);
  return { count: Math.min(countMax, Math.ceil(bytes / mean(valueBytes))), valueBytes };
}

function drawBurst(dice: Dice, scale: number, members: number): Burst {
  const kind = dice.pick<Burst["kind"]>([...burstKinds, "puts", "gets", "lists", "watches"]);
  const intensity = scale * (0.35 + 0.65 * dice.float());
  const defaults = { rounds: 1, keys: 16, putsPerTxn: 1, watchers: 0, hasPrevKv: dice.chance(0.7), isReplay: false };
  const perConnection = dice.pick([1, 1, 10, Infinity]);
  const burst = { kind, ...defaults, ...drawShape(dice, kind, intensity, members) };
  return { ...burst, connections: atMost(Math.max(burst.callers, burst.watchers) / perConnection) };
}

function drawShape(
  dice: Dice,
  kind: Burst["kind"],
  intensity: number,
  members: number,
): Pick<Burst, "callers" | "valueBytes"> & Partial<Burst> {
  const clients = atMost(1_500 * intensity, callersMax);
  const size = dice.pick([kB, 10 * kB, 100 * kB, MB, MB]);
  const rounds = size <= kB ? 4 : 1;
  switch (kind) {
    case "puts":
    case "transactions": {
      const putsPerTxn = kind === "puts" ? 1 : dice.pick(size < 100 * kB ? [1, 4] : [1, 10, 100]);
      // Upstream needs over three times the bytes in flight, so these are proportional to the limit.
      const callers = atMost(((members > 1 ? 50 : 85) * MB * intensity ** (4 / 3)) / size, clients);
      const watchers = dice.pick([0, 0, 1]);
      return { callers, rounds, putsPerTxn, keys: 16 * putsPerTxn, valueBytes: size / putsPerTxn, watchers };
    }
    case "gets":
      return { callers: atMost((300 * MB * intensity) / size, clients), rounds, valueBytes: size };
    case "lists": {
      const listBytes = dice.pick([100 * kB, 500 * kB, 500 * kB, 5 * MB]);
      const valueBytes = dice.pick([kB, kB, 10 * kB, 100 * kB]);
      const keys = listBytes / valueBytes;
      // Upstream encodes large values faster than clients read them, and then holds most responses in memory.
      const bytes = (valueBytes > kB ? 300 : 750) * MB * intensity;
      return { callers: atMost(bytes / listBytes, clients, listedKeysMax / keys), keys, valueBytes };
    }
    case "watches": {
      const [callers, events] = [4, Math.min(eventsMax, (200 * MB * intensity) / size)];
      const watchers = atMost(clients / dice.pick([1, 10, 100]), events / callers);
      const writes = atMost(events / watchers, backlogPutsMax);
      return { callers, rounds: atMost(writes / callers), valueBytes: size, watchers, isReplay: dice.chance(0.3) };
    }
    case "leases":
      return { callers: clients, valueBytes: dice.pick([100, 10 * kB]) };
    case "logins":
      return { callers: atMost(16 * intensity), valueBytes: size };
  }
}

/** The smallest bound, as a positive integer. */
function atMost(...bounds: number[]): number {
  return Math.max(1, Math.round(Math.min(...bounds)));
}

function mean(values: readonly number[]): number {
  return values.reduce((sum, value) => sum + value, 0) / values.length;
}

export function describePlan(plan: Plan): string {
  const { limitMiB, members, hasTls, backlog } = plan;
  return [
    `seed ${plan.seed}: ${limitMiB === undefined ? "no limit" : `${limitMiB} MiB`}, ${members > 1 ? `${members} members` : "1 member"}, ${hasTls ? "TLS" : "plaintext"}`,
    `${plan.isWarm ? "warm" : "cold"} ${describeBurst(plan.burst)}`,
    `with ${plan.background}${backlog.count > 0 ? ` after ${describeSeries(backlog)}` : ""}`,
    `${plan.writer} wrote live ${describeSeries(plan.live)}, dead ${describeSeries(plan.dead)}`,
    describeRoute(plan.route),
  ].join("; ");
}

function describeBurst({ kind, callers, rounds, watchers, ...burst }: Burst): string {
  const values = kind === "lists" ? burst.keys : burst.putsPerTxn;
  return [
    `${kind} of ${values > 1 ? `${values} x ` : ""}${describeBytes(burst.valueBytes)}`,
    `callers=${callers} rounds=${rounds} connections=${burst.connections}`,
    ...(watchers > 0
      ? [`watchers=${watchers}${burst.hasPrevKv ? " prev_kv" : ""}${burst.isReplay ? " replay" : ""}`]
      : []),
  ].join(" ");
}

function describeSeries({ count, valueBytes }: Series): string {
  return count === 0
    ? "0 B"
    : `${describeBytes(count * mean(valueBytes))} (${valueBytes.map(describeBytes).join("/")})`;
}

function describeBytes(bytes: number): string {
  return bytes >= MB ? `${Math.round(bytes / MB)} MB` : bytes >= kB ? `${bytes / kB} kB` : `${bytes} B`;
}
