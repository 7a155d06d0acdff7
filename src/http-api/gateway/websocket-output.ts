/**
 * Writes the frames of one WebSocket. As in etcd, each response is one text frame, because some clients parse each frame by
 * itself. A large frame is written in parts, so control frames wait for its end.
 */
import type { Duplex } from "node:stream";
import { assert } from "../../base/assert.ts";
import type { GatewayOutput } from "./responder.ts";
import { CloseCode, encodeClose, encodeFrame, encodeFrameHeader, Opcode } from "./websocket-frames.ts";

/** While this many bytes are buffered for the client, only its latest ping gets a pong (RFC 6455 section 5.5.3). */
const unsentBytesMax = 8 * 1024 * 1024;

export class WebSocketOutput implements GatewayOutput {
  readonly hasFrames = true;
  readonly #socket: Duplex;
  /** The unwritten payload of the current frame. */
  #frameBytesLeft = 0;
  #pong: Uint8Array | undefined;
  #closeCode: number | undefined;

  constructor(socket: Duplex) {
    this.#socket = socket;
    socket.on("drain", () => this.#sendControlFrames());
  }

  respond(_status: number, _headers: Readonly<Record<string, string>>, text: string): void {
    this.write(text);
    this.close();
  }

  open(): void {
    // The handshake was the response; a WebSocket has no further status or headers.
  }

  beginChunk(bytes: number): void {
    this.#frameBytesLeft = bytes;
    this.#send(encodeFrameHeader(Opcode.text, bytes));
  }

  write(text: string): boolean {
    const payload = Buffer.from(text);
    if (this.#frameBytesLeft === 0) {
      this.#send(encodeFrame(Opcode.text, payload));
    } else {
      this.#frameBytesLeft -= payload.length;
      assert(this.#frameBytesLeft >= 0, "a message has the measured length");
      this.#send(payload);
      this.#sendControlFrames();
    }
    return this.#socket.writable && !this.#socket.writableNeedDrain;
  }

  pong(payload: Uint8Array): void {
    this.#pong = encodeFrame(Opcode.pong, payload);
    this.#sendControlFrames();
  }

  close(code: number = CloseCode.normal): void {
    this.#closeCode ??= code;
    this.#sendControlFrames();
  }

  abort(): void {
    this.#socket.destroy();
  }

  get bufferedBytes(): number {
    return this.#socket.writableLength;
  }

  #sendControlFrames(): void {
    if (this.#frameBytesLeft > 0 || !this.#socket.writable) return;
    if (this.#pong !== undefined && this.bufferedBytes < unsentBytesMax) {
      this.#send(this.#pong);
      this.#pong = undefined;
    }
    if (this.#closeCode !== undefined) this.#socket.end(encodeClose(this.#closeCode));
  }

  #send(bytes: Uint8Array): void {
    if (this.#socket.writable) this.#socket.write(bytes);
  }
}
