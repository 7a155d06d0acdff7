/** `GOFAIL_HTTP=host:port`: the HTTP listener through which a test controls the failpoints of this process. */
import type { Failpoints } from "../../base/failpoints.ts";
import { failpointsHandler } from "../../http-api/failpoints-handler.ts";
import { HttpServer } from "../../http-api/server.ts";
import { ConnectionLimiter } from "../../platform/connection-limiter.ts";
import type { Platform } from "../../platform/platform.ts";
import { Listeners } from "./listeners.ts";

/** A test needs only one or two connections. */
const connectionsMax = 64;

/** Serves until the process ends. @throws {ListenError} */
export async function serveFailpoints(failpoints: Failpoints, address: string, platform: Platform): Promise<void> {
  const limiter = new ConnectionLimiter(connectionsMax, platform.clock, () => undefined);
  const listeners = new Listeners(platform, limiter);
  await listeners.bind(`http://${address}`);
  const { clock } = platform;
  listeners.serve({
    http: new HttpServer({ clock, handlers: new Map(), prefixes: [["/", failpointsHandler(failpoints)]] }),
  });
  const where = listeners.addresses.map((bound) => ("path" in bound ? bound.path : `${bound.host}:${bound.port}`));
  platform.log.warn("any client that reaches this address can enable failpoints; for tests only", {
    address: where.join(","),
  });
}
