/** A client that writes raw HTTP/2 frames over TCP, to send what no conforming client would. */
import { connect, type Socket } from "node:net";
import { FrameType } from "../../src/http2/frame.ts";
import { HpackEncoder } from "../../src/http2/hpack-encoder.ts";
import {
  frame,
  message,
  parseFrames,
  preface,
  requestFields,
  settings,
  uint32,
  type Frame,
} from "../support/raw-http2.ts";

const END_STREAM = 1;
const END_HEADERS = 4;

const maxWindow = 0x7fff_ffff;
const initialWindowSetting = 4;
const initialWindow = 65_535;

/** The connection preface, with the largest stream and connection flow-control windows. */
export const opening: Uint8Array = Buffer.concat([
  preface,
  settings([initialWindowSetting, maxWindow]),
  frame(FrameType.windowUpdate, 0, 0, uint32(maxWindow - initialWindow)),
]);

export interface Call {
  readonly id: number;
  readonly path: string;
  readonly body: Uint8Array;
}

/**
 * The HEADERS and DATA frames of unary calls. They must be the only calls on their connection, because of the HPACK
 * state.
 */
export function calls(...requests: readonly Call[]): Uint8Array {
  const encoder = new HpackEncoder();
  return Buffer.concat(
    requests.flatMap(({ id, path, body }) => {
      const fields = requestFields(path);
      const block = new Uint8Array(encoder.sizeBound(fields));
      const length = encoder.encode(fields, block, 0);
      return [
        frame(FrameType.headers, END_HEADERS, id, block.subarray(0, length)),
        frame(FrameType.data, END_STREAM, id, message(body)),
      ];
    }),
  );
}

/** Sends `request` and returns the bytes received until `isEnough` is true or the server closes the connection. */
export function exchangeBytes(
  port: number,
  request: Uint8Array,
  isEnough?: (received: Buffer) => boolean,
): Promise<Buffer> {
  return new Promise((resolve) => {
    let received = Buffer.alloc(0);
    const socket = connect(port, "127.0.0.1", () => socket.write(request));
    socket.on("data", (bytes: Buffer) => {
      received = Buffer.concat([received, bytes]);
      if (isEnough?.(received) === true) socket.destroy();
    });
    // A reset also counts as a close.
    socket.on("error", () => undefined);
    socket.on("close", () => resolve(received));
  });
}

/** Like {@link exchangeBytes}, but parses the received bytes into frames. */
export async function exchangeFrames(
  port: number,
  request: Uint8Array,
  isEnough?: (received: Frame[]) => boolean,
): Promise<Frame[]> {
  return parseFrames(await exchangeBytes(port, request, (received) => isEnough?.(parseFrames(received)) === true));
}

/** Whether the server has ended stream `id` with trailers. */
export function hasEnded(received: readonly Frame[], id: number): boolean {
  return received.some(
    (part) => part.id === id && part.type === FrameType.headers && (part.flags & END_STREAM) === END_STREAM,
  );
}

/** Sends `request` and never reads. The caller destroys the socket. */
export function sendWithoutReading(port: number, request: Uint8Array): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = connect(port, "127.0.0.1", () => {
      socket.pause();
      socket.write(request, () => resolve(socket));
    });
    socket.on("error", reject);
  });
}
