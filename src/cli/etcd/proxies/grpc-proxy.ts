/**
 * `etcd grpc-proxy start`.
 *
 * @see etcd server/etcdmain/grpc_proxy.go
 */
import { hostname, totalmem } from "node:os";
import { messageOf } from "../../../base/errors.ts";
import type { ChannelOptions, ClientSecurity } from "../../../client/channel.ts";
import { Client } from "../../../client/tools/client.ts";
import { rejoinEndpoints } from "../../../client/endpoint.ts";
import { methods } from "../../../client/methods.ts";
import { codeName } from "../../../wire/errors.ts";
import { WatchCreateRequest } from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { HandledListener } from "../../../grpc/calls.ts";
import { evictionLog } from "../../../grpc/eviction-log.ts";
import { GrpcServer } from "../../../grpc/server.ts";
import { openFileLimit } from "../../../http-api/metrics/runtime-metrics.ts";
import { pprofHandler, pprofPrefix } from "../../../http-api/pprof/pprof-handlers.ts";
import type { Handler } from "../../../http-api/handler.ts";
import { HttpServer } from "../../../http-api/server.ts";
import { clientLimits } from "../../../embed/listeners/connection-limits.ts";
import type { Platform } from "../../../platform/platform.ts";
import type { ServerTls } from "../../../platform/tls.ts";
import { discoverEndpoints } from "../../../proxy/discover-endpoints.ts";
import { GrpcProxy } from "../../../proxy/grpc/grpc-proxy.ts";
import { proxyHandlers } from "../../../proxy/grpc/http-handlers.ts";
import { fetchMemberMetrics } from "../../../proxy/member-metrics.ts";
import { memoryBudget } from "../../../server/contract/memory-budget.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { CommandFailure } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { ListenError, Listeners } from "../../../embed/listeners/listeners.ts";
import { isSecureUrl } from "../../../embed/settings/tls-settings.ts";
import { stopOnSignals } from "../process-exit.ts";
import { serviceManager } from "../service-manager/notify.ts";
import { grpcProxyFlags } from "./grpc-proxy-flags.ts";
import { checkTlsFlags, listenTls, memberSecurity, selfCheckSecurity, httpTls } from "./grpc-proxy-tls.ts";
import { listenAddress } from "./host-port.ts";
import { failOnStderr, proxyMemoryLimit, proxyPlatform } from "./start.ts";

/** How long to wait for an endpoint's first response. */
const dialTimeoutMs = 5000;
/** gRPC's default limit, which upstream's proxy does not change. */
const maxReceiveBytes = 4 << 20;
/** File descriptors reserved for the process and its connections to members. */
const reservedFiles = 100;
/** How long in-flight calls may take to finish during a graceful shutdown. */
const drainTimeoutMs = 5000;
const checkReadTimeoutMs = 1000;
const checkWatchTimeoutMs = 3000;

export const grpcProxyCommand: Command = {
  name: "grpc-proxy",
  summary: "grpc-proxy related command",
  commands: [{ name: "start", summary: "start the grpc proxy", flags: grpcProxyFlags, run: startGrpcProxy }],
};

/** Runs until a signal ends the process. */
async function startGrpcProxy({ flags: given, terminal }: Invocation): Promise<never> {
  try {
    checkFlags(given);
    const platform = proxyPlatform(given.bool("debug") ? "debug" : "info", "cli/etcd/proxies/grpc-proxy.ts");
    await serve(given, platform);
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    throw failOnStderr(terminal, messageOf(error));
  }
  return new Promise<never>(() => undefined);
}

/** @throws {Error} with etcd's text. */
function checkFlags(given: FlagSet): void {
  const [prefix, ttl] = [given.text("resolver-prefix"), given.integer("resolver-ttl")];
  const advertised = given.text("advertise-client-url");
  if (prefix !== "" && ttl < 1n) throw new Error(`invalid resolver-ttl ${ttl}`);
  if (prefix === "" && ttl > 0n) throw new Error('invalid resolver-prefix ""');
  if (prefix !== "" && advertised === "") throw new Error('invalid advertise-client-url ""');
  checkTlsFlags(given);
  if (given.text("experimental-leasing-prefix") !== "") {
    throw new Error(
      "--experimental-leasing-prefix cannot be used: linearizable reads are always forwarded to the members",
    );
  }
}

async function serve(given: FlagSet, platform: Platform): Promise<void> {
  const { log } = platform;
  const tls = await listenTls(given, platform);
  const servers = new Servers(given, platform, tls);
  await servers.bind();
  const security = memberSecurity(given, platform);
  const channel = await channelOptions(given, platform, security);
  if (security !== undefined) await platform.network.checkFiles({ ...security, log });
  const proxy = new GrpcProxy({
    platform,
    channel,
    namespace: given.text("namespace"),
    keepsOrder: given.bool("experimental-serializable-ordering"),
    advertised: given.text("advertise-client-url"),
    resolverPrefix: given.text("resolver-prefix"),
    resolverTtlSeconds: Number(given.integer("resolver-ttl")),
    hostname: hostname(),
    syncIntervalMs: given.duration("endpoints-auto-sync-interval"),
  });
  await proxy.start();
  const grpc = new GrpcServer({
    clock: platform.clock,
    maxReceiveBytes,
    maxHeldBytes: memoryBudget(proxyMemoryLimit().bytes, totalmem()).clientBytes,
    onEvicted: evictionLog(log.withCaller("grpc/eviction-log.ts"), platform.clock),
    maxConcurrentStreams: Math.min(Number(given.integer("max-concurrent-streams")), 0xffff_ffff),
    keepaliveMinTimeMs: given.duration("grpc-keepalive-min-time"),
    keepaliveIntervalMs: given.duration("grpc-keepalive-interval"),
    keepaliveTimeoutMs: given.duration("grpc-keepalive-timeout"),
    ...(given.bool("experimental-enable-grpc-logging") ? { onHandled: callLog(platform) } : {}),
  });
  proxy.register(grpc);
  const selfCheck = new SelfCheck(given, platform, tls);
  const memberHttpTls = security === undefined ? undefined : httpTls(security, platform);
  const handlers = proxyHandlers({
    proxy,
    platform,
    grpc,
    startedAt: platform.clock.now() - process.uptime() * 1000,
    memberMetrics: () => {
      const { endpoints } = proxy;
      const endpoint = endpoints[Math.floor(platform.random.float() * endpoints.length)];
      return fetchMemberMetrics(endpoint, platform, memberHttpTls);
    },
    ownProblem: () => selfCheck.problem(),
  });
  const http = new HttpServer({ clock: platform.clock, handlers, prefixes: await pprofHandlers(given, platform) });
  servers.serve(grpc, http, new HttpServer({ clock: platform.clock, handlers }));
  log.info("started gRPC proxy", { address: given.text("listen-addr") });
  stopOnSignals(log, async () => {
    serviceManager().stopping();
    await servers.close();
    http.close();
    selfCheck.close();
    const timer = platform.clock.setTimer(() => grpc.close(), drainTimeoutMs);
    await grpc.drain();
    timer.cancel();
    await proxy.stop();
    log.info("stop listening gRPC proxy client requests", { address: given.text("listen-addr") });
  });
  serviceManager().ready(log);
}

/** Rejects if DNS discovery finds no records. */
async function channelOptions(
  given: FlagSet,
  platform: Platform,
  security: ClientSecurity | undefined,
): Promise<ChannelOptions> {
  const discovery = {
    domain: given.text("discovery-srv"),
    serviceName: given.text("discovery-srv-name"),
    acceptsInsecure: given.bool("insecure-discovery"),
    caFile: given.text("cacert"),
  };
  const found = await discoverEndpoints(discovery, platform);
  const endpoints = found.length > 0 ? found.map(({ url }) => url) : rejoinEndpoints(given.list("endpoints"));
  if (endpoints.length === 0) throw new Error("etcdclient: no available endpoints");
  const { network, clock, random, log } = platform;
  return {
    network,
    clock,
    random,
    log: log.withCaller("client/channel.ts"),
    logsFailures: true,
    endpoints,
    security,
    dialTimeoutMs,
    keepaliveTimeMs: given.duration("dial-keepalive-time"),
    keepaliveTimeoutMs: given.duration("dial-keepalive-timeout"),
    pingsWithoutCalls: given.bool("permit-without-stream"),
    maxSendBytes: Math.max(0, Number(given.integer("max-send-bytes"))),
    maxReceiveBytes: Math.max(0, Number(given.integer("max-recv-bytes"))),
  };
}

async function pprofHandlers(given: FlagSet, { clock, log }: Platform): Promise<(readonly [string, Handler])[]> {
  if (!given.bool("enable-pprof")) return [];
  log.info("gRPC proxy enabled pprof", { path: pprofPrefix.slice(0, -1) });
  return [[pprofPrefix, await pprofHandler(clock)]];
}

/** `--experimental-enable-grpc-logging`: logs every call, but not its payload, which may be secret. */
function callLog({ log }: Platform): HandledListener {
  return ({ method }, code, tookMs) => {
    log.info("finished gRPC call", { "grpc.method": method.path, "grpc.code": codeName(code), "grpc.time_ms": tookMs });
  };
}

/** The proxy's client and metrics listeners. */
class Servers {
  readonly #given: FlagSet;
  readonly #log: Platform["log"];
  readonly #tls: ServerTls | undefined;
  readonly #clients: Listeners;
  readonly #metrics: Listeners;

  constructor(given: FlagSet, platform: Platform, tls: ServerTls | undefined) {
    this.#given = given;
    this.#log = platform.log;
    this.#tls = tls;
    const limit = openFileLimit(platform.disk);
    const descriptors = (limit > 0 ? limit : Number.MAX_SAFE_INTEGER) - reservedFiles;
    const { clients, probes } = clientLimits(descriptors, given.text("metrics-addr") !== "", platform);
    this.#clients = new Listeners(platform, clients);
    this.#metrics = new Listeners(platform, probes);
  }

  /** Rejects with upstream's error text. */
  async bind(): Promise<void> {
    const address = this.#given.text("listen-addr");
    listenAddress(address);
    if (this.#tls !== undefined && (this.#tls.certFile === "" || this.#tls.keyFile === "")) {
      const { certFile, keyFile } = this.#tls;
      throw new Error(`KeyFile and CertFile must both be present[key: ${keyFile}, cert: ${certFile}]`);
    }
    await this.#clients.bind(`${this.#tls === undefined ? "http" : "https"}://${address}`, this.#tls);
    this.#log.info("listening for gRPC proxy client requests", { address });
    const metrics = this.#given.text("metrics-addr");
    if (metrics === "") return;
    if (isSecureUrl(metrics) && this.#tls === undefined) {
      const host = metrics.replace(/^\w+:\/\//, "");
      throw new ListenError(`cannot listen on TLS for ${host}: KeyFile and CertFile are not presented`);
    }
    await this.#metrics.bind(metrics, this.#tls);
    this.#log.info("gRPC proxy listening for metrics", { address: metrics });
  }

  serve(grpc: GrpcServer, http: HttpServer, metrics: HttpServer): void {
    this.#clients.serve({ grpc, http, limitsPings: true });
    this.#metrics.serve({ grpc, http: metrics, servesGrpc: false });
    if (this.#given.text("metrics-addr") !== "") this.#log.info("gRPC proxy server metrics URL serving");
  }

  async close(): Promise<void> {
    await Promise.all([this.#clients.close(), this.#metrics.close()]);
  }
}

/** Checks the proxy's health as a client would, through its advertised address. */
class SelfCheck {
  readonly #client: Client | undefined;

  constructor(given: FlagSet, { network, clock, random, log }: Platform, tls: ServerTls | undefined) {
    const advertised = given.text("advertise-client-url");
    if (advertised === "") return;
    const isSelfSigned = given.text("cert-file") === "";
    this.#client = new Client({
      network,
      clock,
      random,
      log: log.withCaller("client/tools/client.ts"),
      endpoints: [advertised],
      security: tls === undefined ? undefined : selfCheckSecurity(tls, isSelfSigned),
      dialTimeoutMs,
      keepaliveTimeMs: 0,
      keepaliveTimeoutMs: 0,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
    });
  }

  /** Runs a read and a watch. @returns the failure, or undefined if both succeed. */
  async problem(): Promise<string | undefined> {
    const client = this.#client;
    if (client === undefined) return "no connection to proxy";
    try {
      await client.call(methods.range, { key: Buffer.from("a") }, { timeoutMs: checkReadTimeoutMs });
    } catch (error) {
      const text = messageOf(error);
      if (text !== "etcdserver: permission denied") return `GET ERROR:${text}`;
    }
    return this.#watchProblem(client);
  }

  async #watchProblem(client: Client): Promise<string | undefined> {
    try {
      const stream = await client.open(methods.watch, { timeoutMs: checkWatchTimeoutMs });
      await stream.send({ createRequest: WatchCreateRequest.create({ key: Buffer.from("a") }) });
      const { done } = await stream[Symbol.asyncIterator]().next();
      stream.cancel();
      return done === true ? "WATCH TIMEOUT" : undefined;
    } catch {
      return "WATCH TIMEOUT";
    }
  }

  close(): void {
    this.#client?.close();
  }
}
