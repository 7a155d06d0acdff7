/** A well-behaved client. Its streams are never reopened, so a lost connection or an eviction fails the next round. */
import { Client } from "../../src/client/tools/client.ts";
import type { MessageStream } from "../../src/client/message-stream.ts";
import { methods } from "../../src/client/methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { WatchCreateRequest, type WatchResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { Target } from "./target.ts";

const key = Buffer.from("healthy");
const leaseSeconds = 600n;

/** The caller closes it. */
export function clientOf({ port, tls }: Target): Client {
  const log = createStderrLogger("fatal");
  const { network, clock, random } = createNodePlatform({ log });
  const endpoints = [`${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`];
  const unlimited = { keepaliveTimeMs: 0, keepaliveTimeoutMs: 0, maxSendBytes: 0, maxReceiveBytes: 0 };
  return new Client({ network, clock, random, log, endpoints, security: tls, dialTimeoutMs: 30_000, ...unlimited });
}

interface Streams {
  readonly lease: bigint;
  readonly renewals: MessageStream<LeaseKeepAliveRequest, LeaseKeepAliveResponse>;
  readonly renewed: AsyncIterator<LeaseKeepAliveResponse, void>;
  readonly events: AsyncIterator<WatchResponse, void>;
}

export class HealthyClient {
  readonly client: Client;
  readonly #streams: Streams;
  #rounds = 0;

  private constructor(client: Client, streams: Streams) {
    this.client = client;
    this.#streams = streams;
  }

  static async connect(target: Target): Promise<HealthyClient> {
    const client = clientOf(target);
    const { ID: lease } = await client.call(methods.leaseGrant, { TTL: leaseSeconds });
    const [renewals, watch] = [await client.open(methods.leaseKeepAlive), await client.open(methods.watch)];
    await watch.send({ createRequest: WatchCreateRequest.create({ key }) });
    const events = watch[Symbol.asyncIterator]();
    await events.next();
    return new HealthyClient(client, { lease, renewals, renewed: renewals[Symbol.asyncIterator](), events });
  }

  /**
   * Writes a value, receives its event, reads it and renews its lease.
   *
   * @throws if a step fails, returns something else, or is unfinished after `timeoutMs`.
   */
  async round(valueBytes: number, timeoutMs: number): Promise<void> {
    const { lease, renewals, renewed, events } = this.#streams;
    const value = Buffer.alloc(valueBytes, `${++this.#rounds},`);
    const isValue = (found: Uint8Array | undefined): boolean => found !== undefined && value.equals(found);
    const steps = {
      write: async () => (await this.client.call(methods.put, { key, value, lease })).header !== undefined,
      event: async () => isValue((await events.next()).value?.events[0]?.kv?.value),
      read: async () => isValue((await this.client.call(methods.range, { key })).kvs[0]?.value),
      renewal: async () => {
        await renewals.send({ ID: lease });
        return (await renewed.next()).value?.TTL === leaseSeconds;
      },
    };
    for (const [name, step] of Object.entries(steps)) {
      let timer: NodeJS.Timeout | undefined;
      const late = new Promise<string>((resolve) => (timer = setTimeout(resolve, timeoutMs, "no response")));
      const outcome = step().then((isRight) => (isRight ? undefined : "a wrong response"), String);
      const problem = await Promise.race([outcome, late]);
      clearTimeout(timer);
      if (problem !== undefined) throw new Error(`the healthy client's ${name} ${this.#rounds}: ${problem}`);
    }
  }
}
