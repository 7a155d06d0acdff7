/**
 * etcdctl transcripts: commands in order, each with its output and exit code. A file holds one scene as JSON lines; the
 * first line lists the servers to start.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

export interface ServerPlan {
  readonly id: string;
  readonly name: string;
  /** URLs as recorded; member ids derive from the peer URL and the token. */
  readonly client: string;
  readonly peer: string;
  readonly token: string;
  /** `--initial-cluster`, for a member of a larger cluster. */
  readonly cluster?: string;
  readonly flags: readonly string[];
}

export interface Scene {
  readonly transcript: string;
  readonly servers: readonly ServerPlan[];
  readonly env: Readonly<Record<string, string>>;
  readonly member_ids: Readonly<Record<string, string>>;
}

/** A command's result. Output that is not UTF-8 is in the `_b64` fields. */
export interface Observed {
  exit?: number | string;
  stdout?: string;
  stdout_b64?: string;
  stderr?: string;
  stderr_b64?: string;
}

export interface Step extends Observed {
  readonly n: number;
  readonly kind: "cli" | "bg-start" | "bg-stdin" | "bg-until" | "bg-end" | "wait" | "file" | "server";
  readonly argv?: readonly string[];
  readonly tool?: string;
  readonly stdin?: string;
  readonly stdin_b64?: string;
  readonly env?: Readonly<Record<string, string | null>>;
  readonly capture?: Readonly<Record<string, string>>;
  readonly compare?: "exit";
  readonly sort_lines?: boolean;
  readonly table_numbers?: boolean;
  readonly may_hang?: boolean;
  readonly timeout_ms?: number;
  readonly bg?: string;
  readonly ready_ms?: number;
  readonly until?: string;
  readonly text?: string;
  readonly signal?: NodeJS.Signals;
  readonly ms?: number;
  readonly path?: string;
  readonly exists?: boolean;
  /** `server` steps only: the server's ID and the action. */
  readonly on?: string;
  readonly do?: "lead" | "stop";
}

export interface Transcript {
  readonly scene: Scene;
  readonly steps: readonly Step[];
}

/** Reads a compressed transcript. */
export function readTranscript(path: string): Transcript {
  const text = gunzipSync(readFileSync(path)).toString("utf8");
  const lines = text.split("\n").filter((line) => line !== "");
  const [scene, ...steps] = lines.map((line) => JSON.parse(line) as unknown);
  return { scene: scene as Scene, steps: steps as Step[] };
}

/** The values that the steps up to `last` captured when the recording was made. */
export function recordedVariables({ scene, steps }: Transcript, last: Step): Map<string, string> {
  const variables = new Map(Object.entries(scene.member_ids));
  for (const step of steps) {
    if (step.n > last.n) break;
    for (const [name, pattern] of Object.entries(step.capture ?? {})) {
      // A background command's output is recorded in its `bg-end` step.
      const printing = step.bg === undefined ? step : steps.find(({ kind, bg }) => kind === "bg-end" && bg === step.bg);
      const value = new RegExp(pattern).exec(printing?.stdout ?? "")?.[1];
      if (value === undefined) continue;
      variables.set(name, value);
      if (/^[0-9a-f]{10,16}$/.test(value)) variables.set(`${name}(decimal)`, String(BigInt(`0x${value}`)));
    }
  }
  return variables;
}
