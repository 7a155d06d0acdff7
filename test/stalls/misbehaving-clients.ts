/** Raw-socket clients that open a stream on the keys in {@link largeKeys}, and then misbehave. */
import type { Socket } from "node:net";
import { encodeFields } from "../../src/client/message-stream.ts";
import { methods } from "../../src/client/methods.ts";
import { Flag, FrameType } from "../../src/http2/frame.ts";
import { HpackEncoder } from "../../src/http2/hpack-encoder.ts";
import { WatchCreateRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { LockRequest } from "../../src/wire/gen/v3lockpb/v3lock.ts";
import { frame, message, preface, requestFields, settings, uint32 } from "../support/raw-http2.ts";
import { everySecond, type Misbehaviour, misread } from "./misbehaviour.ts";
import { dial, type Target, untilEvent } from "./target.ts";

export const largeKeys = { key: Buffer.from("/k/"), rangeEnd: Buffer.from("/k0") };
/** The lease that these clients renew and lock with, and the lock that they wait for. The caller creates both. */
export const sharedLease = 7n;
export const heldLock = { path: "/v3lockpb.Lock/Lock", name: Buffer.from("held") };

const range = message(encodeFields(methods.range.request, largeKeys));
const renewal = message(encodeFields(methods.leaseKeepAlive.request, { ID: sharedLease }));
const watch = encodeFields(methods.watch.request, { createRequest: WatchCreateRequest.create(largeKeys) });

/** `flood` replaces `body` for a client that does not read, where one request has too small a response. */
const grpcCalls = {
  Range: { path: methods.range.path, body: range },
  RangeStream: { path: methods.rangeStream.path, body: range },
  Watch: { path: methods.watch.path, body: message(watch), staysOpen: true },
  Snapshot: { path: methods.snapshot.path, body: message(new Uint8Array(0)) },
  "keep-alive": {
    path: methods.leaseKeepAlive.path,
    body: renewal,
    flood: Buffer.alloc(renewal.length * 4000, renewal),
    staysOpen: true,
  },
  lock: { path: heldLock.path, body: message(encodeFields(LockRequest, { name: heldLock.name, lease: sharedLease })) },
} satisfies Record<string, GrpcCall>;

interface GrpcCall {
  readonly path: string;
  readonly body: Uint8Array;
  readonly flood?: Uint8Array;
  readonly staysOpen?: boolean;
}

export type ClientKind = keyof typeof grpcCalls | "gateway" | "WebSocket";
export const clientKinds = [...Object.keys(grpcCalls), "gateway", "WebSocket"] as readonly ClientKind[];

const jsonRange = { key: largeKeys.key.toString("base64"), range_end: largeKeys.rangeEnd.toString("base64") };
const jsonCalls = [
  ["/v3/watch", JSON.stringify({ create_request: jsonRange })],
  ["/v3/kv/range", JSON.stringify(jsonRange)],
  ["/v3/maintenance/snapshot", "{}"],
] as const;

/** A client that sends half a request announces this size. */
const largeRequestBytes = 1_000_000;
const frameBytesMax = 16_384;
const windowMax = 0x7fff_ffff;
const initialWindowSetting = 4;
const cancelCode = 8;

export interface ClientGroup {
  readonly kind: ClientKind;
  readonly misbehaviour: Misbehaviour;
  readonly connections: number;
  /** On each HTTP/2 connection. */
  readonly streams: number;
}

/** Resolves when all requests are written. The caller destroys the sockets. */
export function misbehave(target: Target, group: ClientGroup): Promise<Socket[]> {
  const { kind, misbehaviour, connections, streams } = group;
  const open = (index: number): Promise<Socket> =>
    kind === "gateway" || kind === "WebSocket"
      ? jsonClient(target, kind, jsonCalls[index % jsonCalls.length], misbehaviour)
      : grpcClient(target, grpcCalls[kind], misbehaviour, streams);
  return Promise.all(Array.from({ length: connections }, (_, index) => open(index)));
}

/**
 * An application that does not read is limited by flow control, while its library still reads the socket. The others
 * open their windows, so that the socket is the limit.
 */
async function grpcClient(
  target: Target,
  call: GrpcCall,
  misbehaviour: Misbehaviour,
  streams: number,
): Promise<Socket> {
  const socket = dial(target, "h2");
  const usesFlowControl = misbehaviour === "never reads" || misbehaviour === "reads one byte a second";
  const connectionWindow = frame(FrameType.windowUpdate, Flag.none, 0, uint32(windowMax - 65_535));
  socket.write(
    Buffer.concat([
      preface,
      usesFlowControl ? settings() : settings([initialWindowSetting, windowMax]),
      connectionWindow,
    ]),
  );
  // The server's SETTINGS open its windows.
  await untilEvent(socket, "readable");
  const ids = Array.from({ length: streams }, (_, index) => 2 * index + 1);
  const encoder = new HpackEncoder();
  const requests = ids.flatMap((id) => requestFrames(encoder, id, call, misbehaviour));
  socket.write(Buffer.concat([frame(FrameType.settings, Flag.ack, 0, []), ...requests]));
  const toAll = (type: number, value: number): void =>
    void socket.write(Buffer.concat(ids.map((id) => frame(type, Flag.none, id, uint32(value)))));
  if (misbehaviour === "cancels in bulk") toAll(FrameType.resetStream, cancelCode);
  if (misbehaviour === "reads one byte a second") everySecond(socket, () => toAll(FrameType.windowUpdate, 1));
  if (misbehaviour === "freezes" || misbehaviour === "half-closes") misread(socket, misbehaviour);
  else socket.resume();
  return socket;
}

function requestFrames(encoder: HpackEncoder, id: number, call: GrpcCall, misbehaviour: Misbehaviour): Uint8Array[] {
  const fields = requestFields(call.path);
  const block = new Uint8Array(encoder.sizeBound(fields));
  const frames = [frame(FrameType.headers, Flag.endHeaders, id, block.subarray(0, encoder.encode(fields, block, 0)))];
  const isHalf = misbehaviour === "sends half a request";
  const whole = misbehaviour === "cancels in bulk" ? call.body : (call.flood ?? call.body);
  const body = isHalf ? message(new Uint8Array(largeRequestBytes)).subarray(0, largeRequestBytes / 2) : whole;
  for (let start = 0; start < body.length; start += frameBytesMax) {
    frames.push(frame(FrameType.data, Flag.none, id, body.subarray(start, start + frameBytesMax)));
  }
  if (!isHalf && (call.staysOpen !== true || misbehaviour === "half-closes")) {
    frames.push(frame(FrameType.data, Flag.endStream, id, []));
  }
  return frames;
}

async function jsonClient(
  target: Target,
  kind: "gateway" | "WebSocket",
  [path, json]: readonly [string, string],
  misbehaviour: Misbehaviour,
): Promise<Socket> {
  const socket = dial(target, "http/1.1");
  const isHalf = misbehaviour === "sends half a request";
  const body = isHalf ? '{"key":"'.padEnd(largeRequestBytes, "A") : json;
  const request =
    kind === "gateway"
      ? Buffer.from(`POST ${path} HTTP/1.1\r\nHost: localhost\r\nContent-Length: ${body.length}\r\n\r\n${body}`)
      : webSocketRequest(path, body);
  // Pipelining is HTTP/1's only way to have several requests in flight on a connection.
  const count = kind === "gateway" && misbehaviour === "cancels in bulk" ? 20 : 1;
  socket.write(isHalf ? request.subarray(0, request.length / 2) : Buffer.alloc(count * request.length, request));
  await untilEvent(socket, misbehaviour === "cancels in bulk" ? "readable" : "connect");
  if (misbehaviour === "cancels in bulk") socket.destroy();
  else misread(socket, misbehaviour);
  return socket;
}

/** The handshake and one text frame, whose mask is zero. */
export function webSocketRequest(path: string, text: string): Buffer {
  const head =
    `GET ${path} HTTP/1.1\r\nHost: localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
  const length = text.length < 126 ? [0x80 | text.length] : [0xff, ...uint32(0), ...uint32(text.length)];
  return Buffer.concat([Buffer.from(head), Uint8Array.of(0x81, ...length, 0, 0, 0, 0), Buffer.from(text)]);
}
