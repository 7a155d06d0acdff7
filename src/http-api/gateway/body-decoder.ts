/** Decodes the body of a gateway request, a sequence of JSON values, into protobuf messages, in slices. */
import { assert } from "../../base/assert.ts";
import type { Steps, WorkMeter } from "../../base/steps.ts";
import { Code, EtcdError } from "../../wire/errors.ts";
import type { MessageType } from "../../wire/message-type.ts";
import { normalizeRequest, widthOf } from "../../wire/wide-request.ts";
import { jsonToMessage } from "./json-decode.ts";
import { JsonValueError } from "./json-reader.ts";
import { JsonSplitter, JsonSyntaxError } from "./json-splitter.ts";
import type { Status } from "./status.ts";

/** JSON is larger than the protobuf message: by a third for base64, and by more for escapes and field names. */
export const jsonPerMessageByte = 2;
/** Bytes of the body scanned without a pause, and per work unit. */
const scanBytes = 4096;
const scanBytesPerUnit = 128;

export interface BodySink {
  /** Whether the rest of the body is ignored. */
  isDone(): boolean;
  decoded(message: Uint8Array): void;
  /** The body is invalid after the messages decoded so far. */
  rejected(status: Status): void;
}

export class BodyDecoder {
  readonly #type: MessageType | undefined;
  readonly #messageBytesMax: number;
  readonly #meter: WorkMeter;
  readonly #sink: BodySink;
  readonly #splitter: JsonSplitter;
  /** Complete JSON values that wait for decoding. */
  readonly #values: Uint8Array[] = [];
  /** The error that follows those values in the body. */
  #error: Status | undefined;

  /** @param type - undefined for a rejected request, whose decoder is stopped before it reads. */
  constructor(type: MessageType | undefined, messageBytesMax: number, meter: WorkMeter, sink: BodySink) {
    this.#type = type;
    this.#messageBytesMax = messageBytesMax;
    this.#meter = meter;
    this.#sink = sink;
    this.#splitter = new JsonSplitter({
      valueBytesMax: messageBytesMax * jsonPerMessageByte,
      onValue: (value) => this.#values.push(value),
      onTooLarge: (size) => (this.#error = this.#tooLarge(size)),
    });
  }

  get heldBytes(): number {
    return this.#splitter.heldBytes;
  }

  /** @param bytes - retained until the JSON value in it is complete. */
  *push(bytes: Uint8Array): Steps<void> {
    for (let start = 0; start < bytes.length && !this.#sink.isDone(); start += scanBytes) {
      const part = bytes.subarray(start, start + scanBytes);
      yield* this.#scan(() => this.#splitter.push(part));
      if (this.#meter.spend(part.length / scanBytesPerUnit)) yield;
    }
  }

  end(): Steps<void> {
    return this.#scan(() => this.#splitter.end());
  }

  /** Discards the rest of the body. */
  stop(): void {
    this.#splitter.stop();
    this.#values.length = 0;
    this.#error = undefined;
  }

  /** Handles the values that `split` completes, then its error. */
  *#scan(split: () => void): Steps<void> {
    try {
      split();
    } catch (error) {
      this.#error = statusOf(error);
    }
    try {
      for (let value = this.#values.shift(); value !== undefined; value = this.#values.shift()) {
        yield* this.#decode(value);
        if (this.#meter.spend(2)) yield;
      }
    } catch (error) {
      this.#error = statusOf(error);
    }
    if (this.#error !== undefined) this.#sink.rejected(this.#error);
  }

  *#decode(value: Uint8Array): Steps<void> {
    const type = this.#type;
    assert(type !== undefined, "bodies are read for known methods only");
    let message = yield* jsonToMessage(type, value, this.#meter);
    if (message.length > this.#messageBytesMax) return this.#sink.rejected(this.#tooLarge(message.length));
    if (widthOf(type, message) === Infinity) message = yield* normalizeRequest(type, message, this.#meter);
    this.#sink.decoded(message);
  }

  #tooLarge(size: number): Status {
    const message = `grpc: received message larger than max (${size} vs. ${this.#messageBytesMax})`;
    return { code: Code.ResourceExhausted, message };
  }
}

function statusOf(error: unknown): Status {
  if (error instanceof EtcdError) return { code: error.code, message: error.message };
  if (!(error instanceof JsonSyntaxError || error instanceof JsonValueError)) throw error;
  return { code: Code.InvalidArgument, message: error.message };
}
