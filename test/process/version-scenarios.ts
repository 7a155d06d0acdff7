/** Behavior that is new in etcd 3.7. The interoperability suite runs the same scenarios on upstream's programs. */
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { expect, onTestFinished } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { clusterVersions, metricLines } from "../support/metrics.ts";
import {
  freePorts,
  defaultTimeoutMs,
  removeFolder,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

function folderForTest(): string {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  return folder;
}

function killedAfterTest(server: ServerProcess): ServerProcess {
  onTestFinished(() => server.kill());
  return server;
}

/** After an upgrade from `etcd36` to `etcd37` with `args`, `etcd_cluster_version` reports 0 for the previous version. */
export async function expectPreviousVersionIsZero(
  etcd36: string,
  etcd37: string,
  args: readonly string[] = [],
): Promise<void> {
  const dataDir = join(folderForTest(), "data");
  const stages = [
    { options: { command: etcd36 }, expected: { "3.6": 1 } },
    { options: { command: etcd37, args }, expected: { "3.6": 0, "3.7": 1 } },
  ];
  for (const { options, expected } of stages) {
    const server = killedAfterTest(await ServerProcess.start({ dataDir, ...options }));
    await eventually("the cluster version is set", async () =>
      expect(await clusterVersions(server.endpoint)).toEqual(expected),
    );
    await server.stop();
  }
}

/** The gates in the startup log line, and the gates that the metric reports as enabled. */
async function reportedGates(running: ServerProcess): Promise<{ logged: unknown; on: string[] }> {
  const line = running.lines.find((text) => text.includes('"msg":"starting an etcd server"')) ?? "{}";
  const lines = await metricLines(running.endpoint, "etcd_server_feature_enabled");
  const on = lines.filter((text) => text.endsWith(" 1")).map((text) => /name="(\w+)"/.exec(text)?.[1] ?? "");
  return { logged: (JSON.parse(line) as Record<string, unknown>)["feature-gates"], on };
}

const gates = "TxnModeWriteWithSharedBuffer=false,PriorityRequest=1,FastLeaseKeepAlive=f";
const spellings = {
  flag: { args: [`--feature-gates=${gates}`] },
  "several flags": { args: gates.split(",").flatMap((gate) => ["--feature-gates", gate]) },
  variable: { env: { ETCD_FEATURE_GATES: gates } },
};

/** Flags, the environment and a configuration file set feature gates, which the server log and the metric show. */
export async function expectGatesAreSet(command: string): Promise<void> {
  const folder = folderForTest();
  const expected = {
    logged: "FastLeaseKeepAlive=false,PriorityRequest=true,TxnModeWriteWithSharedBuffer=false",
    on: ["PriorityRequest"],
  };
  for (const [name, spelling] of Object.entries(spellings)) {
    const server = killedAfterTest(await ServerProcess.start({ command, dataDir: join(folder, name), ...spelling }));
    expect({ name, ...(await reportedGates(server)) }).toEqual({ name, ...expected });
    await server.kill();
  }
  const [port, peerPort] = await freePorts(2);
  const file = join(folder, "etcd.yaml");
  const [url, peerUrl] = [`http://127.0.0.1:${port}`, `http://127.0.0.1:${peerPort}`];
  const lines = {
    "data-dir": join(folder, "file"),
    "listen-client-urls": url,
    "advertise-client-urls": url,
    "listen-peer-urls": peerUrl,
    "initial-advertise-peer-urls": peerUrl,
    "initial-cluster": `default=${peerUrl}`,
    "feature-gates": gates,
  };
  writeFileSync(
    file,
    Object.entries(lines)
      .map(([key, value]) => `${key}: ${value}\n`)
      .join(""),
  );
  const server = killedAfterTest(
    ServerProcess.spawn({ command, flags: [`--config-file=${file}`], env: {}, port, peerUrl }),
  );
  await server.waitUntilReady();
  expect(await reportedGates(server)).toEqual(expected);
}

/** `etcd grpc-proxy` rejects `RangeStream`, so that clients paginate. */
export async function expectProxyRejectsRangeStream(etcd: string, etcdctl: string): Promise<void> {
  const member = killedAfterTest(await ServerProcess.start({ dataDir: join(folderForTest(), "data") }));
  const [port] = await freePorts(1);
  const flags = ["grpc-proxy", "start", `--endpoints=${member.endpoint}`, `--listen-addr=127.0.0.1:${port}`];
  const proxy = killedAfterTest(ServerProcess.spawn({ command: etcd, flags, env: {}, port, peerUrl: "" }));
  expect(await proxy.waitForLine("started gRPC proxy")).toBe(true);
  const rejection = "RangeStream is not supported by the gRPC proxy";
  await withClient(proxy.endpoint, async (client) => {
    const request = { key: Buffer.from("k") };
    expect((await client.call(methods.range, request, { timeoutMs: defaultTimeoutMs })).kvs).toEqual([]);
    const stream = await client.open(methods.rangeStream);
    await stream.send(request);
    stream.halfClose();
    await expect(stream[Symbol.asyncIterator]().next()).rejects.toMatchObject({
      code: 12,
      message: `rpc error: code = Unimplemented desc = ${rejection}`,
    });
  });
  const { code, stderr } = runSync(etcdctl, [`--endpoints=${proxy.endpoint}`, "get", "k", "--stream"]);
  expect({ code, stderr }).toEqual({ code: 1, stderr: expect.stringContaining(rejection) as string });
}
