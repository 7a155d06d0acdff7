/** Validates the connection options and assembles a client on a given platform. */
import type { Platform } from "../../platform/platform.ts";
import { parseEndpoint } from "../endpoint.ts";
import { onAbort } from "./abort-listeners.ts";
import { bytesOf, checkFields, checkOptions, optionNames, textOf } from "./arguments.ts";
import { EtcdError } from "./errors.ts";
import { compact, status } from "./maintenance.ts";
import { namespaceOf } from "./namespace.ts";
import { securityOf } from "./tls-options.ts";
import { Transport } from "./transport.ts";
import type { Client, ConnectOptions } from "./types.ts";

export type ClientPlatform = Pick<Platform, "network" | "resolver" | "clock" | "random" | "log">;

const defaultTimeoutMs = 10_000;

const channelLimits = {
  dialTimeoutMs: 2000,
  // Members close a connection that pings more often than `--grpc-keepalive-min-time`, 5 seconds by default.
  keepaliveTimeMs: 10_000,
  keepaliveTimeoutMs: 10_000,
  // The member enforces `--max-request-bytes`.
  maxSendBytes: 0x7fff_ffff,
  maxReceiveBytes: 0,
  distrustsRefusals: true,
};

export async function openClient(platform: ClientPlatform, options: ConnectOptions): Promise<Client> {
  checkOptions(options, optionNames("endpoints", "tls", "auth", "onConnection"));
  const { timeoutMs = defaultTimeoutMs, signal, onConnection } = options;
  if (onConnection !== undefined && typeof onConnection !== "function") {
    throw new TypeError("onConnection must be a function");
  }
  const auth = authOf(options.auth);
  const endpoints = endpointsOf(options);
  const { tls = parseEndpoint(endpoints[0]).tls === "required" ? {} : undefined } = options;
  const security = tls === undefined ? undefined : await securityOf(platform, tls);
  signal?.throwIfAborted();
  const transport = new Transport({
    ...platform,
    ...channelLimits,
    endpoints,
    security,
    onConnection,
    auth,
    timeoutMs,
  });
  const deadlineMs = platform.clock.monotonic() + timeoutMs;
  try {
    await firstConnection(transport, signal);
    await transport.authenticate({ signal, timeoutMs: Math.max(1, deadlineMs - platform.clock.monotonic()) });
  } catch (error) {
    await transport.close();
    throw error;
  }
  return clientOf(transport);
}

/** A plaintext client with the default options. Its calls wait for the first connection, as they do for a later one. */
export function openPlainClient(platform: ClientPlatform, endpoints: readonly string[]): Client {
  const defaults = { security: undefined, onConnection: undefined, auth: undefined, timeoutMs: defaultTimeoutMs };
  return clientOf(new Transport({ ...platform, ...channelLimits, ...defaults, endpoints }));
}

function clientOf(transport: Transport): Client {
  return {
    ...namespaceOf(transport),
    status: (options = {}) => status(transport, options),
    compact: (revision, options = {}) => compact(transport, revision, options),
    close: () => transport.close(),
    [Symbol.asyncDispose]: () => transport.close(),
  };
}

async function firstConnection(
  { members, clock, timeoutMs }: Transport,
  signal: AbortSignal | undefined,
): Promise<void> {
  await new Promise<void>((resolve) => {
    const finish = (): void => {
      timer?.cancel();
      removeListener();
      resolve();
    };
    const timer = timeoutMs === Infinity ? undefined : clock.setTimer(finish, timeoutMs);
    const removeListener = onAbort(signal, finish);
    members.whenConnected(finish);
  });
  signal?.throwIfAborted();
  if (members.hasConnected) return;
  const detail = members.lastConnectionError === undefined ? "" : `; last error: ${members.lastConnectionError}`;
  throw new EtcdError("DeadlineExceeded", `no member was reachable within ${timeoutMs} ms${detail}`);
}

function authOf(auth: ConnectOptions["auth"]): ConnectOptions["auth"] {
  if (auth === undefined) return undefined;
  checkFields(auth, "auth", ["user", "password"]);
  if (typeof auth.password !== "string") throw new TypeError("auth.password must be a string");
  const user = textOf(auth.user, "auth.user");
  // Encoding would replace a lone surrogate, and so make different credentials equal.
  bytesOf(user, "auth.user");
  bytesOf(auth.password, "auth.password");
  return { user, password: auth.password };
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
