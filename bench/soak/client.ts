/** Creates the clients of a soak run. */
import { Client } from "../../src/client/tools/client.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import type { Chain } from "./certificates.ts";

export function clientFactory(tls: Chain | undefined): (endpoints: readonly string[], user?: string) => Client {
  // Clients with the same logger share the loaded certificates. Loading them for each client would limit the rate of connections.
  const log = createStderrLogger("fatal");
  const { network, clock, random } = createNodePlatform({ log });
  return (endpoints, user) =>
    new Client({
      network,
      clock,
      random,
      log,
      endpoints,
      dialTimeoutMs: 30_000,
      keepaliveTimeMs: 0,
      keepaliveTimeoutMs: 0,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
      security: tls && { caFile: tls.ca, certFile: tls.cert, keyFile: tls.key },
      credentials: user === undefined ? undefined : { user, password: "soak" },
    });
}
