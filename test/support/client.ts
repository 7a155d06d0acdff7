/** A quorate client for tests that write to and read from a running server. */
import { Client, type ClientOptions, type Credentials } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import type { Platform } from "../../src/platform/platform.ts";
import { type ClusterTls, securityOf } from "./cluster-tls.ts";
import { defaultTimeoutMs } from "./process.ts";

/** The caller closes it. */
export function connect(
  endpoint: string | readonly string[],
  credentials?: Credentials,
  tls?: ClusterTls,
  maxSendBytes = 0,
): Client {
  return new Client({
    ...clientOptions(createNodePlatform({ log: createStderrLogger("fatal") }), endpoint),
    credentials,
    security: tls && { ...securityOf(tls), verifiesServer: true },
    maxSendBytes,
  });
}

/** A client on a virtual platform, which needs no closing. */
export function connectFrom(platform: Platform, endpoint: string | readonly string[]): Client {
  return new Client(clientOptions(platform, endpoint));
}

/** For a caller that observes the client's connections. */
export function connectWith(endpoint: string, createClient: ClientOptions["createClient"]): Client {
  return new Client({
    ...clientOptions(createNodePlatform({ log: createStderrLogger("fatal") }), endpoint),
    createClient,
  });
}

function clientOptions({ network, clock, random, log }: Platform, endpoint: string | readonly string[]) {
  const limits = {
    dialTimeoutMs: 5_000,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  };
  return { network, clock, random, log, endpoints: [endpoint].flat(), ...limits };
}

export async function withClient<T>(
  endpoint: string,
  use: (client: Client) => Promise<T>,
  credentials?: Credentials,
): Promise<T> {
  const client = connect(endpoint, credentials);
  try {
    return await use(client);
  } finally {
    client.close();
  }
}

const callOptions = { timeoutMs: defaultTimeoutMs };

export async function put(
  client: Pick<Client, "call">,
  key: string,
  value: string | Uint8Array,
  lease = 0n,
): Promise<number> {
  const { header } = await client.call(methods.put, { key: bytes(key), value: bytes(value), lease }, callOptions);
  return Number(header?.revision);
}

/** Undefined if the key does not exist. */
export async function get(client: Client, key: string): Promise<string | undefined> {
  const { kvs } = await client.call(methods.range, { key: bytes(key) }, callOptions);
  return kvs.length === 0 ? undefined : Buffer.from(kvs[0].value).toString();
}

export function bytes(text: string | Uint8Array): Uint8Array {
  return typeof text === "string" ? Buffer.from(text) : text;
}
