/** The `/metrics` handler. */
import { gzip } from "node:zlib";
import type { Disk } from "../../platform/disk.ts";
import type { TlsIdentity } from "../../platform/network.ts";
import type { Handler, HandlerRequest, HandlerResponse } from "../handler.ts";
import type { AuditCounters } from "../../server/contract/audit.ts";
import type { BackupCounters } from "../../server/contract/backup-counters.ts";
import type { HostSource } from "../../server/contract/host.ts";
import { registerAuditMetrics } from "./audit-metrics.ts";
import { registerBackupMetrics } from "./backup-metrics.ts";
import { registerCertificateMetrics } from "./certificate-metrics.ts";
import { registerGrpcMetrics, type GrpcCounters } from "./grpc-metrics.ts";
import { registerEarlyMetrics, registerMemberMetrics, type MemberMetricsSources } from "./member-metrics.ts";
import { type NetworkMetricsSources, registerNetworkMetrics } from "./network-metrics.ts";
import { registerLegacyMetrics } from "./legacy-metrics.ts";
import { contentType, MetricsRegistry, type Scrape } from "./registry.ts";
import { registerRuntimeMetrics } from "./runtime-metrics.ts";
import { registerSpaceMetrics } from "./space-metrics.ts";
import { registerPrefixQuotaMetrics } from "./prefix-quota-metrics.ts";
import { registerUsageMetrics } from "./usage-metrics.ts";

/** Metrics text compresses to about a tenth at any level. */
const gzipLevel = 1;

/** Services whose metrics appear on first use. etcd registers Lock and Election after it initializes its metrics. */
const exportedOnFirstUse = new Set([
  "v3lockpb.Lock",
  "v3electionpb.Election",
  "quoratepb.Backup",
  "quoratepb.Host",
  "quoratepb.Space",
  "quoratepb.Statistics",
]);

export interface MetricsSources extends MemberMetricsSources, NetworkMetricsSources {
  readonly grpc: GrpcCounters;
  readonly host: HostSource;
  /** Undefined on a member without a backup schedule. */
  readonly backups: BackupCounters | undefined;
  /** Undefined on a member without an audit log. */
  readonly audit?: AuditCounters | undefined;
  /** Process start time, in Unix milliseconds. */
  readonly startedAt: number;
}

/** The sources that are available before the member starts. */
export type EarlyMetricsSources = Pick<MetricsSources, "features" | "health" | "startedAt"> & {
  readonly disk: Disk;
  readonly quorateVersion: string;
};

/** Registers the metrics lazily, at the first scrape, so that they do not delay startup. */
export class MetricsHandler {
  readonly #quorateVersion: string;
  #register: (registry: MetricsRegistry) => void;
  #registry: MetricsRegistry | undefined;
  #requests = 0;
  #inFlight = 0;

  /** Until the member starts, exports the process metrics and reports that there is no leader. */
  constructor({ disk, startedAt, quorateVersion, ...sources }: EarlyMetricsSources) {
    this.#quorateVersion = quorateVersion;
    this.#register = (registry) => {
      registerEarlyMetrics(registry, sources);
      registerRuntimeMetrics(registry, disk, startedAt);
    };
  }

  /** Exports the metrics of a running member from now on. */
  setSources(sources: MetricsSources): void {
    this.#registry = undefined;
    this.#register = (registry) => {
      registerMemberMetrics(registry, sources);
      registerNetworkMetrics(registry, sources);
      registerLegacyMetrics(registry);
      registerGrpcMetrics(registry, sources.grpc, (service) => !exportedOnFirstUse.has(service));
      registerSpaceMetrics(registry, sources.member);
      registerUsageMetrics(registry, sources.member);
      registerPrefixQuotaMetrics(registry, sources.member);
      registerCertificateMetrics(registry, sources.host);
      if (sources.backups !== undefined) registerBackupMetrics(registry, sources.backups);
      if (sources.audit !== undefined) registerAuditMetrics(registry, sources.audit);
      registerRuntimeMetrics(registry, sources.member.platform.disk, sources.startedAt);
    };
  }

  /** @param showsPrefixes - whether the scraper on this connection may see key prefixes. */
  handler(showsPrefixes: (tls: TlsIdentity | undefined) => boolean): Handler {
    return (request, response, _url, tls) => this.#serve(request, response, { showsPrefixes: showsPrefixes(tls) });
  }

  #serve(request: HandlerRequest, response: HandlerResponse, scrape: Scrape): void {
    this.#inFlight++;
    const text = this.registry().text(undefined, scrape);
    this.#inFlight--;
    this.#requests++;
    const headers = { "Content-Type": contentType };
    if (!acceptsGzip(request.headers["accept-encoding"])) {
      response.writeHead(200, headers);
      response.end(text);
      return;
    }
    // Compressed on another thread.
    gzip(text, { level: gzipLevel }, (error, compressed) => {
      if (error !== null) {
        response.destroy(error);
        return;
      }
      response.writeHead(200, { ...headers, "Content-Encoding": "gzip" });
      response.end(compressed);
    });
  }

  registry(): MetricsRegistry {
    this.#registry ??= this.#createRegistry();
    return this.#registry;
  }

  #createRegistry(): MetricsRegistry {
    const registry = new MetricsRegistry();
    this.#register(registry);
    registry.gauge("quorate_build_info", "Always 1. The labels hold the versions of quorate and Node.js.", () => [
      { labels: { version: this.#quorateVersion, node_version: process.versions.node }, value: 1 },
    ]);
    registry.gauge(
      "promhttp_metric_handler_requests_in_flight",
      "Current number of scrapes being served.",
      () => this.#inFlight,
    );
    registry.counter("promhttp_metric_handler_requests_total", "Total number of scrapes by HTTP status code.", () => [
      { labels: { code: "200" }, value: this.#requests },
      { labels: { code: "500" }, value: 0 },
      { labels: { code: "503" }, value: 0 },
    ]);
    return registry;
  }
}

/** Whether `Accept-Encoding` allows gzip. Handles only the simple forms that Prometheus and its Go client send. */
function acceptsGzip(header: string | undefined): boolean {
  return (header ?? "").split(",").some((part) => {
    const [name, ...parameters] = part.split(";").map((text) => text.trim());
    return name === "gzip" && !parameters.some((text) => /^q=0(\.0*)?$/.test(text));
  });
}
