/** The follower's `/metrics`, `/health` and `/livez`. */
import { once } from "node:events";
import { createServer, type Server } from "node:http";
import type { FollowerStatus } from "../../../../backup/follow/follower-status.ts";
import { registerBackupMetrics } from "../../../../http-api/metrics/backup-metrics.ts";
import { contentType, MetricsRegistry } from "../../../../http-api/metrics/registry.ts";
import { registerRuntimeMetrics } from "../../../../http-api/metrics/runtime-metrics.ts";
import type { Disk } from "../../../../platform/disk.ts";
import type { Liveness } from "./liveness.ts";

const connectionsMax = 64;

type Response = readonly [status: number, type: string, body: string];

/** @throws {Error} if the address cannot be used. */
export async function serveStatus(
  address: { readonly host: string; readonly port: number },
  status: FollowerStatus,
  liveness: Liveness,
  disk: Disk,
): Promise<Server> {
  const registry = new MetricsRegistry();
  registerBackupMetrics(registry, { scheduled: undefined, continuous: status });
  registerRuntimeMetrics(registry, disk, performance.timeOrigin);
  const routes = new Map<string, () => Response | Promise<Response>>([
    ["/metrics", () => [200, contentType, registry.text()]],
    ["/health", () => healthOf(status)],
    ["/livez", async () => livezOf(await liveness())],
  ]);
  const server = createServer(({ url = "" }, response) => {
    const route = routes.get(url.split("?", 1)[0]) ?? ((): Response => [404, "text/plain", "404 page not found\n"]);
    void Promise.resolve(route()).then(([code, type, body]) =>
      response.writeHead(code, { "Content-Type": type }).end(body),
    );
  });
  server.maxConnections = connectionsMax;
  await once(server.listen(address), "listening");
  return server;
}

function livezOf(reason: string | undefined): Response {
  return [reason === undefined ? 200 : 503, "text/plain", `${reason ?? "ok"}\n`];
}

/** Has the form of etcd's `/health`. */
function healthOf({ unhealthyReason: reason }: FollowerStatus): Response {
  const body = JSON.stringify({ health: String(reason === undefined), reason: reason ?? "" });
  return [reason === undefined ? 200 : 503, "application/json", body];
}
