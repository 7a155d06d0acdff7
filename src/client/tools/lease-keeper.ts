/** Keeps a lease alive with a request every third of its TTL, on a stream that is reopened when it is lost. */
import type { Timer } from "../../platform/clock.ts";
import { sleep } from "../../platform/sleep.ts";
import { Code, reasons } from "../../wire/errors.ts";
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { Client } from "./client.ts";
import { ClientError, clientError } from "../client-error.ts";
import { methods } from "../methods.ts";
import { ReopenedStream } from "./reopened-stream.ts";

/** Delay before a lost stream is reopened, and before a request without a response is resent. */
const retryMs = 500;

/** Timeout of the first response, before which the TTL is unknown. */
const firstResponseTimeoutMs = 5000;

export interface LeaseHandlers {
  response(response: LeaseKeepAliveResponse): void;
  /** Called exactly once, when the lease has expired or was revoked, or `stop` was called. */
  ended(): void;
}

/**
 * Renews a lease once, retrying transient errors on other members.
 *
 * @param timeoutMs - default: no deadline.
 * @throws {ClientError} `leaseNotFound` if the lease does not exist.
 */
export async function keepAliveOnce(
  client: Client,
  leaseId: bigint,
  timeoutMs?: number,
): Promise<LeaseKeepAliveResponse> {
  const { clock } = client.channel;
  const deadline = clock.monotonic() + (timeoutMs ?? Infinity);
  for (;;) {
    try {
      return await renewOnce(client, leaseId, timeoutMs === undefined ? undefined : deadline - clock.monotonic());
    } catch (error) {
      const { code } = clientError(error);
      const isTransient = code === Code.Unavailable || code === Code.Internal;
      if (!isTransient || clock.monotonic() + retryMs >= deadline) throw error;
      await sleep(clock, retryMs);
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
  readonly #client: Client;
  readonly #leaseId: bigint;
  readonly #handlers: LeaseHandlers;
  readonly #stream: ReopenedStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  #nextRequest: Timer | undefined;
  /** Considers the lease expired unless a response arrives first. */
  #deadline: Timer;
  #isStopped = false;

  private constructor(client: Client, leaseId: bigint, handlers: LeaseHandlers) {
    this.#client = client;
    this.#leaseId = leaseId;
    this.#handlers = handlers;
    const { clock } = client.channel;
    this.#deadline = clock.setTimer(() => this.stop(), firstResponseTimeoutMs);
    this.#stream = new ReopenedStream({
      clock,
      open: () => client.open(methods.leaseKeepAlive, { requireLeader: true }),
      reopenMs: retryMs,
      owner: {
        opened: () => this.#renew(),
        received: (response) => this.#onResponse(response),
        // Keep reopening the stream until the deadline.
        lost: () => !this.#isStopped,
      },
    });
  }

  static start(client: Client, leaseId: bigint, handlers: LeaseHandlers): LeaseKeeper {
    const keeper = new LeaseKeeper(client, leaseId, handlers);
    keeper.#stream.start();
    return keeper;
  }

  stop(): void {
    if (this.#isStopped) return;
    this.#isStopped = true;
    this.#nextRequest?.cancel();
    this.#deadline.cancel();
    this.#stream.close();
    this.#handlers.ended();
  }

  #renew(): void {
    this.#stream.send({ ID: this.#leaseId });
    this.#renewIn(retryMs);
  }

  #onResponse(response: LeaseKeepAliveResponse): void {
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
