/** The options and the result of a simulation. */
import type { OptionalInvariant } from "../checkers/raft-invariants.ts";
import type { History, Violation } from "../history/history.ts";

export interface SimulationOptions {
  readonly disabledInvariant?: OptionalInvariant | undefined;
  readonly verbose?: boolean | undefined;
  readonly onTrace?: ((line: string) => void) | undefined;
  /** Receives the client history before it is checked. */
  readonly onHistory?: ((history: History) => void) | undefined;
}

export interface SimulationResult {
  readonly violations: readonly Violation[];
  /** Equal for two runs of one plan. */
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly events: number;
  readonly operations: number;
  readonly unknown: number;
  /** How often a client held a lock or was the leader of an election. */
  readonly holds: number;
  readonly watchMessages: number;
  readonly boots: number;
  readonly isUndecided: boolean;
  /** After an old start: the quantities that stayed below their boundary. */
  readonly uncrossed?: readonly string[] | undefined;
  /** When the first violation was detected. */
  readonly failedAtMs: number | undefined;
  /** The faults, operator jobs and process exits, in order. */
  readonly eventLog: readonly string[];
  /** The last log lines of every machine. */
  readonly logs: ReadonlyMap<string, readonly string[]>;
  readonly hashComparisons: number;
  readonly backupsChecked: number;
}
