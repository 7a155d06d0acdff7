/** Turns the messages and the status of one gateway call into an HTTP response, in grpc-gateway's format. */
import { assert } from "../../base/assert.ts";
import type { ChunkReader } from "../../grpc/calls.ts";
import type { Slicer } from "../../platform/slicer.ts";
import { Code } from "../../wire/errors.ts";
import type { MessageType } from "../../wire/message-type.ts";
import type { ExchangeHolder } from "./exchange-holder.ts";
import { messageToJsonText } from "./json-encode.ts";
import { type Envelope, jsonSliceBytes, ResponseWriter } from "./response-writer.ts";
import { errorHeaders, httpStatus, statusText, type Status } from "./status.ts";

/** Size of the chunks requested from a chunked response. */
const chunkBytes = 64 * 1024;

const unaryEnvelope: Envelope = ["", ""];

const successHeaders = { "Content-Type": "application/json", "Grpc-Metadata-Content-Type": "application/grpc" };

/**
 * The destination of the response: either `respond`, or `open`, any number of `write`s and `close`. Calls are ignored
 * after the client disconnects.
 */
export interface GatewayOutput {
  respond(status: number, headers: Readonly<Record<string, string>>, text: string): void;
  open(status: number, headers: Readonly<Record<string, string>>): void;
  /** @returns false under backpressure; `GatewayExchange.drained` is called when it ends. */
  write(text: string): boolean;
  /** Makes the next writes, of this many bytes in total, one chunk. Only for an output that otherwise sends a chunk per write. */
  readonly beginChunk?: ((bytes: number) => void) | undefined;
  /** Chunks are frames, which delimit messages: a message has no final newline, and a unary response is one chunk too. */
  readonly hasFrames?: boolean;
  close(): void;
  /** Ends the response so that the client sees that it is incomplete. */
  abort(): void;
  readonly bufferedBytes: number;
}

export interface ResponderOwner {
  readonly holder: ExchangeHolder;
  /** The client accepts more. */
  ready(): void;
  /** The response cannot be completed. */
  abort(): void;
}

/** The rest of a large unary response. */
interface ResponseSource {
  readonly next: ChunkReader;
  readonly done: () => void;
  readonly size: number;
  /** The unread bytes of the current pass. */
  left: number;
  /** The message follows once more. */
  isMeasuring: boolean;
  isWaiting?: boolean;
}

export class Responder {
  readonly #type: MessageType | undefined;
  readonly #output: GatewayOutput;
  readonly #owner: ResponderOwner;
  readonly #writer: ResponseWriter;
  #isOpen = false;
  #source: ResponseSource | undefined;

  /** @param type - undefined for a rejected request, whose response is a status. */
  constructor(type: MessageType | undefined, output: GatewayOutput, slicer: Slicer, owner: ResponderOwner) {
    this.#type = type;
    this.#output = output;
    this.#owner = owner;
    this.#writer = new ResponseWriter(slicer, {
      write: (text) => this.#write(text),
      measured: (bytes) => output.beginChunk?.(bytes),
      ready: () => this.#produce(),
    });
  }

  /** The protobuf bytes that are not yet converted. */
  get heldBytes(): number {
    return this.#writer.heldBytes;
  }

  get bufferedBytes(): number {
    return this.#output.bufferedBytes + this.#writer.queuedBytes;
  }

  get isInMessage(): boolean {
    return this.#writer.isInMessage;
  }

  /** The output has drained. */
  drained(): void {
    this.#writer.drained();
  }

  /** Discards what is not yet written. */
  close(): void {
    this.#writer.close();
    this.#releaseSource();
  }

  /** Responds with an error, before any message. */
  fail(status: Status): void {
    this.#output.respond(httpStatus(status.code), errorHeaders(status), statusText(status));
  }

  respond(message: Uint8Array): void {
    assert(this.#type !== undefined, "a response has a type");
    if (message.length <= jsonSliceBytes) {
      this.#output.respond(200, successHeaders, messageToJsonText(this.#type, message));
      return this.#owner.holder.update();
    }
    if (this.#output.hasFrames === true) {
      this.#beginMessage(message.length, unaryEnvelope, true);
      this.push(message);
    }
    this.#beginMessage(message.length, unaryEnvelope);
    this.push(message);
    this.#writer.afterWrites(() => this.#output.close());
  }

  respondInChunks(size: number, next: ChunkReader, done: () => void): void {
    const isMeasuring = this.#output.hasFrames === true;
    this.#source = { next, done, size, left: size, isMeasuring };
    this.#beginMessage(size, unaryEnvelope, isMeasuring);
    this.#writer.drained();
  }

  /** Its bytes follow with {@link push}. */
  beginStreamMessage(size: number, isMeasuring: boolean): void {
    this.#beginMessage(size, ['{"result":', `}${this.#delimiter}`], isMeasuring);
  }

  /** @returns false under backpressure. */
  push(chunk: Uint8Array): boolean {
    const acceptsMore = this.#writer.push(chunk);
    this.#owner.holder.update();
    return acceptsMore;
  }

  endStream(status: Status): void {
    this.#writer.afterWrites(() => (this.#writer.isInMessage ? this.#owner.abort() : this.#closeStream(status)));
  }

  get #delimiter(): string {
    return this.#output.hasFrames === true ? "" : "\n";
  }

  #write(text: string): boolean {
    const acceptsMore = this.#output.write(text);
    this.#owner.holder.transferred(text.length);
    return acceptsMore;
  }

  #beginMessage(size: number, envelope: Envelope, isMeasuring = false): void {
    assert(this.#type !== undefined, "a response has a type");
    if (!this.#isOpen) this.#output.open(200, successHeaders);
    this.#isOpen = true;
    this.#writer.begin(this.#type, size, envelope, isMeasuring);
  }

  #closeStream(status: Status): void {
    if (status.code === Code.OK) {
      // grpc-gateway sets these headers with the first message, so an empty stream has none.
      if (!this.#isOpen) this.#output.open(200, {});
    } else {
      if (!this.#isOpen) this.#output.open(httpStatus(status.code), { "Content-Type": "application/json" });
      this.#output.write(`{"error":${statusText(status)}}${this.#delimiter}`);
    }
    this.#output.close();
  }

  /** The writer is idle. */
  #produce(): void {
    const source = this.#source;
    if (source === undefined) return this.#owner.ready();
    if (source.isWaiting === true) return;
    if (source.left === 0 && source.isMeasuring) {
      source.isMeasuring = false;
      source.left = source.size;
      this.#beginMessage(source.size, unaryEnvelope);
    }
    if (source.left === 0) {
      this.#releaseSource();
      return this.#output.close();
    }
    const chunk = source.next(Math.min(chunkBytes, source.left), () => {
      source.isWaiting = false;
      this.#produce();
    });
    if (chunk === "later") return void (source.isWaiting = true);
    if (chunk === undefined) return this.#owner.abort();
    source.left -= chunk.length;
    if (this.push(chunk)) this.#writer.drained();
  }

  #releaseSource(): void {
    this.#source?.done();
    this.#source = undefined;
  }
}
