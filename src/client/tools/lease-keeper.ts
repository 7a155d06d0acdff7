/** Keeps a lease alive: a request every third of its TTL, on a stream that is opened again when it is lost. */
import type { Timer } from "../../platform/clock.ts";
import { Code, reasons } from "../../wire/errors.ts";
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Client, StreamOpener } from "./client.ts";
import { ClientError, clientError } from "../client-error.ts";
import { methods } from "../methods.ts";
import { ReopenedStream } from "./reopened-stream.ts";

/** Pause before a lost stream is opened again, and before a request that is not answered is sent again. */
const retryMs = 500;

/** How long a lease may go without an answer before the first one came and told its TTL. */
const firstAnswerMs = 5000;

export interface LeaseHandlers {
  response(response: LeaseKeepAliveResponse): void;
  /** Exactly once: the lease expired, was revoked, or `stop` was called. */
  ended(): void;
}

/**
 * Renews once, wherever it is possible.
 *
 * @param timeoutMs - default: as long as it takes.
 * @throws {ClientError} `leaseNotFound` when there is no such lease.
 */
export async function keepAliveOnce(
  client: Client,
  leaseId: bigint,
  timeoutMs?: number,
): Promise<LeaseKeepAliveResponse> {
  const { clock } = client.channel;
  const end = clock.monotonic() + (timeoutMs ?? Infinity);
  for (;;) {
    try {
      return await renewOnce(client, leaseId, timeoutMs === undefined ? undefined : end - clock.monotonic());
    } catch (error) {
      const { code } = clientError(error);
      const isPassing = code === Code.Unavailable || code === Code.Internal;
      if (!isPassing || clock.monotonic() + retryMs >= end) throw error;
      await new Promise<void>((resolve) => clock.setTimer(resolve, retryMs));
    }
  }
}

async function renewOnce(
  client: Client,
  leaseId: bigint,
  timeoutMs: number | undefined,
): Promise<LeaseKeepAliveResponse> {
  const stream = await client.open(methods.leaseKeepAlive, { requireLeader: false, timeoutMs });
  await stream.send({ ID: leaseId });
  for await (const response of stream) {
    stream.cancel();
    if (response.TTL > 0n) return response;
    break;
  }
  const { code, message } = reasons.leaseNotFound;
  throw new ClientError(code, message, message);
}

export class LeaseKeeper {
  readonly #client: StreamOpener;
  readonly #leaseId: bigint;
  readonly #handlers: LeaseHandlers;
  readonly #stream: ReopenedStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  #nextRequest: Timer | undefined;
  /** Ends the lease for us unless an answer comes first. */
  #deadline: Timer;
  #isOver = false;

  private constructor(client: StreamOpener, leaseId: bigint, handlers: LeaseHandlers) {
    this.#client = client;
    this.#leaseId = leaseId;
    this.#handlers = handlers;
    const { clock } = client.channel;
    this.#deadline = clock.setTimer(() => this.stop(), firstAnswerMs);
    this.#stream = new ReopenedStream({
      clock,
      open: () => client.open(methods.leaseKeepAlive, { requireLeader: true }),
      reopenMs: retryMs,
      owner: {
        opened: () => this.#renew(),
        received: (response) => this.#answered(response),
        // Another stream may work; the lease is over when none does in time.
        lost: () => !this.#isOver,
      },
    });
  }

  static start(client: StreamOpener, leaseId: bigint, handlers: LeaseHandlers): LeaseKeeper {
    const keeper = new LeaseKeeper(client, leaseId, handlers);
    keeper.#stream.start();
    return keeper;
  }

  stop(): void {
    if (this.#isOver) return;
    this.#isOver = true;
    this.#nextRequest?.cancel();
    this.#deadline.cancel();
    this.#stream.close();
    this.#handlers.ended();
  }

  #renew(): void {
    this.#stream.send({ ID: this.#leaseId });
    this.#renewIn(retryMs);
  }

  #answered(response: LeaseKeepAliveResponse): void {
    const ttlMs = Number(response.TTL) * 1000;
    if (ttlMs <= 0) {
      this.stop();
      return;
    }
    this.#deadline.cancel();
    this.#deadline = this.#client.channel.clock.setTimer(() => this.stop(), ttlMs);
    this.#renewIn(ttlMs / 3);
    this.#handlers.response(response);
  }

  #renewIn(delayMs: number): void {
    this.#nextRequest?.cancel();
    this.#nextRequest = this.#client.channel.clock.setTimer(() => this.#renew(), delayMs);
  }
}
