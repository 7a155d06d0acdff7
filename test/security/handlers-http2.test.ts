/**
 * HTTP handlers over HTTP/2 are subject to the same limits as gRPC calls: many requests share a connection, and their
 * memory is bounded. Runs in-process on a manual clock.
 */
import { expect, test } from "vitest";
import { ErrorCode } from "../../src/http2/error-code.ts";
import { FrameType } from "../../src/http2/frame.ts";
import type { HeaderPair } from "../../src/http2/hpack-encoder.ts";
import { gatewayHandler } from "../../src/http-api/gateway/gateway-handler.ts";
import { http2Handlers } from "../../src/http-api/http2-handlers.ts";
import { HttpServer } from "../../src/http-api/server.ts";
import type { GrpcServerOptions } from "../../src/grpc/server.ts";
import { connectionPair } from "../support/memory-connection.ts";
import { frame, goAwayCode, RawPeer, resetCodes, uint32 } from "../support/raw-http2.ts";

const END_STREAM = 1;
const END_HEADERS = 4;

/** A connection to a server with HTTP handlers: the gateway under `/v3/`, and `/silent`, which never responds. */
class HttpPeer extends RawPeer {
  constructor(options: Partial<GrpcServerOptions> = {}) {
    super(options);
    const { clock, server } = this;
    server.unary("/etcdserverpb.KV/Range", (call) => call.respond(new Uint8Array(0)));
    const gateway = { grpc: server, clock };
    const handlers = new Map([["/silent", () => undefined]]);
    const http = new HttpServer({ clock, handlers, prefixes: [["/v3/", gatewayHandler(gateway)]] });
    const [near, far] = connectionPair(clock);
    Object.assign(this, { near, far });
    server.handleConnection(far, undefined, { httpStreams: http2Handlers(http), servesGrpc: true });
  }

  request(id: number, path: string, flags = END_HEADERS, more: readonly HeaderPair[] = []): Uint8Array {
    const fields: HeaderPair[] = [
      [":method", "POST"],
      [":scheme", "https"],
      [":path", path],
      [":authority", "member"],
      ...more,
    ];
    return frame(FrameType.headers, flags, id, this.headerBlock(fields));
  }
}

test("HTTP requests that are reset immediately leak nothing and keep their connection (CVE-2023-44487)", async () => {
  const peer = new HttpPeer();
  await peer.open();
  for (let id = 1; id < 14_000; id += 2) {
    const cancel = frame(FrameType.resetStream, 0, id, uint32(ErrorCode.cancel));
    const half = frame(FrameType.data, 0, id, Buffer.from('{"key":"'));
    expect(goAwayCode(await peer.send(peer.request(id, "/v3/kv/range"), half, cancel))).toBeUndefined();
  }
  expect(peer.server.budget.bytes).toBe(0);
});

test("HTTP requests count towards the limit on concurrent streams", async () => {
  const peer = new HttpPeer({ maxConcurrentStreams: 2 });
  const received = await peer.open(...[1, 3, 5].map((id) => peer.request(id, "/silent")));
  expect([1, 3, 5].map((id) => resetCodes(received, id))).toEqual([[], [], [ErrorCode.refusedStream]]);
});

test("a header list above the limit resets its stream before any handler runs", async () => {
  const peer = new HttpPeer();
  const more = Array.from({ length: 200 }, (): HeaderPair => ["n", "x".repeat(1900)]);
  const received = await peer.open(peer.request(1, "/silent", END_HEADERS, more));
  expect(resetCodes(received, 1)).toEqual([ErrorCode.frameSizeError]);
});

test("stalled requests with incomplete bodies are evicted, and new requests are served", async () => {
  const peer = new HttpPeer({ maxReceiveBytes: 2 << 20, maxHeldBytes: 8 << 20 });
  await peer.open();
  const chunk = frame(FrameType.data, 0, 0, Buffer.alloc(16_384, '"'.charCodeAt(0)));
  const opening = Buffer.from('{"key":"');
  /** Three megabytes of a JSON value that does not end. */
  const send = async (id: number): Promise<number[]> => {
    const resets = resetCodes(await peer.send(peer.request(id, "/v3/kv/range")), id);
    if (resets.length > 0) return resets;
    const part = Buffer.from(chunk);
    part.fill(0x61, 9);
    part.writeUInt32BE(id, 5);
    return resetCodes(await peer.send(frame(FrameType.data, 0, id, opening), ...Array<Uint8Array>(192).fill(part)), id);
  };
  for (const id of [1, 3, 5]) expect(await send(id)).toEqual([]);
  await peer.clock.advanceAsync(1200);
  const received = peer.takeReceived();
  expect([1, 3, 5].flatMap((id) => resetCodes(received, id))).toEqual([
    ErrorCode.internalError,
    ErrorCode.internalError,
  ]);
  expect(await send(7)).toEqual([]);
});

test("retained headers are charged: incomplete requests with large headers are evicted", async () => {
  const peer = new HttpPeer({ maxHeldBytes: 8 << 20 });
  await peer.open();
  // The field is indexed once and then referenced with one byte, so a request of about 60 bytes has 113 KiB of fields.
  const more = Array.from({ length: 60 }, (): HeaderPair => ["n", "x".repeat(1900)]);
  for (let id = 1; id < 400; id += 2) await peer.send(peer.request(id, "/silent", END_HEADERS, more));
  expect(peer.server.budget.bytes).toBeLessThanOrEqual(12 << 20);
  expect(peer.server.budget.evictions.memory).toBeGreaterThan(80);
});

test("a body above the request size limit is rejected before it is complete", async () => {
  const peer = new HttpPeer({ maxReceiveBytes: 1000 });
  const body = frame(FrameType.data, 0, 1, Buffer.from(`{"key":"${"a".repeat(3000)}`));
  const received = await peer.open(peer.request(1, "/v3/kv/range"), body);
  expect(received.find(({ type, id }) => type === FrameType.headers && id === 1)).toBeDefined();
  const data = received.filter(({ type, id }) => type === FrameType.data && id === 1);
  expect(Buffer.concat(data.map(({ payload }) => payload)).toString()).toContain("larger than max");
  expect(data.at(-1)?.flags).toBe(END_STREAM);
  // The rest of the body has one second to arrive, then the stream is reset.
  await peer.clock.advanceAsync(1001);
  expect(resetCodes(peer.takeReceived(), 1)).toEqual([ErrorCode.noError]);
});

test("without TLS, HTTP/2 requests for handlers are rejected as grpc-go rejects them", async () => {
  const peer = new RawPeer();
  const block = peer.headerBlock([
    [":method", "GET"],
    [":scheme", "http"],
    [":path", "/version"],
    [":authority", "member"],
  ]);
  const received = await peer.open(frame(FrameType.headers, END_HEADERS | END_STREAM, 1, block));
  // HTTP status 415, followed by a gRPC status.
  expect(Buffer.from(received.find(({ id }) => id === 1)?.payload ?? []).toString("latin1")).toContain("415");
});
