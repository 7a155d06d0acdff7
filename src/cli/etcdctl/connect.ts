/** Builds a client and a printer from the flags and the environment: endpoints, TLS, credentials and output format. */
import { messageOf } from "../../base/errors.ts";
import { redactVariable } from "../../base/redact.ts";
import type { ClientSecurity } from "../../client/channel.ts";
import { ClientError } from "../../client/client-error.ts";
import { Client, type ClientOptions, type Credentials } from "../../client/tools/client.ts";
import { rejoinEndpoints } from "../../client/endpoint.ts";
import { methods } from "../../client/methods.ts";
import { endpointsBySrv } from "../../discovery/dns-srv.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import { NodeNetwork } from "../../platform/node/network.ts";
import { NodeResolver } from "../../platform/node/resolver.ts";
import type { Invocation } from "../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../shared/failure.ts";
import type { FlagSet } from "../shared/flags.ts";
import { askPassword } from "../shared/password.ts";
import type { Sink } from "../shared/terminal.ts";
import { ToolLogger } from "../shared/tool-logger.ts";
import { applyEnvironment, connectionFlagNames, variableOf } from "./global-flags.ts";
import { createPrinter, type Printer } from "./printer.ts";

export interface ConnectionFlag {
  /** Without dashes. The values of `user`, `password` and `auth-jwt-token` are secret. */
  readonly name: string;
  readonly value: string;
  /** etcdctl and quorate reject a flag whose variable is also set. `detected`: from this node's Kubernetes files. */
  readonly source: "flag" | "variable" | "detected";
}

/** The settings and the client factory of a command that connects to a cluster. */
export interface Context {
  readonly printer: Printer;
  /** `--endpoints`, or the client URLs of all members with `--cluster`. */
  readonly endpoints: readonly string[];
  /** The TLS flags. */
  readonly security: ClientSecurity | undefined;
  /** Includes a password that was typed at the prompt. */
  readonly credentials?: Credentials | undefined;
  /** The flags that select the cluster and identify the user, if set, for commands that the user is asked to run. */
  readonly connectionFlags: readonly ConnectionFlag[];
  /** The Kubernetes distribution whose files supplied the connection flags, if any. */
  readonly distribution: string | undefined;
  /** `--command-timeout`. */
  readonly timeoutMs: number;
  /**
   * Opens a client for `endpoints` (default: all of them). The client is closed when the command ends.
   *
   * @param logger - the logger name in its log lines, which `endpoint health` overrides. False disables logging.
   * @param other - a client whose token is reused instead of authenticating again.
   * @throws {CommandFailure}
   */
  readonly connect: (
    endpoints?: readonly string[],
    logger?: string | false,
    other?: Pick<Client, "token">,
    createClient?: ClientOptions["createClient"],
  ) => Promise<Client>;
}

/** Used only for backoff jitter. Loading the system's generator would take longer than the rest of the startup. */
const jitterRandom = { float: () => Math.random() };

/** Open connections keep the process alive, so the entry point closes them when the command finishes. */
const openClients = new Set<Client>();

export function closeClients(): void {
  for (const client of openClients) client.close();
  openClients.clear();
}

export interface ContextOptions {
  readonly isWatch?: boolean;
  /** Retry indefinitely while no member is available. Otherwise the client retries for `--command-timeout`. */
  readonly retriesForever?: boolean;
  /** Disables the client's log, for a command that reports unreachable members itself. */
  readonly isQuiet?: boolean;
  /** Identifies the command in a member's statistics and audit log. */
  readonly userAgent?: string;
}

/** @throws {CommandFailure} for options that contradict each other or are not supported. */
export async function openContext(invocation: Invocation, options: ContextOptions = {}): Promise<Context> {
  const { flags, terminal, inheritedFlags, connectionSupport } = invocation;
  const sources = new Map<string, ConnectionFlag["source"]>();
  const recordSource = (source: ConnectionFlag["source"]): void => {
    for (const name of connectionFlagNames) if (flags.changed(name) && !sources.has(name)) sources.set(name, source);
  };
  recordSource("flag");
  applyEnvironment(flags, inheritedFlags, terminal, options.isWatch === true);
  recordSource("variable");
  const distribution = sources.size === 0 ? await connectionSupport?.detect(invocation) : undefined;
  recordSource("detected");
  if (flags.bool("debug")) printFlags(invocation);
  const endpoints = await endpointsOf(invocation);
  const security = await securityOf(invocation);
  const token = flags.text("auth-jwt-token") || undefined;
  const credentials = token === undefined ? await credentialsOf(invocation, "") : undefined;
  // quorate's commands have their own formats and print without the printer.
  const format = connectionSupport === undefined ? flags.text("write-out") : "simple";
  const printer = createPrinter(terminal, { format, hex: flags.bool("hex") });
  const timeoutMs = flags.duration("command-timeout");
  const failoverTimeoutMs = options.retriesForever === true || timeoutMs <= 0 ? undefined : timeoutMs;
  const connect: Context["connect"] = (targets = endpoints, logger, other, createClient) => {
    const log = clientLog(
      options.isQuiet === true || logger === false ? nullSink : terminal.error,
      logger || undefined,
    );
    const auth = other === undefined ? { credentials, token } : { token: other.token };
    const { userAgent } = options;
    return openClient(invocation, {
      endpoints: targets,
      security,
      ...auth,
      failoverTimeoutMs,
      log,
      userAgent,
      createClient,
    });
  };
  return {
    printer,
    endpoints: flags.bool("cluster") ? await clusterEndpoints(connect, timeoutMs) : endpoints,
    security,
    credentials,
    connectionFlags: [...sources].map(([name, source]) => ({
      name,
      value: name === "endpoints" ? flags.list(name).join(",") : flags.format(name),
      source,
    })),
    distribution,
    timeoutMs,
    connect,
  };
}

/** The endpoints from `--discovery-srv`, or `--endpoints` if discovery is off or finds no acceptable endpoint. */
async function endpointsOf({ flags, terminal }: Invocation): Promise<readonly string[]> {
  const domain = flags.text("discovery-srv");
  const discovered = domain === "" ? [] : await discover(domain, flags.text("discovery-srv-name"));
  const accepted = discovered.filter((endpoint) => {
    if (flags.bool("insecure-discovery") || !endpoint.startsWith("http://")) return true;
    terminal.error.write(`ignoring discovered insecure endpoint ${JSON.stringify(endpoint)}\n`);
    return false;
  });
  return accepted.length > 0 ? accepted : rejoinEndpoints(flags.list("endpoints"));
}

async function discover(domain: string, serviceName: string): Promise<readonly string[]> {
  try {
    return await endpointsBySrv(new NodeResolver(), domain, serviceName);
  } catch (error) {
    throw new CommandFailure(ExitCode.Error, messageOf(error), { cause: error });
  }
}

/**
 * Connects to a mirror's destination with the `--dest-` flags; the client retries indefinitely.
 *
 * @throws {CommandFailure} like {@link openContext}.
 */
export async function connectDestination(invocation: Invocation, endpoint: string): Promise<Client> {
  const security = await securityOf(invocation, "dest-");
  return openClient(invocation, {
    endpoints: [endpoint],
    security,
    credentials: await credentialsOf(invocation, "dest-"),
    log: clientLog(invocation.terminal.error),
  });
}

async function openClient(
  { flags, connectionSupport }: Invocation,
  options: Pick<
    ClientOptions,
    "endpoints" | "security" | "credentials" | "token" | "failoverTimeoutMs" | "log" | "userAgent" | "createClient"
  >,
): Promise<Client> {
  try {
    const client = new Client({
      ...options,
      explain: connectionSupport?.explainer(options.security),
      // Only etcdctl must repeat what upstream's repeats.
      distrustsRefusals: connectionSupport !== undefined,
      network: new NodeNetwork(),
      clock: new NodeClock(),
      random: jitterRandom,
      dialTimeoutMs: flags.duration("dial-timeout"),
      keepaliveTimeMs: flags.duration("keepalive-time"),
      keepaliveTimeoutMs: flags.duration("keepalive-timeout"),
      maxSendBytes: Number(flags.integer("max-request-bytes")),
      maxReceiveBytes: Number(flags.integer("max-recv-bytes")),
    });
    openClients.add(client);
    await client.authenticate(flags.duration("dial-timeout")).catch((error: unknown) => {
      // A command that retries must not accumulate connections.
      client.close();
      openClients.delete(client);
      throw error;
    });
    return client;
  } catch (error) {
    throw new CommandFailure(ExitCode.BadConnection, messageOf(error), { cause: error });
  }
}

/**
 * Selects the output style of the etcdctl release that matches the cluster. Keeps the 3.6 style if the Status request
 * fails.
 */
export async function matchClusterStyle(
  client: Client,
  { printer, timeoutMs }: Pick<Context, "printer" | "timeoutMs">,
) {
  try {
    const { storageVersion } = await client.call(methods.status, {}, { timeoutMs });
    printer.matchVersion(storageVersion);
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
  }
}

/** Awaits a request and converts its error to a {@link CommandFailure} with `exitCode`. */
export async function request<Value>(
  call: Promise<Value>,
  exitCode: number = ExitCode.Error,
  describe: (message: string) => string = (message) => message,
): Promise<Value> {
  try {
    return await call;
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    throw new CommandFailure(exitCode, describe(messageOf(error)), { cause: error });
  }
}

/** `--debug`: prints the effective flags to stderr. Passwords are redacted, because users share this output. */
function printFlags({ flags, inheritedFlags, terminal }: Invocation): void {
  const names = inheritedFlags.map((spec) => spec.name).sort();
  for (const name of names) {
    const variable = variableOf(name);
    const value = flags.format(name);
    const shown = name === "user" ? value.replace(/:.*/s, ":xxxxx") : value && redactVariable(variable, value);
    terminal.error.write(`${variable}=${shown}\n`);
  }
}

/** Empty for the main cluster's flags; `dest-` for a mirror's destination. */
type FlagPrefix = "" | "dest-";

/**
 * The TLS settings from the flags; undefined if no TLS flag is set, in which case the endpoints' schemes decide. The
 * files are validated even if no endpoint uses TLS.
 */
async function securityOf(
  { flags, terminal }: Invocation,
  prefix: FlagPrefix = "",
): Promise<ClientSecurity | undefined> {
  for (const name of [`${prefix}cert`, `${prefix}key`, `${prefix}cacert`]) {
    if (flags.changed(name) && flags.text(name) === "") {
      throw badArguments(`empty string is passed to --${name} option`);
    }
  }
  const [cert, key, cacert] = ["cert", "key", "cacert"].map((name) => flags.text(prefix + name));
  if ((cert === "") !== (key === "")) {
    throw badArguments(`KeyFile and CertFile must both be present[key: ${key}, cert: ${cert}]`);
  }
  const skipsVerification = prefix === "" && flags.bool("insecure-skip-tls-verify");
  const serverName = prefix === "" ? serverNameOf(flags) : undefined;
  const isEnabled =
    cert !== "" ||
    cacert !== "" ||
    serverName !== undefined ||
    skipsVerification ||
    !flags.bool(`${prefix}insecure-transport`);
  if (!isEnabled) return undefined;
  const files = { certFile: cert || undefined, keyFile: key || undefined, caFile: cacert || undefined };
  try {
    await new NodeNetwork().checkFiles({ ...files, log: clientLog(terminal.error) });
  } catch (error) {
    throw badArguments(messageOf(error));
  }
  return { ...files, serverName, verifiesServer: !skipsVerification };
}

/** Endpoints found through DNS must present a certificate for the discovery domain. */
function serverNameOf(flags: FlagSet): string | undefined {
  const domain = flags.text("discovery-srv");
  return domain === "" || flags.bool("insecure-discovery") ? undefined : domain;
}

const nullSink: Sink = { write: () => undefined };

function clientLog(sink: Sink, logger = "etcd-client"): ToolLogger {
  return new ToolLogger(sink, { logger, caller: "client/tools/client.ts" });
}

/** A user without a password is ignored: requests carry no token, and the server decides whether to accept them. */
async function credentialsOf({ flags, terminal }: Invocation, prefix: FlagPrefix): Promise<Credentials | undefined> {
  const text = flags.text(`${prefix}user`);
  if (text === "") return undefined;
  const colon = text.indexOf(":");
  let user = text;
  let password = flags.text(`${prefix}password`);
  if (password === "" && colon >= 0) {
    user = text.slice(0, colon);
    password = text.slice(colon + 1);
  } else if (password === "") {
    password = await askPassword(prefix === "" ? "Password: " : "Destination Password: ", terminal);
  }
  return user === "" || password === "" ? undefined : { user, password };
}

async function clusterEndpoints(connect: () => Promise<Client>, timeoutMs: number): Promise<readonly string[]> {
  const client = await connect();
  const { members } = await request(
    client.call(methods.memberList, { linearizable: true }, { timeoutMs }),
    ExitCode.Error,
    (message) => `failed to fetch endpoints from etcd cluster member list: ${message}`,
  );
  client.close();
  return members.flatMap((member) => member.clientURLs);
}
