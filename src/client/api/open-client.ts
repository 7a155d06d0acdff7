/** Validates the connection options and assembles a client on a given platform. */
import { messageOf } from "../../base/errors.ts";
import type { Platform } from "../../platform/platform.ts";
import { Channel } from "../channel.ts";
import { parseEndpoint } from "../endpoint.ts";
import { onAbort } from "./abort-listeners.ts";
import { checkFields, checkOptions, optionNames, textOf } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import { keyValueStore } from "./key-value.ts";
import { grantLease } from "./lease.ts";
import { campaign, lock, tryLock } from "./lock.ts";
import { leader, observe } from "./observe.ts";
import { asBytes, asText } from "./responses.ts";
import { Transport } from "./transport.ts";
import type { Client, ConnectOptions, TlsOptions } from "./types.ts";

export type ClientPlatform = Pick<Platform, "network" | "clock" | "random" | "log">;

const defaultTimeoutMs = 10_000;

const channelLimits = {
  dialTimeoutMs: 2000,
  // Members close a connection that pings more often than `--grpc-keepalive-min-time`, 5 seconds by default.
  keepaliveTimeMs: 10_000,
  keepaliveTimeoutMs: 10_000,
  // The member enforces `--max-request-bytes`.
  maxSendBytes: 0x7fff_ffff,
  maxReceiveBytes: 0,
};

export async function openClient(platform: ClientPlatform, options: ConnectOptions): Promise<Client> {
  checkOptions(options, optionNames("endpoints", "tls", "auth"));
  const { timeoutMs = defaultTimeoutMs, signal } = options;
  const auth = authOf(options.auth);
  const endpoints = endpointsOf(options);
  const security = options.tls === undefined ? undefined : await securityOf(platform, options.tls);
  signal?.throwIfAborted();
  const { clock, random } = platform;
  // Spreads clients over the members.
  const first = Math.floor(random.float() * endpoints.length);
  const rotated = [...endpoints.slice(first), ...endpoints.slice(0, first)];
  const channel = new Channel({ ...platform, ...channelLimits, endpoints: rotated, security });
  const transport = new Transport({ channel, random, auth, timeoutMs });
  const deadlineMs = clock.monotonic() + timeoutMs;
  const removeListener = onAbort(signal, () => channel.close());
  try {
    await channel.connection(timeoutMs === Infinity ? undefined : deadlineMs).catch(() => {
      signal?.throwIfAborted();
      const detail = channel.lastError === undefined ? "" : `; last error: ${channel.lastError}`;
      throw new EtcdError("DeadlineExceeded", `no member was reachable within ${timeoutMs} ms${detail}`);
    });
    await transport.authenticate({ signal, timeoutMs: Math.max(1, deadlineMs - clock.monotonic()) });
  } catch (error) {
    await transport.close();
    throw error;
  } finally {
    removeListener();
  }
  return clientOf(transport);
}

function clientOf(transport: Transport): Client {
  return {
    ...keyValueStore(transport, asText),
    bytes: keyValueStore(transport, asBytes),
    async lease(ttlSeconds, options = {}) {
      checkOptions(options);
      return await grantLease(transport, ttlSeconds, options);
    },
    lock: (name, options = {}) => lock(transport, name, options),
    tryLock: (name, options = {}) => tryLock(transport, name, options),
    campaign: (name, value, options = {}) => campaign(transport, name, value, options),
    leader: (name, options = {}) => leader(transport, name, options),
    observe: (name, options = {}) => observe(transport, name, options),
    close: () => transport.close(),
    [Symbol.asyncDispose]: () => transport.close(),
  };
}

function authOf(auth: ConnectOptions["auth"]): ConnectOptions["auth"] {
  if (auth === undefined) return undefined;
  checkFields(auth, "auth", ["user", "password"]);
  if (typeof auth.password !== "string") throw new TypeError("auth.password must be a string");
  return { user: textOf(auth.user, "auth.user"), password: auth.password };
}

function endpointsOf({ endpoints, tls }: ConnectOptions): string[] {
  const given: unknown = typeof endpoints === "string" ? endpoints.split(",") : endpoints;
  if (!Array.isArray(given) || given.length === 0) throw new TypeError("endpoints must list at least one member");
  const texts = given.map((text) => textOf(text, "an endpoint").trim());
  // Checked first, so that no message contains a password.
  if (texts.some((text) => text.includes("@") && !/^unixs?:/i.test(text))) {
    throw new TypeError("an endpoint must not contain credentials; use the auth option");
  }
  const parsed = texts.map(parseEndpoint);
  const isSecure = tls !== undefined || parsed.some((endpoint) => endpoint.tls === "required");
  return parsed.map(({ text, problem, address, tls: scheme }) => {
    if (problem !== undefined) throw new TypeError(`invalid endpoint ${JSON.stringify(text)}: ${problem}`);
    if (!isSecure || scheme === "required") return text;
    if (scheme === "never") throw new TypeError(`endpoint ${text} is unencrypted, but the other options require TLS`);
    return "path" in address ? `unixs://${address.path}` : `https://${text}`;
  });
}

async function securityOf({ network, log }: ClientPlatform, tls: TlsOptions): Promise<TlsOptions> {
  checkFields(tls, "tls", ["caFile", "certFile", "keyFile", "serverName"]);
  for (const [name, value] of Object.entries(tls)) {
    if (value !== undefined && textOf(value, `tls.${name}`).includes("-----BEGIN")) {
      throw new TypeError(`tls.${name} must be a path, not the content of a file`);
    }
  }
  if ((tls.certFile === undefined) !== (tls.keyFile === undefined)) {
    throw new TypeError("tls.certFile and tls.keyFile must be given together");
  }
  try {
    await network.checkFiles({ ...tls, log });
  } catch (cause) {
    throw new EtcdError("InvalidArgument", `cannot use the TLS files: ${messageOf(cause)}`, { cause });
  }
  return { ...tls };
}
