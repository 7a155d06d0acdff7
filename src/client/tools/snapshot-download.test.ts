/** A stalled snapshot download, in virtual time. */
import { expect, test } from "vitest";
import { Client } from "./client.ts";
import { methods } from "../methods.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { createVirtualPlatform, Scheduler, VirtualDrive, VirtualInternet } from "../../platform/virtual/index.ts";
import { SnapshotResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { downloadSnapshot } from "./snapshot-download.ts";

test("a stalled download is logged periodically and eventually aborted", async () => {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  const logged: string[] = [];
  const log = createStderrLogger("warn", (line) => logged.push(line));
  const platformOf = (host: string) =>
    createVirtualPlatform({ scheduler, drive: new VirtualDrive({ seed: 1 }), internet, host, seed: 1, log });
  const { clock, network } = platformOf("member");
  const server = new GrpcServer({ clock });
  server.serverStream(methods.snapshot.path, (call) => {
    const part = { ...SnapshotResponse.create(), remainingBytes: 1_000n, blob: new Uint8Array(100) };
    call.send(SnapshotResponse.encode(part).finish());
  });
  await network.listen({ host: "member", port: 2379 }, (connection) => server.handleConnection(connection));
  const clientPlatform = platformOf("client");
  const client = new Client({
    ...clientPlatform,
    log,
    endpoints: ["member:2379"],
    dialTimeoutMs: 2_000,
    keepaliveTimeMs: 10_000,
    keepaliveTimeoutMs: 6_000,
    maxSendBytes: 0,
    maxReceiveBytes: 0,
  });
  const file = clientPlatform.disk.open("/part", "createNew");
  const start = scheduler.nowMs;
  const download = downloadSnapshot(client, file, { endpoint: "member:2379", log, clientLog: log, options: {} });
  await expect(scheduler.run(download)).rejects.toThrow("the snapshot has stalled for 600s");
  expect(scheduler.nowMs - start).toBeLessThan(601_000);
  expect(file.size()).toBe(100);
  const warnings = logged.filter((line) => line.includes("snapshot download is stalled"));
  expect(warnings).toHaveLength(59);
  expect(JSON.parse(warnings[0])).toMatchObject({ endpoint: "member:2379", for: "10s" });
});
