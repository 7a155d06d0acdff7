/** Recorded HTTP exchanges, with one scene per file and one step per line (fixtures: transcripts/gateway). */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";

const folder = join(import.meta.dirname, "../fixtures/transcripts/gateway");

export interface SceneServer {
  readonly id: string;
  readonly name: string;
  /** The recorded URLs. The member only advertises them, so that IDs and responses match the recording. */
  readonly client: string;
  readonly peer: string;
  readonly token: string;
  readonly flags: readonly string[];
}

/** A metric's definition, without its values. */
export interface MetricShape {
  readonly type: string;
  readonly labels: readonly string[];
  readonly help: string;
}

export interface Step {
  readonly n: number;
  readonly about?: string;
  readonly kind:
    | "http"
    | "http-open"
    | "http-recv"
    | "http-quiet"
    | "http-end"
    | "http-close"
    | "ws-open"
    | "ws-send"
    | "ws-recv"
    | "ws-close"
    | "wait";
  readonly method?: string;
  readonly path?: string;
  readonly port?: "peer" | "metrics" | "http";
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string;
  readonly body_b64?: string;
  readonly body_parts?: readonly (string | { readonly repeat: string; readonly count: number })[];
  readonly status?: number;
  readonly res_headers?: Readonly<Record<string, string>>;
  readonly res_body?: string;
  readonly res_body_starts?: string;
  /** The length of `res_body_starts`; 0 for the whole body. */
  readonly chars?: number;
  readonly res_keys?: readonly string[];
  readonly metrics?: Readonly<Record<string, MetricShape>>;
  readonly view?: "metrics" | "keys" | "head" | "snapshot";
  readonly soft_message?: boolean;
  readonly library_specific?: boolean;
  /** The parts that are not compared. */
  readonly norm?: readonly string[];
  readonly save?: Readonly<Record<string, string>>;
  readonly stream?: string;
  readonly no_wait?: boolean;
  readonly count?: number;
  readonly lines?: readonly string[];
  readonly left?: readonly string[];
  readonly ended?: boolean;
  readonly ms?: number;
  readonly text?: string;
  readonly texts?: readonly string[];
}

export interface Scene {
  readonly name: string;
  readonly server: SceneServer;
  readonly steps: readonly Step[];
}

export function readScene(name: string, from = folder): Scene {
  const text = gunzipSync(readFileSync(join(from, `${name}.jsonl.gz`))).toString();
  const [head, ...steps] = text
    .trimEnd()
    .split("\n")
    .map((line): unknown => JSON.parse(line));
  const { servers } = head as { servers: SceneServer[] };
  return { name, server: servers[0], steps: steps as Step[] };
}
