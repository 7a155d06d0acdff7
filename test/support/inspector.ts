import { httpGet } from "../../src/cli/shared/http-get.ts";
import { NodeClock } from "../../src/platform/node/clock.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { connectWith } from "./client.ts";
import { defaultTimeoutMs } from "./process.ts";

/** For a cluster without TLS or authentication. */
export function inspectorOf(endpoints: readonly string[]): Inspector {
  return new Inspector({
    endpoints,
    timeoutMs: defaultTimeoutMs,
    clock: new NodeClock(),
    logIn: async () => undefined,
    connect: async (endpoint, _, createClient) => connectWith(endpoint, createClient),
    httpGet: (endpoint, path) => httpGet(endpoint, path, { timeoutMs: defaultTimeoutMs }),
    serverCertificate: async () => undefined,
  });
}
