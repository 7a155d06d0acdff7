/** A raw-frame gRPC client whose flow-control windows open only when a test grants bytes. */
import type { Method } from "../../src/client/methods.ts";
import { Flag, FrameType } from "../../src/http2/frame.ts";
import { HpackDecoder } from "../../src/http2/hpack-decoder.ts";
import { HpackEncoder } from "../../src/http2/hpack-encoder.ts";
import { connectionPair, type MemoryConnection } from "./memory-connection.ts";
import { frame, message, parseFrames, preface, requestFields, settings, uint32 } from "./raw-http2.ts";
import type { ServiceMember } from "./service-member.ts";

export class StalledClient {
  /** The server's end. */
  readonly far: MemoryConnection;
  readonly #near: MemoryConnection;
  readonly #encoder = new HpackEncoder();
  readonly #decoder = new HpackDecoder({ maxListSize: 1 << 20 });
  readonly #statuses = new Map<number, number>();
  #nextId = 1;

  /** @param streamWindow - the connection's window is unlimited. */
  constructor({ platform, server }: ServiceMember, streamWindow = 65_535) {
    [this.#near, this.far] = connectionPair(platform.clock);
    server.handleConnection(this.far);
    this.#near.write(Buffer.concat([preface, settings([4, streamWindow])]));
    this.grant(0, 0x7000_0000);
  }

  /** Sends a request and half-closes. @param sentShare - below 1: sends only this part of it. @returns the stream's ID. */
  open<Request, Response>({ path, request }: Method<Request, Response>, fields: object, sentShare = 1): number {
    const id = this.#nextId;
    this.#nextId += 2;
    const headers = requestFields(path);
    const block = new Uint8Array(this.#encoder.sizeBound(headers));
    this.#near.write(
      frame(FrameType.headers, Flag.endHeaders, id, block.subarray(0, this.#encoder.encode(headers, block, 0))),
    );
    const whole = message(request.encode(request.fromPartial(fields as never)).finish());
    const body = whole.subarray(0, whole.length * sentShare);
    for (let start = 0; start < body.length; start += 16_384) {
      const flags = start + 16_384 >= whole.length && sentShare === 1 ? Flag.endStream : Flag.none;
      this.#near.write(frame(FrameType.data, flags, id, body.subarray(start, start + 16_384)));
    }
    return id;
  }

  grant(id: number, bytes: number): void {
    this.#near.write(frame(FrameType.windowUpdate, Flag.none, id, uint32(bytes)));
  }

  /** The gRPC status with which the stream has ended, if it has. */
  status(id: number): number | undefined {
    for (const { type, id: stream, payload } of parseFrames(this.far.takeWritten())) {
      if (type !== FrameType.headers) continue;
      const { fields, count } = this.#decoder.decode(payload, 0, payload.length);
      const status = fields.slice(0, count).find(({ name }) => name === "grpc-status");
      if (status !== undefined) this.#statuses.set(stream, Number(status.value));
    }
    return this.#statuses.get(id);
  }
}
