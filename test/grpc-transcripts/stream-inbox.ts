/** Buffers the messages of one stream until a step of the transcript reads them. */
import type { ClientStream } from "../../src/grpc/client.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import type { Status } from "./transcript.ts";
import { withTimeout } from "./timeout.ts";

export class StreamInbox {
  readonly stream: ClientStream;
  readonly path: string;
  readonly #messages: Uint8Array[] = [];
  readonly #finished: Promise<Status>;
  #status: Status | undefined;
  #arrived: (() => void) | undefined;

  constructor(stream: ClientStream, path: string) {
    this.stream = stream;
    this.path = path;
    this.#finished = this.#read();
  }

  get hasEnded(): boolean {
    return this.#status !== undefined;
  }

  get unread(): number {
    return this.#messages.length;
  }

  /** Waits for `count` messages and removes them. @throws if the stream ends first. */
  async take(count: number): Promise<Uint8Array[]> {
    while (this.#messages.length < count) {
      if (this.#status !== undefined) {
        const { code, message } = this.#status;
        throw new Error(
          `the stream ended with ${code} ${message}; ${this.#messages.length} of ${count} messages arrived`,
        );
      }
      const next = new Promise<void>((resolve) => (this.#arrived = resolve));
      await withTimeout(next, () => `${this.#messages.length} of ${count} messages arrived`);
    }
    return this.#messages.splice(0, count);
  }

  /** Waits for the end of the stream and removes all messages. */
  async takeAll(): Promise<{ messages: Uint8Array[]; status: Status }> {
    const status = await withTimeout(this.#finished, () => "the stream does not end");
    return { messages: this.#messages.splice(0), status };
  }

  /** Waits for the status, and leaves unread messages in the buffer. */
  ended(): Promise<Status> {
    return withTimeout(this.#finished, () => "the stream does not end");
  }

  async #read(): Promise<Status> {
    this.#status = await this.#readToEnd();
    this.#arrived?.();
    return this.#status;
  }

  async #readToEnd(): Promise<Status> {
    try {
      for await (const message of this.stream) {
        this.#messages.push(message);
        this.#arrived?.();
      }
      return { code: 0, message: "" };
    } catch (error) {
      if (!(error instanceof GrpcError)) throw error;
      return { code: error.code, message: error.message };
    }
  }
}
