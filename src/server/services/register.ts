/** All gRPC services of a member, on one server. */
import type { HealthService } from "../../grpc/health.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import { smallBytesMax } from "../../client-budget/holder.ts";
import type { WatchHub } from "../../mvcc/watch/watch-hub.ts";
import type { RequestAudit } from "../contract/audit.ts";
import type { HostSource } from "../contract/host.ts";
import type { Member } from "../contract/member.ts";
import type { StreamTracer } from "../contract/stream-tracer.ts";
import { MemberStatistics, type ProcessSources } from "../statistics/member-statistics.ts";
import { AbandonedKeys } from "./locks/abandoned-keys.ts";
import { AuthService } from "./auth.ts";
import { type BaseTaker, registerBackupService } from "./backup.ts";
import { ClusterService } from "./cluster.ts";
import { ElectionService } from "./locks/election.ts";
import { KvService } from "./kv.ts";
import { LeaderGuard } from "./leader-guard.ts";
import { LeaseService } from "./lease.ts";
import { LockService } from "./locks/lock.ts";
import { MaintenanceService } from "./maintenance.ts";
import { ServiceContext } from "./service-context.ts";
import { tokenGate } from "./token-gate.ts";
import { registerHostService } from "./host.ts";
import { registerSpaceService } from "./space.ts";
import { registerStatisticsService } from "./statistics.ts";
import type { RequestLog } from "./request-log.ts";
import type { ServiceMetrics } from "./service-metrics.ts";
import { createWatchHub } from "./watch/watch-jobs.ts";
import { WatchService } from "./watch/watch.ts";

/** Service state for the metrics and for shutdown. */
export interface Services {
  readonly hub: WatchHub;
  /** The owner starts and stops it, and passes it the calls that the server has handled. */
  readonly statistics: MemberStatistics;
  /** `unary 3.6` → calls. */
  readonly clientRequests: ReadonlyMap<string, number>;
  readonly metrics: ServiceMetrics;
  /** The current auth revision. */
  authRevision(): number;
  /** Reads that took longer than `--warning-apply-duration`. */
  slowReads(): number;
  /** Fails the waiting Lock and Campaign calls. Resolves when they have left their queues, or failed to. */
  endWaits(): Promise<void>;
}

export interface ServiceOptions {
  readonly health?: HealthService;
  /** Called when a defragmentation begins (true) and ends (false). */
  readonly onDefragment?: (isActive: boolean) => void;
  /** Counts slow reads; the same instance that the gRPC server reports its calls to. */
  readonly requestLog?: RequestLog;
  /** The same tracer that the gRPC server uses, because it holds the spans of the calls. */
  readonly streamTracer?: StreamTracer | undefined;
  readonly process?: ProcessSources;
  readonly takeBase?: BaseTaker;
  readonly host?: HostSource;
  /** The audit log that the gRPC server reports its calls to. */
  readonly audit?: RequestAudit | undefined;
}

/** Registers every method of the etcd API, and quorate's extensions, and connects the watch hub to the store. */
export function registerServices(server: GrpcServer, member: Member, options: ServiceOptions = {}): Services {
  const hub = createWatchHub(member);
  const statistics = new MemberStatistics(member, server.budget, () => hub.watcherCount, options.process);
  const context = new ServiceContext(member, statistics, server.budget, options.streamTracer);
  member.lifecycle.onCongested = (isCongested) => server.holdWindows(isCongested);
  member.store.writeResponseBytesMax = () => (server.budget.isAmple ? Infinity : smallBytesMax);
  const guard = new LeaderGuard(member);
  // As in etcd, a learner rejects health checks, and so does a member without a leader if the call requires one.
  options.health?.register({
    unary: (path, handle) => server.unary(path, (call, bytes) => context.admit(call, "unary") && handle(call, bytes)),
    serverStream: (path, handle) =>
      server.serverStream(path, (call, bytes) => {
        if (!context.admit(call, "stream")) return;
        guard.track(call);
        handle(call, bytes);
      }),
  });
  const methods = tokenGate(options.audit?.observe(server) ?? server, context);
  new KvService(context, guard).register(methods);
  new WatchService(context, hub, guard, options.audit).register(methods);
  new LeaseService(context, guard).register(methods);
  new ClusterService(context).register(methods);
  new MaintenanceService(context, options.onDefragment).register(methods);
  new AuthService(context).register(methods);
  registerBackupService(methods, context, options.takeBase);
  registerSpaceService(methods, context);
  if (options.host !== undefined) registerHostService(methods, context, options.host);
  registerStatisticsService(methods, context);
  const abandonedKeys = new AbandonedKeys(member, context.recipes);
  new LockService(context, hub, abandonedKeys).register(methods);
  new ElectionService(context, hub, abandonedKeys).register(methods);
  const { clientRequests, metrics } = context;
  const slowReads = (): number => options.requestLog?.slowReads ?? 0;
  const endWaits = (): Promise<void> => context.recipes.stop();
  return { hub, statistics, clientRequests, metrics, authRevision: () => member.auth.revision, slowReads, endWaits };
}
