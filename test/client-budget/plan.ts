/** Draws a mix of client groups from a seed. */
import { SeededRandom } from "../../src/platform/virtual/random.ts";
import { type Conduct, tickMs } from "./client.ts";
import { type Operation, operations, type Size, sizes } from "./requests.ts";

/** The budget at a memory limit of 128 MiB or less. No member has a smaller one. */
export const smallestBudgetMiB = 32;
/** Bounds the duration of a seed at a large budget. */
const clientsMax = 1200;
/** Every connection has received the server's SETTINGS by then. */
export const firstCallMs = 500;

/** `frozen` is a process that stops for good, and `abandoning` an application that does. */
const kinds = ["fast", "slow", "distant", "paused", "frozen", "abandoning", "proxied"] as const;
export type Kind = (typeof kinds)[number];

export interface Group {
  readonly kind: Kind;
  readonly operation: Operation;
  readonly size: Size;
  readonly startMs: number;
  readonly clients: number;
  readonly callsEach: number;
  readonly conduct: Conduct;
}

export interface Plan {
  readonly budgetBytes: number;
  readonly groups: readonly Group[];
}

export const fast: Conduct = { bytesPerSecond: 100e6, roundTripMs: 0, receiveWindow: 1 << 20, isSequential: false };

type Pick = <T>(choices: readonly T[]) => T;

/** A seed has the same shape at each budget: its calls and clients grow in proportion. */
export function drawPlan(seed: number, budgetMiB: number): Plan {
  const budgetBytes = budgetMiB * 2 ** 20;
  const random = new SeededRandom(seed);
  const pick: Pick = (choices) => choices[random.below(choices.length)];
  const length = pick([1, 1, 2, 3]);
  return { budgetBytes, groups: Array.from({ length }, () => drawGroup(pick, length === 1, budgetBytes)) };
}

export function bytesOf({ clients, callsEach, size }: Group): number {
  return clients * callsEach * sizes[size];
}

function drawGroup(pick: Pick, isAlone: boolean, budgetBytes: number): Group {
  const kind = pick(kinds);
  const operation = kind === "proxied" ? pick(["put", "put", "put", "get"] as const) : pick(operations);
  const size = pick<Size>(operation === "get" ? ["small", "medium", "large", "large"] : ["medium", "large", "large"]);
  const calls = Math.ceil((pick(isAlone ? [0.3, 1.1, 2, 4] : [0.3, 1.1, 2]) * budgetBytes) / sizes[size]);
  const clients = Math.min(pick([1, 3, calls]), Math.floor((200 * budgetBytes) / 2 ** 24), clientsMax);
  const callsEach = Math.ceil(calls / clients);
  const startMs = firstCallMs + pick([0, 0, 300, 2000]);
  const pause = (ms: number, isProcess: boolean): Partial<Conduct> => ({
    pause: { fromMs: startMs + tickMs, untilMs: startMs + ms, isProcess },
  });
  const conducts: Record<Kind, Partial<Conduct>> = {
    fast: {},
    slow: { bytesPerSecond: 30_000 * callsEach, receiveWindow: 65_535 },
    distant: { roundTripMs: pick([60, 300]) },
    paused: pause(pick(isAlone ? [800, 4000, 30_000] : [800, 4000]), true),
    frozen: pause(Infinity, true),
    abandoning: { ...pause(Infinity, false), receiveWindow: 65_535 },
    proxied: { proxy: { bufferBytes: pick([16_384, 1 << 20]), connections: pick([1, 1, Math.min(callsEach, 50)]) } },
  };
  const library = { receiveWindow: pick([65_535, 4 << 20]), isSequential: pick([false, true]) };
  return { kind, operation, size, startMs, clients, callsEach, conduct: { ...fast, ...library, ...conducts[kind] } };
}
