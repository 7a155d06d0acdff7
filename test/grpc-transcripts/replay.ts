/** Replays a transcript: starts its servers, makes its calls in order, and compares every response with the recording. */
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { MoveLeaderRequest, SnapshotResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { Upstream } from "../recorders/upstream.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { bareRequest } from "./bare-http2.ts";
import { comparable } from "./compare.ts";
import { translate } from "./differences.ts";
import { contractVariables, decodeResponse, encodeRequest, expandVariables } from "./messages.ts";
import { pause, withTimeout } from "./timeout.ts";
import { SceneServer } from "./server.ts";
import { StreamInbox } from "./stream-inbox.ts";
import type {
  CallResult,
  AwaitStep,
  DrainStep,
  EndStep,
  Json,
  OpenStep,
  QuietStep,
  ReceiveStep,
  Scene,
  SendStep,
  ServerStep,
  Step,
  Transcript,
  UnaryStep,
} from "./transcript.ts";

/** etcd's databases grow by pages of this size. */
const pageBytes = 4096;
const digestBytes = 32;
/** The transcripts store longer responses as a digest. */
const storedBytesMax = 4096;

/** A response that differs from the recording. */
export interface Mismatch {
  readonly step: string;
  readonly actual: unknown;
  readonly recorded: unknown;
}

/**
 * @returns the responses that differ.
 * @throws if the scene cannot continue, because a call times out or a server does not start.
 */
export async function replay({ scene, steps }: Transcript): Promise<Mismatch[]> {
  const { mismatches } = await play({ scene, steps: steps.map((step) => translate(scene.transcript, step)) });
  return mismatches;
}

export interface Played {
  readonly mismatches: Mismatch[];
  /** Step number → the response fields of this run, in the format of the transcripts. */
  readonly observed: ReadonlyMap<number, object>;
}

/** Like {@link replay}, but without the table of differences. @param upstream - replaces the server under test. */
export async function play({ scene, steps }: Transcript, upstream?: Upstream): Promise<Played> {
  const mismatches: Mismatch[] = [];
  const player = new Player(scene, mismatches, upstream);
  try {
    await player.start();
    for (const step of steps) {
      try {
        await player.play(step);
      } catch (error) {
        throw new Error(`${labelOf(step)}; before: ${JSON.stringify(mismatches)}`, { cause: error });
      }
    }
  } finally {
    await player.close();
  }
  return { mismatches, observed: player.observed };
}

function labelOf(step: Step): string {
  const about = step.about === undefined ? "" : ` (${step.about})`;
  return `step ${step.n}, ${step.kind}${about}`;
}

class Player {
  readonly observed = new Map<number, object>();
  readonly #folder = temporaryFolder();
  readonly #servers = new Map<string, SceneServer>();
  readonly #streams = new Map<string, StreamInbox>();
  readonly #variables: Map<string, string>;
  /** The variables from `save`, whose values differ in every run. */
  readonly #saved = new Map<string, string>();
  readonly #mismatches: Mismatch[];
  readonly #leader: string | undefined;

  constructor(scene: Scene, mismatches: Mismatch[], upstream: Upstream | undefined) {
    this.#mismatches = mismatches;
    this.#leader = scene.leader;
    const platform = createNodePlatform({ log: createStderrLogger("fatal") });
    for (const [name, text] of Object.entries(scene.files ?? {})) writeFileSync(join(this.#folder, name), text);
    for (const plan of scene.servers)
      this.#servers.set(plan.id, new SceneServer(plan, this.#folder, platform, upstream));
    this.#variables = new Map(Object.entries(scene.member_ids));
  }

  async start(): Promise<void> {
    const servers = [...this.#servers.values()].filter(({ plan }) => plan.autostart !== false);
    await Promise.all(servers.map((server) => server.start()));
    if (this.#leader !== undefined) await this.#makeLeader(this.#server(this.#leader));
  }

  async close(): Promise<void> {
    for (const server of this.#servers.values()) await server.close();
    removeFolder(this.#folder);
  }

  async play(step: Step): Promise<void> {
    switch (step.kind) {
      case "unary":
        return this.#unary(step);
      case "open":
        return this.#open(step);
      case "send":
        return this.#stream(step.stream).stream.send(this.#request(step));
      case "recv":
        return this.#receive(step);
      case "half-close":
        return this.#stream(step.stream).stream.halfClose();
      case "cancel":
        return this.#stream(step.stream).stream.cancel();
      case "quiet":
        return this.#quiet(step);
      case "end":
        return this.#end(step);
      case "drain":
        return this.#drain(step);
      case "wait":
        return pause(step.ms);
      case "await":
        return this.#await(step);
      case "server":
        return this.#change(this.#server(step.on), step);
      case "h2": {
        const { headers, trailers, rst_code, body_b64, timeout } = step;
        const recorded = withoutUndefined({ headers, trailers, rst_code, body_b64, timeout });
        const actual = await bareRequest(this.#server(step.on).endpoint, step);
        this.observed.set(step.n, actual);
        return this.#compare(step, actual, recorded);
      }
    }
  }

  async #change(server: SceneServer, step: ServerStep): Promise<void> {
    switch (step.do) {
      case "restart":
        return server.restart();
      case "stop":
        return server.stop();
      case "kill":
        return server.close();
      case "start":
        return server.start(step.cluster);
      case "lead":
        return this.#makeLeader(server);
    }
  }

  /** Transfers leadership to a member, and waits until all members report it as the leader. */
  async #makeLeader(server: SceneServer): Promise<void> {
    const running = [...this.#servers.values()].filter((one) => one.isRunning);
    const poll = async (): Promise<void> => {
      for (;;) {
        const all = await Promise.all(running.map((one) => one.status()));
        const target = all[running.indexOf(server)].header?.memberId ?? 0n;
        if (all.every(({ leader }) => leader === target)) return;
        const leader = running[all.findIndex(({ header, leader: id }) => header?.memberId === id)];
        const request = MoveLeaderRequest.encode({ targetID: target }).finish();
        await leader?.client.unary("/etcdserverpb.Maintenance/MoveLeader", request).catch(() => undefined);
        await pause(50);
      }
    };
    await withTimeout(poll(), () => `${server.plan.id} did not become the leader`);
  }

  async #unary(step: UnaryStep): Promise<void> {
    const { client } = this.#server(step.on);
    const { bytes, ...response } = await this.#call(step, () =>
      client.unary(step.method, this.#request(step), this.#options(step)),
    );
    for (const [name, path] of Object.entries(step.save ?? {})) {
      for (const variables of [this.#variables, this.#saved])
        variables.set(name, valueAt(response.res, path) as string);
    }
    this.observed.set(step.n, this.#stored(response, bytes));
    const norm = step.norm ?? [];
    this.#compare(step, comparable(step.method, response, norm), comparable(step.method, this.#recorded(step), norm));
  }

  /** Returns the response in the format of the transcripts. */
  async #call(step: UnaryStep, call: () => Promise<Uint8Array>): Promise<CallResult & { bytes?: Uint8Array }> {
    try {
      const bytes = await withTimeout(call(), () => "the call got no response");
      if (step.raw === true) return { res_b64: Buffer.from(bytes).toString("base64") };
      return { res: decodeResponse(step.method, bytes), bytes };
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error;
      return { status: { code: error.code, message: error.message } };
    }
  }

  #open(step: OpenStep): void {
    const stream = this.#server(step.on).client.stream(step.method, this.#options(step));
    this.#streams.set(step.stream, new StreamInbox(stream, step.method));
  }

  async #receive(step: ReceiveStep): Promise<void> {
    const messages = await this.#stream(step.stream).take(step.count);
    const responses = messages.map((bytes) => ({ res: decodeResponse(step.method, bytes) }));
    this.observed.set(step.n, { messages: responses.map((response, at) => this.#stored(response, messages[at])) });
    const actual = responses.map((response) => comparable(step.method, response, []));
    const expected = step.messages.map((recorded) => comparable(step.method, this.#recorded(recorded), []));
    if (step.unordered === true) for (const list of [actual, expected]) list.sort(byText);
    this.#compare(step, actual, expected);
  }

  async #quiet(step: QuietStep): Promise<void> {
    await pause(step.ms);
    const inbox = this.#stream(step.stream);
    this.observed.set(step.n, { ended: inbox.hasEnded });
    this.#compare(step, { unread: inbox.unread, ended: inbox.hasEnded }, { unread: 0, ended: step.ended });
  }

  async #end(step: EndStep): Promise<void> {
    const { status } = step;
    const inbox = this.#stream(step.stream);
    const actual = await inbox.ended();
    // The message of a cancellation comes from the client library, not from the server.
    const isClientCancel = status.message === "Cancelled on client";
    const ended = { code: actual.code, message: isClientCancel ? status.message : actual.message };
    this.observed.set(step.n, { status: ended, left_unread: inbox.unread });
    this.#compare(
      step,
      { ...ended, unread: inbox.unread },
      { code: status.code, message: status.message, unread: step.left_unread },
    );
  }

  async #drain(step: DrainStep): Promise<void> {
    const { messages, status } = await this.#stream(step.stream).takeAll();
    const parts = messages.map((bytes) => SnapshotResponse.decode(bytes));
    const digest = parts.at(-1)?.blob ?? new Uint8Array(0);
    const hash = createHash("sha256");
    for (const { blob } of parts.slice(0, -1)) hash.update(blob);
    const total = parts.reduce((sum, { blob }) => sum + blob.length, 0);
    const decreases = parts.every(({ remainingBytes }, place) => {
      const after = parts.slice(place + 1, -1).reduce((sum, { blob }) => sum + blob.length, 0);
      return remainingBytes === BigInt(after);
    });
    const actual = {
      total_is_pages_plus_32: total % pageBytes === digestBytes,
      trailing_sha256_ok: hash.digest().equals(digest),
      remaining_goes_down_to_zero: decreases,
    };
    this.observed.set(step.n, { ...actual, status });
    const { total_is_pages_plus_32, trailing_sha256_ok, remaining_goes_down_to_zero } = step;
    const { code } = step.status;
    this.#compare(
      step,
      { ...actual, code: status.code },
      { total_is_pages_plus_32, trailing_sha256_ok, remaining_goes_down_to_zero, code },
    );
  }

  async #await(step: AwaitStep): Promise<void> {
    const target = expandVariables(step.equals, this.#variables);
    const { client } = this.#server(step.on);
    const poll = async (): Promise<void> => {
      for (;;) {
        const bytes = await client.unary(step.method, this.#request(step));
        if (valueAt(decodeResponse(step.method, bytes), step.field) === target) return;
        await pause(50);
      }
    };
    await withTimeout(poll(), () => `${step.field} does not become ${step.equals}`);
  }

  #compare(step: Step, actual: unknown, recorded: unknown): void {
    if (!isDeepStrictEqual(actual, recorded)) this.#mismatches.push({ step: labelOf(step), actual, recorded });
  }

  /** A response as a transcript stores it: with the names of the saved variables, and with its exact bytes. */
  #stored(response: CallResult, bytes: Uint8Array | undefined): object {
    if (response.res === undefined || bytes === undefined) return response;
    const res = contractVariables(response.res, this.#saved);
    if (bytes.length <= storedBytesMax) return { res, res_b64: Buffer.from(bytes).toString("base64") };
    return { res, res_sha256: createHash("sha256").update(bytes).digest("hex"), res_len: bytes.length };
  }

  /** The recorded response, with this run's variables. */
  #recorded({ res, res_b64, status }: CallResult): CallResult {
    if (status !== undefined) return { status };
    // A `raw` step records only bytes.
    return res === undefined ? { res_b64: res_b64 ?? "" } : { res: expandVariables(res, this.#variables) };
  }

  #options({ meta }: Pick<UnaryStep, "meta">): { metadata?: Readonly<Record<string, string>> } {
    return meta === undefined ? {} : { metadata: expandVariables(meta, this.#variables) as Record<string, string> };
  }

  #request(step: Pick<UnaryStep | SendStep, "method" | "req" | "req_b64" | "req_raw" | "vars">): Uint8Array {
    const exact = step.req_raw ?? (step.vars === true ? undefined : step.req_b64);
    if (exact !== undefined) return new Uint8Array(Buffer.from(exact, "base64"));
    return encodeRequest(step.method, step.req ?? {}, this.#variables);
  }

  #server(id: string): SceneServer {
    const server = this.#servers.get(id);
    if (server === undefined) throw new Error(`no server ${id}`);
    return server;
  }

  #stream(id: string): StreamInbox {
    const stream = this.#streams.get(id);
    if (stream === undefined) throw new Error(`no stream ${id}`);
    return stream;
  }
}

function valueAt(json: Json | undefined, path: string): Json | undefined {
  let value = json;
  for (const name of path.split(".")) value = (value as Record<string, Json> | undefined)?.[name];
  return value;
}

function withoutUndefined<T extends object>(fields: T): T {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T;
}

function byText(a: unknown, b: unknown): number {
  return JSON.stringify(a) < JSON.stringify(b) ? -1 : 1;
}
