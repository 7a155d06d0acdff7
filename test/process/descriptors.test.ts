/** A client that leaks connections until the descriptor limit is reached locks out neither probes, peers nor other clients. */
import { writeFileSync } from "node:fs";
import { get as httpGet } from "node:http";
import { connect, type Socket } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { opening } from "./raw-grpc.ts";

/**
 * Each limit leaves fewer connection slots than are leaked. The member's is higher than the gateway's, whose
 * connections it receives.
 */
const fileLimits = { member: 256, gateway: 100, "grpc-proxy": 150 };
const leakedPerPort = 100;
const folder = temporaryFolder();
const processes: ServerProcess[] = [];
const ports = { client: 0, peer: 0, metrics: 0, gateway: 0, proxy: 0, proxyMetrics: 0 };
const url = (port: number): string => `http://127.0.0.1:${port}`;

beforeAll(async () => {
  [ports.client, ports.peer, ports.metrics, ports.gateway, ports.proxy, ports.proxyMetrics] = await freePorts(6);
  const args = [`--listen-metrics-urls=${url(ports.metrics)}`];
  processes.push(await ServerProcess.start({ command: limited("member"), dataDir: join(folder, "data"), ports, args }));
  for (const [name, port, ...more] of [
    ["gateway", ports.gateway],
    ["grpc-proxy", ports.proxy, `--metrics-addr=${url(ports.proxyMetrics)}`],
  ] as const) {
    const flags = [name, "start", `--endpoints=127.0.0.1:${ports.client}`, `--listen-addr=127.0.0.1:${port}`, ...more];
    processes.push(ServerProcess.spawn({ command: limited(name), flags, env: {}, port, peerUrl: "" }));
  }
  for (const port of [ports.gateway, ports.proxyMetrics]) await eventually("a proxy serves", () => succeeds(port));
});

afterAll(async () => {
  await Promise.all(processes.map((each) => each.kill()));
  removeFolder(folder);
});

function limited(name: keyof typeof fileLimits): string {
  const path = join(folder, name);
  writeFileSync(path, `#!/bin/sh\nulimit -n ${fileLimits[name]}\nexec "${program("etcd")}" "$@"\n`, { mode: 0o755 });
  return path;
}

function succeeds(port: number, localAddress = "127.0.0.1"): Promise<boolean> {
  const path = port === ports.peer ? "/version" : "/health";
  return new Promise((resolve) => {
    const options = { host: "127.0.0.1", port, path, localAddress, agent: false };
    httpGet(options, (response) => resolve(response.resume().statusCode === 200)).on("error", () => resolve(false));
  });
}

/** Opens connections until the server closes some. */
async function leak(port: number, bytes: string | Uint8Array): Promise<Socket[]> {
  const sockets = Array.from({ length: leakedPerPort }, () => connect(port, "127.0.0.1").on("error", () => undefined));
  for (const socket of sockets) socket.resume().write(bytes);
  await eventually("the limit is reached", () => sockets.some((socket) => socket.destroyed));
  return sockets;
}

const watchBody = '{"create_request":{"key":"YQ=="}}';
const watch = `POST /v3/watch HTTP/1.1\r\nHost: x\r\nContent-Length: ${watchBody.length}\r\n\r\n${watchBody}`;
const partialHeaders = "GET /health HTTP/1.1\r\nHo";

test.each([
  ["idle gRPC connections", "client", opening, "metrics"],
  ["open watches", "client", watch, "peer"],
  ["incomplete request headers", "metrics", partialHeaders, "client"],
  ["silent connections", "peer", "", "client"],
  ["idle gRPC connections", "proxy", opening, "proxyMetrics"],
  ["idle gRPC connections", "gateway", opening, "metrics"],
] as const)("%s on the %s port are evicted for new connections", async (_, name, bytes, unaffected) => {
  await withClient(url(ports.client), async (established) => {
    await put(established, "before", "");
    const leaked = await leak(ports[name], bytes);
    try {
      expect(await succeeds(ports[unaffected])).toBe(true);
      await eventually("the leaking host is served", () => succeeds(ports[name]));
      leaked.push(...(await leak(ports[name], bytes)));
      // Only Linux has this address without configuration.
      if (process.platform === "linux") expect(await succeeds(ports[name], "127.0.0.2")).toBe(true);
      expect(leaked.slice(0, leakedPerPort).some((socket) => !socket.destroyed)).toBe(true);
      await put(established, "after", "");
    } finally {
      for (const socket of leaked) socket.destroy();
    }
  });
  await eventually("the port has free slots", () => succeeds(ports[name]));
});
