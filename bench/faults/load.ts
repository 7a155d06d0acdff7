/**
 * Starts 25 puts of new keys and 25 linearizable reads a second, whether or not earlier requests have completed. Like
 * clientv3, it uses the connected members in turn, retries a read after Unavailable, and never repeats a put that it has sent.
 * It selects the connection itself, in order to attribute each failure to a member.
 */
import { setTimeout } from "node:timers/promises";
import type { Channel } from "../../src/client/channel.ts";
import { encodeFields } from "../../src/client/message-stream.ts";
import { methods } from "../../src/client/methods.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { Code } from "../../src/wire/errors.ts";

const intervalMs = 20;
/** Longer than a member's request timeout of 7 s. */
const timeoutMs = 10_000;
const retryPauseMs = 25;
const value = Buffer.alloc(900, "x");

export interface Outcome {
  readonly key: string;
  readonly isWrite: boolean;
  /** The index of the last attempt's channel. */
  readonly member: number;
  readonly startMs: number;
  readonly endMs: number;
  readonly error: string | undefined;
}

export class Load {
  readonly #channels: readonly Channel[];
  #attempts = 0;

  /** @param channels - one for each member. */
  constructor(channels: readonly Channel[]) {
    this.#channels = channels;
  }

  /** Runs until the signal is aborted, and then waits for the requests in flight. */
  async run(signal: AbortSignal): Promise<Outcome[]> {
    const requests: Promise<Outcome>[] = [];
    const startMs = performance.now();
    while (!signal.aborted) {
      // Pairs of puts alternate with pairs of reads, so that each of two remaining members receives both kinds.
      requests.push(this.#request(`key/${requests.length}`, requests.length % 4 < 2));
      await setTimeout(Math.max(0, startMs + requests.length * intervalMs - performance.now()));
    }
    return Promise.all(requests);
  }

  async #request(name: string, isWrite: boolean): Promise<Outcome> {
    const key = Buffer.from(name);
    const { path } = isWrite ? methods.put : methods.range;
    const bytes = isWrite
      ? encodeFields(methods.put.request, { key, value })
      : encodeFields(methods.range.request, { key });
    const startMs = performance.now();
    for (;;) {
      const { member, connection } = this.#nextConnection();
      const outcome = (error?: string) => ({ key: name, isWrite, member, startMs, endMs: performance.now(), error });
      const remainingMs = () => startMs + timeoutMs - performance.now();
      try {
        await connection.unary(path, bytes, { timeoutMs: Math.max(1, remainingMs()) });
        return outcome();
      } catch (error) {
        if (!(error instanceof GrpcError)) throw error;
        const mayRetry = error.isUnsent || (!isWrite && error.code === Code.Unavailable);
        if (!mayRetry || remainingMs() <= retryPauseMs) return outcome(error.message);
        await setTimeout(retryPauseMs);
      }
    }
  }

  #nextConnection() {
    for (let tried = 0; tried < this.#channels.length; tried++) {
      const member = this.#attempts++ % this.#channels.length;
      const connection = this.#channels[member].nextConnection();
      if (connection !== undefined) return { member, connection };
    }
    throw new Error("no member is connected");
  }
}
