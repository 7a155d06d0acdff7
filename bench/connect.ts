/** Creates a quorate client, with logging off, for a local member. The caller closes it. */
import { Client } from "../src/client/tools/client.ts";
import { createNodePlatform, createStderrLogger } from "../src/platform/node/index.ts";
import type { TlsFiles } from "./servers.ts";

interface ConnectOptions {
  readonly dialTimeoutMs?: number;
  readonly tls?: TlsFiles | undefined;
}

export function connect(port: number, { dialTimeoutMs = 5_000, tls }: ConnectOptions = {}): Client {
  const log = createStderrLogger("fatal");
  const { network, clock, random } = createNodePlatform({ log });
  return new Client({
    network,
    clock,
    random,
    log,
    endpoints: [`${tls === undefined ? "http" : "https"}://127.0.0.1:${port}`],
    security: tls && { caFile: tls.cert, certFile: tls.cert, keyFile: tls.key },
    dialTimeoutMs,
    keepaliveTimeMs: 0,
    keepaliveTimeoutMs: 0,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  });
}
