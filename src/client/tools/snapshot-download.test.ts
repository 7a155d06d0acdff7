/** Snapshot downloads in virtual time. */
import { createHash } from "node:crypto";
import { expect, test, vi } from "vitest";
import { Client } from "./client.ts";
import { methods } from "../methods.ts";
import { GrpcServer } from "../../grpc/server.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import {
  createVirtualPlatform,
  Scheduler,
  SeededRandom,
  VirtualDrive,
  VirtualInternet,
} from "../../platform/virtual/index.ts";
import { SnapshotResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { downloadSnapshot } from "./snapshot-download.ts";

/** The member sends `blobs`, and then ends the call or stalls. */
async function startDownload(blobs: readonly Uint8Array[], then: "ends" | "stalls") {
  const scheduler = new Scheduler();
  const internet = new VirtualInternet();
  const logged: string[] = [];
  const log = createStderrLogger("warn", (line) => logged.push(line));
  const platformOf = (host: string) =>
    createVirtualPlatform({ scheduler, drive: new VirtualDrive({ seed: 1 }), internet, host, seed: 1, log });
  const { clock, network } = platformOf("member");
  const server = new GrpcServer({ clock });
  server.serverStream(methods.snapshot.path, (call) => {
    for (const blob of blobs)
      call.send(SnapshotResponse.encode({ ...SnapshotResponse.create(), remainingBytes: 1_000n, blob }).finish());
    if (then === "ends") call.end();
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
  const download = downloadSnapshot(client, file, { endpoint: "member:2379", log, clientLog: log, options: {} });
  return { scheduler, logged, file, download };
}

test.each([1, 2, 3, 4, 5])("blobs of any size are stored in a few writes, seed %d", async (seed) => {
  const random = new SeededRandom(seed);
  const database = Uint8Array.from({ length: 512 * (1 + random.below(4_000)) }, () => random.below(256));
  const stream = Buffer.concat([database, createHash("sha256").update(database).digest()]);
  const blobs: Uint8Array[] = [];
  for (let at = 0; at < stream.length; at += blobs[blobs.length - 1].length)
    blobs.push(stream.subarray(at, at + random.below(random.below(2) === 0 ? 40 : 40_000)));
  const { scheduler, file, download } = await startDownload(blobs, "ends");
  const writes = vi.spyOn(file, "writeMany");
  expect(await scheduler.run(download)).toMatchObject({ size: stream.length });
  const stored = Buffer.alloc(file.size());
  file.readSync(stored, 0);
  expect(stored.equals(stream)).toBe(true);
  expect(writes.mock.calls.length).toBeGreaterThan(0);
  expect(writes.mock.calls.length).toBeLessThanOrEqual(6);
});

test("a stalled download is logged periodically and eventually aborted", async () => {
  const { scheduler, logged, file, download } = await startDownload([new Uint8Array(100)], "stalls");
  const start = scheduler.nowMs;
  await expect(scheduler.run(download)).rejects.toThrow("the snapshot has stalled for 600s");
  expect(scheduler.nowMs - start).toBeLessThan(601_000);
  expect(file.size()).toBe(100);
  const warnings = logged.filter((line) => line.includes("snapshot download is stalled"));
  expect(warnings).toHaveLength(59);
  expect(JSON.parse(warnings[0])).toMatchObject({ endpoint: "member:2379", for: "10s" });
});
