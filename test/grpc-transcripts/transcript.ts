/**
 * gRPC transcripts: the requests to etcd 3.5.30 and its responses, in protobuf JSON. A file holds one scene as JSON
 * lines; the first line lists the servers to start.
 */
import { readFileSync } from "node:fs";
import { gunzipSync } from "node:zlib";

/** Protobuf JSON with the names of the .proto files; `{"$repeat": {b64, times}}` and `{"$sha256", len}` stand for long bytes. */
export type Json = null | boolean | number | string | readonly Json[] | { readonly [name: string]: Json };

export interface ServerPlan {
  readonly id: string;
  readonly name: string;
  /** URLs as recorded; member ids derive from the peer URL and the token. */
  readonly client: string;
  readonly peer: string;
  readonly token: string;
  readonly flags?: readonly string[];
  /** `--initial-cluster`, for a multi-member cluster. The recorded peer ports are used, because the IDs derive from them. */
  readonly cluster?: string;
  /** Joins a cluster when a step starts it. */
  readonly state?: "existing";
  readonly autostart?: boolean;
}

export interface Scene {
  readonly transcript: string;
  readonly servers: readonly ServerPlan[];
  /** The initial leader of a multi-member cluster. */
  readonly leader?: string;
  /** Name → text, to be written where `${WORK}` in flags points. */
  readonly files?: Readonly<Record<string, string>>;
  readonly member_ids: Readonly<Record<string, string>>;
}

export interface Status {
  readonly code: number;
  readonly message?: string;
}

/** A response message or an error status. */
export interface CallResult {
  res?: Json;
  /** Only for `raw` steps, which have no message type. */
  res_b64?: string;
  status?: Status;
}

interface Numbered {
  readonly n: number;
  readonly about?: string;
}

interface RequestParts {
  readonly method: string;
  readonly req?: Json;
  /** The exact bytes, unless they depend on values of this run (`vars`) or are long. */
  readonly req_b64?: string;
  readonly req_raw?: string;
  readonly vars?: boolean;
}

export interface UnaryStep extends Numbered, RequestParts, CallResult {
  readonly kind: "unary";
  readonly on: string;
  readonly meta?: Readonly<Record<string, string>>;
  readonly raw?: boolean;
  /** Variable name → path in the response. */
  readonly save?: Readonly<Record<string, string>>;
  /** Paths in the response that are not compared. */
  readonly norm?: readonly string[];
}

export interface OpenStep extends Numbered {
  readonly kind: "open";
  readonly on: string;
  readonly stream: string;
  readonly method: string;
  readonly meta?: Readonly<Record<string, string>>;
}

export interface SendStep extends Numbered, RequestParts {
  readonly kind: "send";
  readonly stream: string;
}

export interface ReceiveStep extends Numbered {
  readonly kind: "recv";
  readonly stream: string;
  readonly method: string;
  readonly count: number;
  readonly messages: readonly CallResult[];
  readonly unordered?: boolean;
}

export interface StreamStep extends Numbered {
  readonly kind: "half-close" | "cancel";
  readonly stream: string;
}

export interface QuietStep extends Numbered {
  readonly kind: "quiet";
  readonly stream: string;
  readonly ms: number;
  /** Whether the stream had ended. */
  readonly ended: boolean;
}

export interface EndStep extends Numbered {
  readonly kind: "end";
  readonly stream: string;
  readonly status: Status;
  readonly left_unread: number;
}

export interface DrainStep extends Numbered {
  readonly kind: "drain";
  readonly stream: string;
  readonly method: string;
  readonly total_is_pages_plus_32: boolean;
  readonly trailing_sha256_ok: boolean;
  readonly remaining_goes_down_to_zero: boolean;
  readonly status: Status;
}

export interface WaitStep extends Numbered {
  readonly kind: "wait";
  readonly ms: number;
}

export interface AwaitStep extends Numbered, RequestParts {
  readonly kind: "await";
  readonly on: string;
  readonly field: string;
  readonly equals: string;
}

export interface ServerStep extends Numbered {
  readonly kind: "server";
  readonly on: string;
  readonly do: "stop" | "kill" | "start" | "restart" | "lead";
  /** With `start`: `--initial-cluster`. */
  readonly cluster?: string;
}

export interface Http2Step extends Numbered, Http2Result {
  readonly kind: "h2";
  readonly on: string;
  readonly h2_headers: Readonly<Record<string, string>>;
  /** Absent: headers only, and the request stays open unless it is a GET. */
  readonly h2_body_b64?: string;
}

/** The response to a raw HTTP/2 request. */
export interface Http2Result {
  readonly headers?: Readonly<Record<string, string | number>>;
  readonly trailers?: Readonly<Record<string, string>>;
  readonly rst_code?: number;
  readonly body_b64?: string;
  /** No response arrived. */
  readonly timeout?: boolean;
}

export type Step =
  | UnaryStep
  | OpenStep
  | SendStep
  | ReceiveStep
  | StreamStep
  | QuietStep
  | EndStep
  | DrainStep
  | WaitStep
  | AwaitStep
  | ServerStep
  | Http2Step;

export interface Transcript {
  readonly scene: Scene;
  readonly steps: readonly Step[];
}

/** Reads a compressed transcript. */
export function readTranscript(path: string): Transcript {
  const lines = gunzipSync(readFileSync(path))
    .toString("utf8")
    .split("\n")
    .filter((line) => line !== "");
  const [scene, ...steps] = lines.map((line) => JSON.parse(line) as unknown);
  return { scene: scene as Scene, steps: steps as Step[] };
}
