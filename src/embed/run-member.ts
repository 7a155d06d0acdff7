/**
 * Runs a member with its listeners: binds them, starts the member, serves clients once it is ready, and shuts down
 * gracefully (shutdown.ts). The command line runs one per process.
 */
import type { AutoJoin } from "../auto-join/auto-join.ts";
import type { AuditLog } from "../audit/audit-log.ts";
import { asError } from "../base/errors.ts";
import type { HandledListener } from "../grpc/calls.ts";
import { evictionLog } from "../grpc/eviction-log.ts";
import { GrpcServer, type GrpcServerOptions } from "../grpc/server.ts";
import { HealthService, ServingStatus } from "../grpc/health.ts";
import { pprofHandler, pprofPrefix } from "../http-api/pprof/pprof-handlers.ts";
import type { Handler } from "../http-api/handler.ts";
import { formatId } from "../membership/member.ts";
import type { PeerServer } from "../peer/server.ts";
import { type Disk, isLockSocket } from "../platform/disk.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import type { Member } from "../server/contract/member.ts";
import { RequestLog } from "../server/services/request-log.ts";
import { registerServices } from "../server/services/register.ts";
import type { MemberStatistics } from "../server/statistics/member-statistics.ts";
import type { BackupHost } from "../backup/continuous/context.ts";
import { prepareBackups, type RunningBackups } from "../backup/prepare-backups.ts";
import { promoteWhenReady } from "../repair/auto-promotion.ts";
import { Host } from "./host/host.ts";
import { settingsReport } from "./host/settings-report.ts";
import { LimitsFile } from "./limits/limits-file.ts";
import { type PeerWait, stoppedPeers } from "./peer-wait/wait-cause.ts";
import { processSources } from "./process-sources.ts";
import { monitorCorruptAlarm } from "./corrupt-alarm.ts";
import { startOrRepair } from "./start-or-repair.ts";
import { discoveryOf } from "./settings/discovery-settings.ts";
import { Servers } from "./listeners/servers.ts";
import { peerLocalAddressOf } from "./listeners/local-address.ts";
import { effectiveConfiguration } from "./logging/effective-configuration.ts";
import { openAuditLog } from "./logging/open-audit-log.ts";
import { warnAboutReadableTokenKey } from "./settings/key-permissions.ts";
import { HttpRoutes } from "./listeners/http-routes.ts";
import { joinSettings } from "./settings/join-settings.ts";
import type { Settings } from "./settings/settings.ts";
import { memberTls } from "./settings/tls-settings.ts";
import { shutDown } from "./shutdown.ts";
import type { StallMonitor } from "./stall-monitor.ts";
import { Teardown } from "./teardown.ts";
import { Tracer } from "./tracing/tracer.ts";

/** gRPC overhead allowed in addition to the largest request, as in etcd. */
const grpcOverheadBytes = 512 * 1024;
const statusChanged = "grpc service status changed";

export interface RunOptions {
  readonly settings: Settings;
  readonly platform: Platform;
  /** The commit that the program was built from, for the server log. */
  readonly commit?: string;
  /** Replaces the store and the child processes of continuous backup. */
  readonly backupHost?: BackupHost;
  /** Started when the member has opened its data. */
  readonly stalls?: StallMonitor;
  /**
   * Called whenever the member begins to wait for other members: at a discovery service, with auto-join, or for a leader.
   *
   * @param observe - finds the current cause of the wait, and replaces the function of an earlier call.
   */
  readonly onWaiting?: (observe: () => Promise<PeerWait>) => void;
  /** Called when the member has stopped after a fatal error. */
  readonly onFatal: (error: Error) => void;
  /**
   * With `--quorate-repair`, called when the member's data differs from the majority's. The next start downloads a copy
   * from a peer. Defaults to {@link onFatal}.
   */
  readonly onOutvoted?: (error: Error) => void;
  /** The cluster has removed the member: it must be stopped. */
  readonly onRemoved: () => void;
  /** Called when the member has joined its cluster and is not ready yet. */
  readonly onStarted?: (member: Member) => void;
  /** Time that in-flight calls get to finish at shutdown. Default 5 s. */
  readonly drainTimeoutMs?: number;
}

export interface RunningMember {
  readonly member: Member;
  readonly backups: RunningBackups | undefined;
  /** Graceful shutdown: rejects new work, drains in-flight calls and makes everything durable. Idempotent. */
  stop(): Promise<void>;
  /** Closes every connection immediately and makes nothing durable. For a member whose disk has failed. */
  abandon(): void;
}

/**
 * Resolves when the member serves clients.
 *
 * @throws {ListenError} before anything is written, when a port cannot be bound.
 * @throws {Error} when the data directory cannot be used.
 */
export async function runMember(options: RunOptions): Promise<RunningMember> {
  for (;;) {
    const running = await runOnce(options);
    if (running !== undefined) return running;
  }
}

/** @returns undefined if the member has auto-join, and learns that it was removed while it was down. */
async function runOnce(options: RunOptions): Promise<RunningMember | undefined> {
  const { platform, onRemoved } = options;
  let audit: AuditLog | undefined;
  let autoJoin: AutoJoin | undefined;
  let dataDir: Member["dataDir"] | undefined;
  /** Auto-join records a removal in the data directory, which a suspended member must not change. */
  const recorder = (): AutoJoin | undefined => (dataDir?.problem === "displaced" ? undefined : autoJoin);
  const onFatal = (error: Error): void => {
    recorder()?.noteFailed(error);
    audit?.abandon();
    options.onFatal(error);
  };
  const log = platform.log.withCaller("embed/run-member.ts");
  checkDataDirectory(options.settings, platform, log);
  const limitsPath = options.settings.values["quorate-limits-file"];
  const limitsFile = limitsPath === "" ? undefined : await LimitsFile.open(limitsPath, log);
  const settings = await joinSettings(options.settings, platform, log);
  const { values } = settings;
  warnAboutReadableTokenKey(values, platform.disk, log);
  const servers = new Servers(platform, values, log);
  const tracer = Tracer.start(values, platform);
  const teardown = new Teardown();
  teardown.add({ release: () => tracer?.stop() });
  // Opened later, but it must record the calls that end when the servers close.
  teardown.add({ release: () => audit?.stop(), abandon: () => audit?.abandon() });
  const requestLog = requestLogOf(settings, platform);
  let statistics: MemberStatistics | undefined;
  const onHandled: HandledListener = (call, code, tookMs, message) => {
    audit?.onHandled(call, code, message);
    statistics?.requests.onHandled(call, code, tookMs);
    requestLog.onHandled(call, code, tookMs);
    tracer?.onHandled(call, code, tookMs, message);
    options.stalls?.recordCall(call.method.path, tookMs);
  };
  const grpc = grpcServerOf(settings, platform, {
    onHandled,
    onSent: (call, code, tookMs) => statistics?.requests.onSent(call, code, tookMs),
  });
  teardown.add(() => servers.destroy());
  teardown.add(() => grpc.close());
  teardown.add({ release: () => servers.close(), abandon: () => void servers.close() });
  let isServing = false;
  let stoppedToRejoin: Promise<void> | undefined;
  try {
    const host = new Host(values, platform.clock);
    host.settingsReport = () => settingsReport(settings, audit);
    const tls = await memberTls(values, platform, log, host);
    await servers.bind(settings, tls, log);
    void host.readFiles();
    const pprof = values["enable-pprof"] ? await startPprof(platform, log) : undefined;
    const routes = new HttpRoutes(settings, platform, pprof, host);
    routes.audit = audit = await openAuditLog(values, platform);
    servers.openHttp(routes, grpc, log);
    const peerLocalAddress = settings.gates.SetMemberLocalAddr ? peerLocalAddressOf(values, log) : undefined;
    const startBackups = await prepareBackups(settings, platform, options.backupHost);
    log.info("starting an etcd server", {
      ...effectiveConfiguration(settings, peerLocalAddress, platform.disk),
      ...(options.commit === undefined ? {} : { "quorate-commit": options.commit }),
    });
    const discovery = withDiscoveryCallback(discoveryOf(values, platform), options.onWaiting);
    const config = { ...settings.member, ...discovery, peerTls: tls.peerDial, peerLocalAddress };
    if (values["quorate-auto-join"]) {
      const { createAutoJoin } = await import("./auto-join-host.ts");
      const onWaiting = (server: PeerServer): void => {
        servers.openPeersEarly(server);
        options.onWaiting?.(async () => (await loadObservers()).observeJoinWait({ config, platform }));
      };
      autoJoin = createAutoJoin({ settings, config, platform, backupHost: options.backupHost, onWaiting });
      routes.autoJoin = autoJoin;
      teardown.add(() => autoJoin?.close());
    }
    const member = await startOrRepair(config, values, platform, autoJoin);
    teardown.add({ abandon: () => void member.passwords.close() });
    ({ dataDir } = member);
    member.lifecycle.onFatal = onFatal;
    let wasRunning = false;
    member.lifecycle.whenRemovalKnown(() => {
      // A member that was removed while it was down never hears from a leader.
      wasRunning = isServing || member.raft.leaderId !== 0n;
      recorder()?.noteRemoved(wasRunning);
    });
    member.lifecycle.onRemoved = () => {
      if (autoJoin === undefined || wasRunning || isServing) onRemoved();
      else stoppedToRejoin = member.stop();
    };
    limitsFile?.follow(member.prefixQuotas, member.lifecycle);
    tracer?.setMember(member);
    host.peerUrls = () => member.membership.member(member.memberId)?.peerUrls;
    const health = new HealthService();
    const services = registerServices(grpc, member, {
      health,
      onDefragment: onDefragment(settings, health, log),
      requestLog,
      streamTracer: tracer,
      // Clients are admitted only after the backups have started.
      takeBase: () => backups?.continuous?.takeBase(),
      process: processSources(values, (prefixes) => routes.metricsText(prefixes)),
      host,
      audit: audit?.attach(member),
    });
    ({ statistics } = services);
    statistics.start();
    teardown.add(() => services.statistics.stop());
    if (options.stalls !== undefined) options.stalls.onStall = (stall) => services.statistics.noteStall(stall);
    routes.attachMember(member, services, grpc);
    autoJoin?.attach(member, servers.peerServer);
    servers.openPeers(member, log);
    log.info("now serving peer/client/metrics", {
      "local-member-id": formatId(member.memberId),
      "initial-advertise-peer-urls": settings.member.initialAdvertisePeerUrls,
      "listen-peer-urls": values["listen-peer-urls"],
      "advertise-client-urls": settings.member.advertiseClientUrls,
      "listen-client-urls": values["listen-client-urls"],
      "listen-metrics-urls": values["listen-metrics-urls"],
    });
    options.stalls?.start();
    options.onStarted?.(member);
    options.onWaiting?.(async () => (await loadObservers()).observeMemberWait(member));
    await member.whenReady();
    await autoJoin?.prepareToServe(member);
    if (stoppedToRejoin !== undefined) throw new Error("the member was removed");
    isServing = true;
    log.info("ready to serve client requests");
    if (values["quorate-auto-promote"] || values["quorate-repair"]) promoteWhenReady(member);
    if (values["quorate-repair"]) monitorCorruptAlarm(member, options.onOutvoted ?? onFatal);
    const backups: RunningBackups | undefined = startBackups?.(member);
    teardown.add({ abandon: () => backups?.continuous?.abandon() });
    teardown.add({ abandon: () => void backups?.scheduled?.stop() });
    backups?.continuous?.registerPeerEndpoint(servers.peerServer);
    routes.complete({ member, services, grpc, backups });
    logServing(log);
    servers.openClients(routes, grpc, log);
    const stop = async (): Promise<void> => {
      try {
        await shutDown({ ...options, servers, grpc, services, health, member, backups, log });
      } finally {
        await teardown.release();
      }
    };
    return { member, backups, stop: once(stop), abandon: () => teardown.abandon() };
  } catch (error) {
    await teardown.release();
    if (stoppedToRejoin === undefined) throw error;
    await stoppedToRejoin;
    return undefined;
  }
}

/** Only a slow start under a service manager needs this module. */
function loadObservers() {
  return import("./peer-wait/observe-peers.ts");
}

function withDiscoveryCallback(
  discoveryConfig: ReturnType<typeof discoveryOf>,
  onWaiting: RunOptions["onWaiting"],
): typeof discoveryConfig {
  const { discovery } = discoveryConfig;
  if (discovery?.kind !== "registry") return discoveryConfig;
  const join: typeof discovery.join = (memberId, self) => {
    let wait = stoppedPeers;
    onWaiting?.(() => Promise.resolve(wait));
    return discovery.join(memberId, self).finally(() => (wait = { cause: "pending", reason: "bootstrapping" }));
  };
  return { ...discoveryConfig, discovery: { ...discovery, join } };
}

function requestLogOf({ member }: Settings, { log, clock }: Platform): RequestLog {
  const { warningUnaryRequestDurationMs: warnMs, warningApplyDurationMs: warnReadMs } = member;
  return new RequestLog({ log, clock, warnMs, warnReadMs });
}

function grpcServerOf(
  { values, member }: Settings,
  { clock, log }: Platform,
  listeners: Pick<GrpcServerOptions, "onHandled" | "onSent">,
): GrpcServer {
  return new GrpcServer({
    clock,
    maxReceiveBytes: values["max-request-bytes"] + grpcOverheadBytes,
    maxHeldBytes: Math.max(member.memory.clientBytes, 4 * values["max-request-bytes"]),
    maxConcurrentStreams: values["max-concurrent-streams"],
    keepaliveMinTimeMs: values["grpc-keepalive-min-time"],
    keepaliveIntervalMs: values["grpc-keepalive-interval"],
    keepaliveTimeoutMs: values["grpc-keepalive-timeout"],
    measuresHandling: values.metrics === "extensive",
    onEvicted: evictionLog(log.withCaller("grpc/eviction-log.ts"), clock),
    ...listeners,
  });
}

/** With the gate enabled, load balancers that check the health service avoid the member during defragmentation. */
function onDefragment({ gates: { StopGRPCServiceOnDefrag } }: Settings, health: HealthService, log: Logger) {
  return (isActive: boolean): void => {
    if (!StopGRPCServiceOnDefrag) return;
    health.setStatus("", isActive ? ServingStatus.notServing : ServingStatus.serving);
    if (isActive) log.warn(statusChanged, { service: "", status: "NOT_SERVING", reason: "defrag is active" });
    else logServing(log);
  };
}

/** The health service reports SERVING from the start; test libraries wait for this line. */
function logServing(log: Logger): void {
  log.info(statusChanged, { service: "", status: "SERVING" });
}

function startPprof({ clock }: Platform, log: Logger): Promise<Handler> {
  log.info("pprof is enabled", { path: pprofPrefix.slice(0, -1) });
  return pprofHandler(clock);
}

function checkDataDirectory({ values }: Settings, { disk }: Platform, log: Logger): void {
  const path = values["data-dir"];
  const names = listDirectory(disk, path);
  if (names.includes("proxy")) {
    if (names.includes("member")) throw new Error("invalid datadir; both member and proxy directories exist");
    throw new Error("v2 http proxy has already been deprecated in 3.6");
  }
  for (const name of names) {
    if (name !== "member" && name !== "fixtures" && !isLockSocket(name)) {
      log.warn("found invalid file under data directory", { filename: name, "data-dir": path });
    }
  }
  const isMember = names.includes("member");
  log.info(isMember ? "server has already been initialized" : "Initialize and start etcd server", {
    "data-dir": path,
    "dir-type": isMember ? "member" : "empty",
  });
}

function listDirectory(disk: Disk, path: string): string[] {
  try {
    return disk.exists(path) ? disk.list(path) : [];
  } catch (cause) {
    throw new Error(`failed to list data directory: ${asError(cause).message}`, { cause });
  }
}

function once(action: () => Promise<void>): () => Promise<void> {
  let result: Promise<void> | undefined;
  return () => (result ??= action());
}
