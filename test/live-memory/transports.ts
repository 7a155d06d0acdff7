/** Clients that send one request on a connection of their own, read the start of its response, and then stall. */
import { connect as connectHttp2 } from "node:http2";
import type { Socket } from "node:net";
import { Duplex } from "node:stream";
import { messageToJsonText } from "../../src/http-api/gateway/json-encode.ts";
import { gatewayRoutes } from "../../src/http-api/gateway/routes.ts";
import { methodTypes } from "../../src/wire/gen/schema.ts";
import { messageType } from "../../src/wire/message-type.ts";
import { webSocketRequest } from "../stalls/misbehaving-clients.ts";
import { message } from "../support/raw-http2.ts";
import type { Request } from "./calls.ts";

export interface Transport {
  /** A Unix socket is used where its buffer ends the response: TCP's would take several MB. */
  readonly listener: "unix" | "unixs" | "grpc-proxy";
  readonly protocol: "h2" | "http/1.1";
  readonly isJson: boolean;
  send(socket: Socket, request: Request): void;
}

/** Enough for a response to pass its first chunk. */
export const bytesBeforeStalling = 160 * 1024;
const windowMax = 0x7fff_ffff;

function jsonPathOf(path: string): string | undefined {
  return [...gatewayRoutes].find(([, method]) => method === path)?.[0];
}

function jsonOf({ path, message }: Request): string {
  return messageToJsonText(messageType(methodTypes[path][0]), message);
}

function sentPart(bytes: Uint8Array, { isIncomplete }: Request): Uint8Array {
  return isIncomplete === true ? bytes.subarray(0, bytes.length / 2) : bytes;
}

function readStart(socket: Socket, read: (chunk: Buffer) => unknown = () => undefined): void {
  socket.on("data", (chunk: Buffer) => {
    read(chunk);
    if (socket.bytesRead >= bytesBeforeStalling) socket.pause();
  });
}

/** @param stalls - a stream whose window is used up still responds to PING; a socket that is not read does not. */
function http2(listener: Transport["listener"], stalls: "stream" | "socket", isJson = false): Transport {
  const send = (socket: Socket, request: Request): void => {
    const connection = new Duplex({
      read: () => undefined,
      write: (chunk: Buffer, _, done) => void socket.write(chunk, () => done()),
    });
    if (stalls === "socket") readStart(socket, (chunk) => connection.push(chunk));
    else socket.on("data", (chunk: Buffer) => connection.push(chunk));
    socket.on("close", () => session.destroy());
    const session = connectHttp2("http://localhost", {
      createConnection: () => connection,
      settings: { initialWindowSize: stalls === "socket" ? windowMax : bytesBeforeStalling },
    });
    session.on("error", () => undefined).on("connect", () => session.setLocalWindowSize(windowMax));
    const body = isJson ? Buffer.from(jsonOf(request)) : message(request.message);
    const headers = isJson
      ? { ":path": jsonPathOf(request.path), "content-type": "application/json", "content-length": body.length }
      : { ":path": request.path, "content-type": "application/grpc", te: "trailers" };
    const stream = session.request({ ":method": "POST", ...headers }).on("error", () => undefined);
    stream.write(sentPart(body, request));
    if (request.isIncomplete !== true && (isJson || !request.path.endsWith("/Watch"))) stream.end();
  };
  return { listener, protocol: "h2", isJson, send };
}

function http1(listener: Transport["listener"], encode: (path: string, json: string) => Uint8Array): Transport {
  const send = (socket: Socket, request: Request): void => {
    socket.write(sentPart(encode(jsonPathOf(request.path)!, jsonOf(request)), request));
    readStart(socket);
  };
  return { listener, protocol: "http/1.1", isJson: true, send };
}

function post(path: string, json: string): Uint8Array {
  return Buffer.from(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${json.length}\r\n\r\n${json}`);
}

export const transports = {
  gRPC: http2("unix", "stream"),
  "gRPC with a full socket": http2("unix", "socket"),
  "gRPC with a full TLS socket": http2("unixs", "socket"),
  JSON: http1("unix", post),
  "JSON with TLS": http1("unixs", post),
  "JSON over HTTP/2": http2("unixs", "stream", true),
  WebSocket: http1("unix", webSocketRequest),
  "grpc-proxy": http2("grpc-proxy", "stream"),
} satisfies Record<string, Transport>;
