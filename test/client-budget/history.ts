/** What happened in a run, from which `expected-failures.ts` tells the cause of a violation. Times are since its start. */
import type { Call } from "./client.ts";
import type { Group, Plan } from "./plan.ts";

export interface CallRecord extends Call {
  /** Undefined for the bystander. */
  readonly group: Group | undefined;
  /** The longest that it may take. */
  readonly withinMs: number;
  readonly startMs: number;
  /** When the member first extended its window, or received all of it. This and the later times are Infinity until then. */
  admittedMs: number;
  /** When the last byte of its request left the client, or the client's proxy. */
  sentMs: number;
  endMs: number;
  /** The longest time without a response while the budget had room. */
  withRoomMs: number;
}

/** An eviction or a refusal. */
export interface Eviction {
  readonly atMs: number;
  /** Undefined for a connection, and for the calls of clients that never resume. */
  readonly call: CallRecord | undefined;
  readonly stalledMs: number;
  readonly usedBytes: number;
}

export interface Violation {
  readonly text: string;
  /** Undefined if it concerns the whole budget. */
  readonly call: CallRecord | undefined;
}

export interface History {
  readonly plan: Plan;
  readonly hasOneHost: boolean;
  /** Without the calls of clients that never resume. A refused call's retry is another call. */
  readonly calls: readonly CallRecord[];
  readonly evictions: readonly Eviction[];
  /** The times of the ticks at which the budget had no room. */
  readonly withoutRoomMs: readonly number[];
  readonly violations: readonly Violation[];
}
