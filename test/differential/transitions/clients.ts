/** Clients that never retry, and record what a call receives and how it ends. */
import { Agent, request as httpRequest } from "node:http";
import { type ClientHttp2Session, type ClientHttp2Stream, connect, constants } from "node:http2";
import { Agent as TlsAgent, request as httpsRequest } from "node:https";
import type { SecureContext } from "node:tls";
import type { MessageType } from "../../../src/wire/message-type.ts";
import { decode, encode, isList, type Message, methodOf, type Value } from "../message.ts";

export interface CallOptions {
  readonly deadlineMs?: number | undefined;
  readonly requiresLeader?: boolean | undefined;
}

/** A call in progress. Times are values of `performance.now()`. */
export class Exchange {
  readonly responses: { readonly message: Message; readonly at: number }[] = [];
  /** How the call ended; undefined while it is open. */
  end: string | undefined;
  endedAt: number | undefined;
  readonly ended: Promise<void>;
  /** Sends another request on a gRPC stream. */
  send: (request: Message) => void = () => {};
  /** Releases the stream or the connection. */
  abort: () => void = () => {};
  #resolve: () => void = () => {};

  constructor() {
    this.ended = new Promise((resolve) => (this.#resolve = resolve));
  }

  receive(message: Message): void {
    if (this.end === undefined) this.responses.push({ message, at: performance.now() });
  }

  /** Only the first end counts. */
  finish(end: string): void {
    if (this.end !== undefined) return;
    this.end = end;
    this.endedAt = performance.now();
    this.#resolve();
    this.abort();
  }
}

export interface Client {
  /** @param method - such as `KV/Put`. */
  start(method: string, request: Message, options?: CallOptions): Exchange;
  close(): void;
}

/** The ends that a client determines without a status from the server. */
export const ends = {
  ok: "OK",
  cancelled: "cancelled by the client",
  deadline: "the client's deadline",
  refused: "connection refused",
  lost: "connection lost",
} as const;

const codeNames =
  "OK Canceled Unknown InvalidArgument DeadlineExceeded NotFound AlreadyExists PermissionDenied ResourceExhausted FailedPrecondition Aborted OutOfRange Unimplemented Internal Unavailable DataLoss Unauthenticated".split(
    " ",
  );

const withoutPorts = (text: string): string => text.replaceAll(/(?<=127\.0\.0\.1):\d+/g, "");

const statusText = (code: unknown, message: unknown): string =>
  Number(code) === 0 ? ends.ok : `${codeNames[Number(code)]}: ${withoutPorts(String(message))}`;

const failureText = (error: unknown): string =>
  (error as NodeJS.ErrnoException | undefined)?.code === "ECONNREFUSED" ? ends.refused : ends.lost;

/** etcd's schema lacks gRPC's health service. An empty message type keeps the status as an unknown field. */
const empty = methodOf("Auth/AuthStatus").request;
const healthCheck = { path: "/grpc.health.v1.Health/Check", request: empty, response: empty };

const frameHeaderBytes = 5;
const clientStreams = new Set(["Watch/Watch", "Lease/LeaseKeepAlive"]);

/** Like gRPC's libraries, it shares one connection, sends calls after the server's SETTINGS, and enforces deadlines itself. */
export class GrpcClient implements Client {
  readonly #url: string;
  readonly #secureContext: SecureContext | undefined;
  readonly #sessions: ClientHttp2Session[] = [];
  #connected: Promise<ClientHttp2Session> | undefined;

  constructor(url: string, secureContext: SecureContext | undefined) {
    this.#url = url;
    this.#secureContext = secureContext;
  }

  start(method: string, request: Message, { deadlineMs, requiresLeader }: CallOptions = {}): Exchange {
    const {
      path,
      request: requestType,
      response: responseType,
    } = method === "Health/Check" ? healthCheck : methodOf(method);
    const exchange = new Exchange();
    const deadline = performance.now() + (deadlineMs ?? Infinity);
    const timer = deadlineMs === undefined ? undefined : setTimeout(() => exchange.finish(ends.deadline), deadlineMs);
    // The server's timer starts later, but its response can overtake a timer of this process.
    const finish = (end: string): void => exchange.finish(performance.now() > deadline - 5 ? ends.deadline : end);
    const cancellation = new AbortController();
    exchange.abort = () => {
      clearTimeout(timer);
      cancellation.abort(ends.cancelled);
    };
    const open = (session: ClientHttp2Session): void => {
      if (exchange.end !== undefined) return;
      const headers = {
        ":method": "POST",
        ":path": path,
        "content-type": "application/grpc",
        te: "trailers",
        ...(timer === undefined ? {} : { "grpc-timeout": `${Math.max(1, Math.ceil(deadline - performance.now()))}m` }),
        ...(requiresLeader === true ? { hasleader: "true" } : {}),
      };
      const stream = session.request(headers, { signal: cancellation.signal });
      readStream(session, stream, (bytes) => exchange.receive(decode(responseType, bytes)), finish);
      exchange.send = (message) => {
        const bytes = encode(requestType, message, BigInt);
        const header = Buffer.alloc(frameHeaderBytes);
        header.writeUInt32BE(bytes.length, 1);
        if (stream.writable) stream.write(Buffer.concat([header, bytes]));
      };
      exchange.send(request);
      if (!clientStreams.has(method)) stream.end();
    };
    this.#connect()
      .then(open)
      .catch((error: unknown) => finish(failureText(error)));
    return exchange;
  }

  /** @throws unless the call succeeds. */
  async call(method: string, request: Message = {}, deadlineMs = 10_000): Promise<Message> {
    const exchange = this.start(method, request, { deadlineMs });
    await exchange.ended;
    if (exchange.end !== ends.ok) throw new Error(`${method} at ${this.#url} failed: ${exchange.end}`);
    return exchange.responses[0].message;
  }

  close(): void {
    for (const session of this.#sessions) session.destroy();
  }

  #connect(): Promise<ClientHttp2Session> {
    const last = this.#sessions.at(-1);
    if (this.#connected !== undefined && last?.closed === false && !last.destroyed) return this.#connected;
    const secureContext = this.#secureContext;
    const session = connect(this.#url, secureContext === undefined ? {} : { secureContext });
    this.#sessions.push(session);
    return (this.#connected = new Promise((resolve, reject) => {
      session.once("remoteSettings", () => resolve(session));
      session.on("error", reject).once("close", reject);
    }));
  }
}

function readStream(
  session: ClientHttp2Session,
  stream: ClientHttp2Stream,
  onMessage: (bytes: Buffer) => void,
  onEnd: (end: string) => void,
): void {
  let status: string | undefined;
  const readStatus = ({ "grpc-status": code, "grpc-message": message = "" }: Record<string, unknown>): void => {
    if (code !== undefined) status = statusText(code, decodeURIComponent(String(message)));
  };
  let pending: Buffer = Buffer.alloc(0);
  stream.on("data", (chunk: Buffer) => {
    pending = Buffer.concat([pending, chunk]);
    while (pending.length >= frameHeaderBytes) {
      const end = frameHeaderBytes + pending.readUInt32BE(1);
      if (pending.length < end) break;
      onMessage(pending.subarray(frameHeaderBytes, end));
      pending = pending.subarray(end);
    }
  });
  stream.on("response", readStatus).on("trailers", readStatus);
  stream.on("error", () => {}); // "close" follows
  stream.on("end", () => status !== undefined && onEnd(status));
  stream.on("close", () => {
    // Node.js also sets a reset code when the connection ends, and destroys the session afterwards.
    setImmediate(() => {
      if (stream.rstCode === constants.NGHTTP2_REFUSED_STREAM) onEnd(ends.refused);
      else onEnd(status ?? (session.destroyed ? ends.lost : `RST_STREAM ${stream.rstCode}`));
    });
  });
}

const gatewayPaths: Readonly<Record<string, string>> = {
  "KV/Compact": "kv/compaction",
  "Watch/Watch": "watch",
  "Cluster/MemberList": "cluster/member/list",
};

/** `Lease/LeaseGrant` is at `lease/grant`. */
const gatewayPath = (method: string): string =>
  `/v3/${gatewayPaths[method] ?? method.replace(/^(Lease|Auth)\/\1/, "$1/").toLowerCase()}`;

/** HTTP/1.1. A method that starts with a slash is the path of a GET request. */
export class JsonClient implements Client {
  readonly #url: string;
  readonly #agent: Agent;

  constructor(url: string, secureContext: SecureContext | undefined) {
    this.#url = url;
    this.#agent =
      secureContext === undefined ? new Agent({ keepAlive: true }) : new TlsAgent({ keepAlive: true, secureContext });
  }

  /** Opens idle connections, so that later calls arrive without a handshake. */
  async connect(count: number): Promise<void> {
    await Promise.all(Array.from({ length: count }, () => this.start("/version", {}).ended));
  }

  close(): void {
    this.#agent.destroy();
  }

  start(method: string, request: Message, { deadlineMs, requiresLeader }: CallOptions = {}): Exchange {
    const types = method.startsWith("/") ? undefined : methodOf(method);
    const exchange = new Exchange();
    const options = {
      method: types === undefined ? "GET" : "POST",
      agent: this.#agent,
      headers: {
        accept: "application/json",
        ...(deadlineMs === undefined ? {} : { "grpc-timeout": `${deadlineMs}m` }),
        ...(requiresLeader === true ? { "grpc-metadata-hasleader": "true" } : {}),
      },
    };
    const send = this.#agent instanceof TlsAgent ? httpsRequest : httpRequest;
    let [hasResponse, isComplete] = [false, false];
    const outgoing = send(this.#url + (types === undefined ? method : gatewayPath(method)), options, (response) => {
      hasResponse = true;
      let status: string = ends.ok;
      let pending = "";
      const readLine = (line: string): void => {
        if (line.trim() === "") return;
        const json = types === undefined ? undefined : parseObject(line);
        if (types === undefined || json === undefined) return exchange.receive({ line: withoutPorts(line) });
        const error = (json["error"] ?? json) as Message;
        if (error["code"] !== undefined) status = statusText(error["code"], error["message"]);
        else exchange.receive(convert(types.response, (json["result"] ?? json) as Message, fromJson));
      };
      response.setEncoding("utf8").on("data", (chunk: string) => {
        const lines = (pending + chunk).split("\n");
        pending = lines.pop() ?? "";
        lines.forEach(readLine);
      });
      response.on("error", () => {}); // "close" follows
      response.on("close", () => {
        readLine(pending);
        isComplete = response.complete;
        const body = isComplete ? "" : ", truncated body";
        exchange.finish(`${status} (HTTP ${response.statusCode}, ${response.headers["content-type"]}${body})`);
      });
    });
    outgoing.on("error", (error) => hasResponse || exchange.finish(failureText(error)));
    outgoing.end(types && JSON.stringify(convert(types.request, request, toJson)));
    exchange.abort = () => isComplete || outgoing.destroy();
    return exchange;
  }
}

function parseObject(line: string): Message | undefined {
  try {
    return JSON.parse(line) as Message;
  } catch {
    return undefined;
  }
}

type Conversion = (kind: string, value: Value) => Value;

const toJson: Conversion = (kind, value) => (kind === "bytes" ? btoa(value as string) : value);

const fromJson: Conversion = (kind, value) => {
  if (kind === "bytes") return atob(value as string);
  return kind.endsWith("int64") && Number.isSafeInteger(Number(value)) ? Number(value) : value;
};

/** Converts the scalar fields of a message. Unknown fields are kept. */
function convert(type: MessageType, message: Message, scalar: Conversion): Message {
  const fields = Object.entries(message).map(([name, value]) => {
    const field = type.byName.get(name);
    if (field === undefined || value === undefined) return [name, value];
    const item = (one: Value): Value =>
      field.kind === "message" ? convert(field.type, one as Message, scalar) : scalar(field.kind, one);
    return [name, isList(value) ? value.map(item) : item(value)];
  });
  return Object.fromEntries(fields) as Message;
}
