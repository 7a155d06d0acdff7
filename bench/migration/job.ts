/** The input and the output of one run. */
export type Program = "quorate" | "etcd";

export interface Job {
  /** The program that the cluster migrates to. With `etcd`, each switch is a restart. */
  readonly target: Program;
  readonly servers: Readonly<Record<Program, string>>;
  readonly tools: { readonly etcdctl: string; readonly quorate: string };
  readonly megabytes: number;
  /** API requests per second, besides those of the controllers. */
  readonly rate: number;
  readonly work: string;
  /** Receives all logs, and `result.json`. */
  readonly logs: string;
}

export interface StepResult {
  readonly name: string;
  readonly seconds: number;
  readonly requests: number;
  readonly failed: number;
  /** The API servers' responses with a 5xx status, to any client. */
  readonly serverErrors: number;
  /** The longest time without an acknowledged write. */
  readonly outageMs: number;
  readonly slowestMs: number;
  /** The increase of the Raft term, which includes leadership transfers. */
  readonly elections: number;
  readonly lostLeases: number;
  /** The watches that an API server ended with 410 Gone, because it had rebuilt its watch cache. */
  readonly relists: number;
}

export interface Result {
  readonly steps: readonly StepResult[];
  readonly totals: Readonly<Record<string, number>>;
  /** The failed safety checks. */
  readonly violations: readonly string[];
}
