/**
 * Graceful shutdown of a member, in etcd's order: transfer leadership, close the listeners, drain gRPC and JSON calls, remove
 * the lock waiters among them, then stop Raft and close the WAL and the backend (`EtcdMember.stop`).
 */
import type { RunningBackups } from "../backup/prepare-backups.ts";
import type { HealthService } from "../grpc/health.ts";
import type { GrpcServer } from "../grpc/server.ts";
import type { Clock } from "../platform/clock.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { verifyPersistedState } from "../server/bootstrap/persisted-state.ts";
import type { Member } from "../server/contract/member.ts";
import type { Services } from "../server/services/register.ts";
import type { Servers } from "./listeners/servers.ts";

/** Time that in-flight calls get to finish before their connections are closed. */
const drainTimeoutMs = 5_000;
/** Time that lock waiters get to delete their keys. Without a quorum, those end with their leases. */
const leaveTimeoutMs = 2_000;

interface ShutdownContext {
  readonly servers: Servers;
  readonly grpc: GrpcServer;
  readonly services: Pick<Services, "endWaits">;
  readonly health: HealthService;
  readonly member: Member;
  readonly backups: RunningBackups | undefined;
  readonly platform: Platform;
  readonly log: Logger;
  readonly drainTimeoutMs?: number;
}

export async function shutDown(context: ShutdownContext): Promise<void> {
  const { servers, grpc, services, health, member, backups, platform, log } = context;
  const { name, dataDir, advertiseClientUrls, initialAdvertisePeerUrls } = member.config;
  const fields = {
    name,
    "data-dir": dataDir,
    "advertise-peer-urls": initialAdvertisePeerUrls,
    "advertise-client-urls": advertiseClientUrls,
  };
  log.info("closing etcd server", fields);
  health.shutdown();
  // Transfer leadership first, while clients are still served, so that disconnected clients find a leader on a peer.
  await member.transferLeadership();
  await backups?.scheduled?.stop();
  await servers.close();
  // Streams such as watches never end on their own, so close whatever remains after the timeout.
  await waitAtMost(platform.clock, context.drainTimeoutMs ?? drainTimeoutMs, grpc.drain());
  await waitAtMost(platform.clock, leaveTimeoutMs, services.endWaits());
  grpc.close();
  // After the last response, so that the repository has every write that this member acknowledged.
  await backups?.continuous?.stop();
  await member.stop();
  servers.destroy();
  log.info("closed etcd server", fields);
  // The files in the directory may be another process's.
  if (member.dataDir.problem === "displaced") return;
  verifyPersistedState({ disk: platform.disk, log, dataDir, walDir: member.config.walDir });
}

function waitAtMost(clock: Clock, timeoutMs: number, done: Promise<unknown>): Promise<void> {
  return new Promise((resolve) => {
    const timer = clock.setTimer(resolve, timeoutMs);
    void done.then(() => {
      timer.cancel();
      resolve();
    });
  });
}
