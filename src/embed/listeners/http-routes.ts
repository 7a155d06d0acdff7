/**
 * The HTTP routes of a member, which become available in stages:
 *
 *     ports bound: live, no leader ─► data opened: the member's actual state ─► ready: the JSON gateway too
 *
 * On the client port, a request for a route that is not available yet waits for it. The metrics port always has the
 * same routes.
 */
import type { AuditLog } from "../../audit/audit-log.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { AccessRules } from "../../http-api/access.ts";
import { debugVarsHandler } from "../../http-api/debug-vars.ts";
import { gatewayHandler, remoteOf } from "../../http-api/gateway/gateway-handler.ts";
import { gatewayUpgrade } from "../../http-api/gateway/websocket-bridge.ts";
import { HealthCounters, healthHandlers, type HealthSource } from "../../http-api/health.ts";
import { healthBeforeStart, memberHealth } from "../../http-api/member-health.ts";
import type { BackupCounters } from "../../server/contract/backup-counters.ts";
import { MetricsHandler, type MetricsSources } from "../../http-api/metrics/metrics-handler.ts";
import type { Handler } from "../../http-api/handler.ts";
import { pprofPrefix } from "../../http-api/pprof/pprof-handlers.ts";
import { HttpServer, type Routes } from "../../http-api/server.ts";
import { versionHandler } from "../../http-api/version.ts";
import { formatVersion } from "../../membership/version.ts";
import type { Logger } from "../../platform/logger.ts";
import type { TlsIdentity } from "../../platform/network.ts";
import type { Platform } from "../../platform/platform.ts";
import type { HostSource } from "../../server/contract/host.ts";
import type { Member } from "../../server/contract/member.ts";
import type { Services } from "../../server/services/register.ts";
import { gatesForMetrics } from "../settings/feature-gates.ts";
import { quorateVersion } from "../version.ts";
import type { Settings } from "../settings/settings.ts";
import { etcdVersion } from "../../membership/version.ts";

export class HttpRoutes {
  /** The server for the client port. */
  readonly client: HttpServer;
  /** The server for the metrics port. */
  readonly metrics: HttpServer;
  readonly #settings: Settings;
  readonly #log: Logger;
  readonly #host: HostSource;
  readonly #startedAt: number;
  readonly #features: ReturnType<typeof gatesForMetrics>;
  readonly #health = new HealthCounters();
  readonly #metricsHandler: MetricsHandler;
  readonly #prefixes: readonly (readonly [string, Handler])[];
  #member: Member | undefined;
  #isComplete = false;
  /** Set before the first request if the member has an audit log. */
  audit: AuditLog | undefined;
  /** Set before the member is attached. */
  autoJoin: MetricsSources["autoJoin"];

  /** @param pprof - the handler for `/debug/pprof/`, if enabled. */
  constructor(settings: Settings, { clock, disk, log }: Platform, pprof: Handler | undefined, host: HostSource) {
    this.#host = host;
    this.#settings = settings;
    this.#log = log.withCaller("http-api/health.ts");
    this.#startedAt = clock.now() - process.uptime() * 1000;
    this.#prefixes = pprof === undefined ? [] : [[pprofPrefix, pprof]];
    this.#features = gatesForMetrics(settings.gates, settings.values["feature-gates"]);
    this.#metricsHandler = new MetricsHandler({
      features: this.#features,
      health: this.#health,
      startedAt: this.#startedAt,
      quorateVersion,
      disk,
    });
    this.metrics = new HttpServer({ clock, handlers: this.#statusHandlers(healthBeforeStart, false) });
    this.client = new HttpServer({
      clock,
      access: this.#accessRules(),
      isOpening: true,
      ...this.#clientRoutes(healthBeforeStart),
    });
  }

  /** Call when the member has started; it may still be waiting for its peers. */
  attachMember(member: Member, services: Services, grpc: GrpcServer): void {
    this.#member = member;
    this.#attachMetrics({ member, services, grpc, backups: undefined });
    // Linearizable reads succeed before the member has published its attributes, and before auto-join has promoted it.
    const isHeld = (): boolean => !this.#isComplete;
    const health = memberHealth(member, isHeld);
    this.metrics.setRoutes({ handlers: this.#statusHandlers(health, false) });
    this.client.setRoutes({ isOpening: true, ...this.#clientRoutes(health) });
  }

  /** Call when the member is ready. Adds the remaining routes. */
  complete(served: ServedMember): void {
    const { member, grpc, backups } = served;
    this.#isComplete = true;
    if (backups !== undefined) this.#attachMetrics(served);
    const routes = this.#clientRoutes(memberHealth(member));
    if (!this.#settings.values["enable-grpc-gateway"]) {
      this.client.setRoutes(routes);
      return;
    }
    const { requests } = served.services.statistics;
    const gateway = { grpc, clock: member.platform.clock, onSent: requests.onSent.bind(requests) };
    this.client.setRoutes({
      ...routes,
      prefixes: [["/v3/", gatewayHandler(gateway)], ...this.#prefixes],
      upgrades: [["/v3/", gatewayUpgrade(gateway)]],
    });
  }

  /** The current body of `/metrics` without key prefixes, or the part that `prefixes` select. */
  metricsText(prefixes?: readonly string[]): string {
    return this.#metricsHandler.registry().text(prefixes);
  }

  /** @param isGrpcPort - whether the handlers are served on the port of the gRPC API. */
  #statusHandlers(source: HealthSource, isGrpcPort: boolean): Map<string, Handler> {
    // By default, only a scraper that could read the keys themselves sees their prefixes.
    const showsPrefixes = (tls: TlsIdentity | undefined): boolean =>
      this.#settings.values["quorate-metrics-prefixes"] ||
      (this.#member?.auth.isEnabled === false && (isGrpcPort || tls?.verified === true));
    return healthHandlers(source, this.#health, this.#log).set("/metrics", this.#metricsHandler.handler(showsPrefixes));
  }

  #clientRoutes(health: HealthSource): Routes {
    const member = this.#member;
    const handlers = this.#statusHandlers(health, this.#settings.values["listen-client-http-urls"].length === 0);
    handlers.set(
      "/version",
      versionHandler(() => versions(member)),
    );
    if (member !== undefined) handlers.set("/debug/vars", debugVarsHandler(member));
    return { handlers, prefixes: this.#prefixes };
  }

  #attachMetrics(served: ServedMember): void {
    this.#metricsHandler.setSources({
      ...served,
      audit: this.audit?.counters,
      autoJoin: this.autoJoin,
      host: this.#host,
      health: this.#health,
      features: this.#features,
      startedAt: this.#startedAt,
    });
  }

  #accessRules(): AccessRules {
    const { values } = this.#settings;
    const gatewayUsesCertAuth = values["enable-grpc-gateway"] && values["client-cert-auth"];
    return {
      cors: values.cors,
      hostWhitelist: values["host-whitelist"],
      onRejectedHost: (host) => this.#log.warn("rejecting HTTP request to prevent DNS rebinding attacks", { host }),
      onDenied: (request, { tls, path = "" }, reason) => {
        const origin = { protocol: "http", tls, userAgent: request.headers["user-agent"] } as const;
        this.audit?.httpDenied(remoteOf(request), origin, path, reason);
      },
      commonNameRejectedPath: () => (gatewayUsesCertAuth && this.#member?.auth.isEnabled === true ? "/v3/" : undefined),
    };
  }
}

export interface ServedMember {
  readonly member: Member;
  readonly services: Services;
  readonly grpc: GrpcServer;
  /** Undefined on a member without a backup schedule. */
  readonly backups: BackupCounters | undefined;
}

function versions(member: Member | undefined): {
  server: string;
  cluster: string | undefined;
  storage: string | undefined;
} {
  const clusterVersion = member?.membership.clusterVersion;
  return {
    server: member?.serverVersion ?? etcdVersion,
    cluster: clusterVersion === undefined ? undefined : formatVersion(clusterVersion),
    storage: member?.storageVersion,
  };
}
