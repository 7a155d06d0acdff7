/** The follower's `/metrics`, `/health` and `/livez`. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { FollowerStatus } from "../../../../backup/follow/follower-status.ts";
import { registerBackupMetrics } from "../../../../http-api/metrics/backup-metrics.ts";
import { contentType, MetricsRegistry } from "../../../../http-api/metrics/registry.ts";
import { registerRuntimeMetrics } from "../../../../http-api/metrics/runtime-metrics.ts";
import type { Disk } from "../../../../platform/disk.ts";

const connectionsMax = 64;

type Response = readonly [status: number, type: string, body: string];

/** @throws {Error} if the address cannot be used. */
export async function serveStatus(
  address: { readonly host: string; readonly port: number },
  status: FollowerStatus,
  disk: Disk,
): Promise<Server> {
  const registry = new MetricsRegistry();
  registerBackupMetrics(registry, { scheduled: undefined, continuous: status });
  registerRuntimeMetrics(registry, disk, performance.timeOrigin);
  const routes = new Map<string, () => Response>([
    ["/metrics", () => [200, contentType, registry.text()]],
    ["/health", () => healthOf(status)],
    ["/livez", () => [200, "text/plain", "ok\n"]],
  ]);
  const server = createServer(({ url = "" }, response) => {
    const [code, type, body] = routes.get(url.split("?", 1)[0])?.() ?? [404, "text/plain", "404 page not found\n"];
    response.writeHead(code, { "Content-Type": type }).end(body);
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(address), "listening");
  return server;
}

/** Has the form of etcd's `/health`. */
function healthOf({ unhealthyReason: reason }: FollowerStatus): Response {
  const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? "" });
  return [reason === undefined ? 200 : 503, "application/json", body];
}
