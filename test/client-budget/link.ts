/** The client's end of an HTTP/2 connection in virtual time. It obeys flow control, and acts only when it is polled. */
import { ErrorCode } from "../../src/http2/error-code.ts";
import { defaultWindowSize, Flag, FrameType, readUint32, SettingId } from "../../src/http2/frame.ts";
import { HpackDecoder } from "../../src/http2/hpack-decoder.ts";
import { HpackEncoder } from "../../src/http2/hpack-encoder.ts";
import { connectionPair, type MemoryConnection } from "../support/memory-connection.ts";
import { type Frame, frame, parseFrames, preface, requestFields, settings, uint32 } from "../support/raw-http2.ts";
import type { ServiceMember } from "../support/service-member.ts";

export const frameBytes = 16_384;

export class Stream {
  id = 0;
  sentBytes = 0;
  grantedBytes = 0;
  receivedBytes = 0;
  outcome: "ok" | "refused" | "failed" | undefined;
}

export class Link {
  /** The server's end. */
  readonly far: MemoryConnection;
  settingsCount = 0;
  readonly #near: MemoryConnection;
  readonly #roundTripMs: number;
  readonly #encoder = new HpackEncoder();
  readonly #decoder = new HpackDecoder({ maxListSize: 1 << 20 });
  readonly #streams = new Map<number, Stream>();
  readonly #inFlight: { dueMs: number; frames: Frame[] }[] = [];
  #streamWindow = defaultWindowSize;
  #connectionWindow = defaultWindowSize;

  constructor(
    { platform, server }: ServiceMember,
    roundTripMs = 0,
    receiveWindow: number = defaultWindowSize,
    host = "127.0.0.1",
  ) {
    this.#roundTripMs = roundTripMs;
    [this.#near, this.far] = connectionPair(platform.clock);
    server.handleConnection(Object.assign(this.far, { remote: { host, port: 1 } }));
    this.#near.write(Buffer.concat([preface, settings([SettingId.initialWindowSize, receiveWindow])]));
    this.grant(0, 0x7000_0000);
  }

  /** Sends the request headers, unless it has. */
  open(stream: Stream, path: string): void {
    if (stream.id > 0) return;
    stream.id = 2 * this.#streams.size + 1;
    this.#streams.set(stream.id, stream);
    const fields = requestFields(path);
    const block = new Uint8Array(this.#encoder.sizeBound(fields));
    const size = this.#encoder.encode(fields, block, 0);
    this.#near.write(frame(FrameType.headers, Flag.endHeaders, stream.id, block.subarray(0, size)));
  }

  /** Sends the next frame of `body`, no further than `end`. @returns its size, or 0. */
  send(stream: Stream, body: Uint8Array, end = body.length, halfCloses = true): number {
    const { id, sentBytes, grantedBytes } = stream;
    const window = Math.min(this.#streamWindow + grantedBytes - sentBytes, this.#connectionWindow);
    const size = Math.min(end - sentBytes, window, frameBytes);
    if (size <= 0) return 0;
    stream.sentBytes += size;
    this.#connectionWindow -= size;
    const flags = halfCloses && stream.sentBytes === body.length ? Flag.endStream : Flag.none;
    this.#near.write(frame(FrameType.data, flags, id, body.subarray(sentBytes, sentBytes + size)));
    return size;
  }

  grant(id: number, bytes: number): void {
    this.#near.write(frame(FrameType.windowUpdate, Flag.none, id, uint32(bytes)));
  }

  /** The whole round-trip time delays the server's frames. */
  poll(nowMs: number): void {
    if (this.far.stalled) this.far.flow();
    if (this.far.written.length > 0)
      this.#inFlight.push({ dueMs: nowMs + this.#roundTripMs, frames: parseFrames(this.far.takeWritten()) });
    while (this.#inFlight[0]?.dueMs <= nowMs) for (const one of this.#inFlight.shift()!.frames) this.#receive(one);
    if (this.far.destroyed) for (const stream of this.#streams.values()) stream.outcome ??= "failed";
  }

  #receive({ type, flags, id, payload }: Frame): void {
    const stream = this.#streams.get(id);
    if (stream === undefined) {
      if (type === FrameType.windowUpdate) this.#connectionWindow += readUint32(payload, 0);
      if (type === FrameType.ping) this.#near.write(frame(type, Flag.ack, 0, payload));
      if (type === FrameType.settings && flags !== Flag.ack) this.#applySettings(payload);
    } else if (type === FrameType.data) {
      stream.receivedBytes += payload.length;
    } else if (type === FrameType.windowUpdate) {
      stream.grantedBytes += readUint32(payload, 0);
    } else if (type === FrameType.resetStream) {
      stream.outcome ??= readUint32(payload, 0) === ErrorCode.refusedStream ? "refused" : "failed";
    } else {
      const { fields, count } = this.#decoder.decode(payload, 0, payload.length);
      const status = fields.slice(0, count).find(({ name }) => name === "grpc-status");
      if (status !== undefined) stream.outcome ??= status.value === "0" ? "ok" : "failed";
    }
  }

  #applySettings(payload: Uint8Array): void {
    this.settingsCount++;
    for (let at = 0; at < payload.length; at += 6)
      if (payload[at + 1] === SettingId.initialWindowSize) this.#streamWindow = readUint32(payload, at + 2);
    this.#near.write(frame(FrameType.settings, Flag.ack, 0));
  }
}
