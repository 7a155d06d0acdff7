/** Binds the client to Node.js. */
import { NodeClock } from "../../platform/node/clock.ts";
import { NodeNetwork } from "../../platform/node/network.ts";
import { NodeRandom } from "../../platform/node/random.ts";
import { NodeResolver } from "../../platform/node/resolver.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { openClient } from "./open-client.ts";
import type { Client, ConnectOptions } from "./types.ts";

/** Resolves when a member is reachable and has accepted the credentials. The client keeps the process alive until it is closed. */
export function connect(options: ConnectOptions): Promise<Client> {
  // A library reports through its errors, not on the application's standard error.
  const log = createStderrLogger("fatal", () => undefined);
  const resolver = new NodeResolver();
  const network = new NodeNetwork(false, resolver);
  return openClient({ network, resolver, clock: new NodeClock(), random: new NodeRandom(), log }, options);
}
