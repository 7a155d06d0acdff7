/** Runs one fuzz target on inputs generated from a seed. A failing input is minimized and reported with its seed. */
import { createHash } from "node:crypto";
import { minimised, mutated, generator } from "./random.ts";
import type { FuzzTarget } from "./target.ts";

const bytesMaxDefault = 4096;
/**
 * An input that takes more CPU time than this is a failure, because a peer could keep a member busy with it. Wall-clock
 * time is unreliable on a loaded machine.
 */
export const inputMsMax = 2_000;

/** The CPU time of this process in milliseconds. */
export function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}

export interface FuzzOutcome {
  readonly inputs: number;
  /** Inputs that were accepted rather than rejected. */
  readonly accepted: number;
}

export class FuzzFailure extends Error {
  override readonly name = "FuzzFailure";
  readonly input: Uint8Array;
  constructor(message: string, input: Uint8Array, options: ErrorOptions) {
    super(message, options);
    this.input = input;
  }
}

export interface FuzzOptions {
  readonly seed: number;
  /** True ends the run. Called before each input after the corpus and the first mutation, which always run. */
  readonly shouldStop: (inputs: number) => boolean;
  /** Called before each input, so that a watchdog can identify one that hangs. */
  readonly onInput?: (seed: number, input: Uint8Array) => void;
}

/** @throws {FuzzFailure} with the smallest input found. */
export async function fuzz(target: FuzzTarget, options: FuzzOptions): Promise<FuzzOutcome> {
  const corpus = await target.corpus();
  const bytesMax = target.bytesMax ?? bytesMaxDefault;
  let inputs = 0;
  let accepted = 0;
  for (; inputs <= corpus.length || !options.shouldStop(inputs); inputs++) {
    const seed = options.seed + inputs;
    // One generator per input, so that a seed reproduces its input independently of earlier inputs.
    const random = generator(seed);
    const input = inputs < corpus.length ? corpus[inputs] : mutated(random, corpus, bytesMax);
    options.onInput?.(seed, input);
    const error = await failureOf(target, input);
    if (error === undefined) accepted++;
    else if (error !== "rejected") throw await failure(target, input, seed, error);
  }
  return { inputs, accepted };
}

/** Runs one input. Returns undefined if it is accepted, "rejected" for an expected error, or the unexpected error. */
export async function failureOf(target: FuzzTarget, input: Uint8Array): Promise<unknown> {
  const before = cpuTimeMs();
  let outcome: unknown;
  try {
    await target.run(new Uint8Array(input));
  } catch (error) {
    outcome = target.isExpectedError(error) ? "rejected" : error;
  }
  const tookMs = cpuTimeMs() - before;
  if (tookMs > inputMsMax) return new Error(`it took ${Math.round(tookMs)} ms, at most ${inputMsMax} are allowed`);
  return outcome;
}

async function failure(target: FuzzTarget, input: Uint8Array, seed: number, cause: unknown): Promise<FuzzFailure> {
  const isSame = async (candidate: Uint8Array): Promise<boolean> => {
    const error = await failureOf(target, candidate);
    return error instanceof Error && cause instanceof Error && error.constructor === cause.constructor;
  };
  const small = await minimised(input, isSame);
  const text = cause instanceof Error ? (cause.stack ?? cause.message) : String(cause);
  return new FuzzFailure(`${target.name}, seed ${seed}: ${text}`, small, { cause });
}

/** The file name for a saved regression input. */
export function inputName(input: Uint8Array): string {
  return createHash("sha256").update(input).digest("hex").slice(0, 16);
}
