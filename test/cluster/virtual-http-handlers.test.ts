/** The HTTP handlers, metrics, gateway and WebSockets of a member, in virtual time on the virtual network. */
import { afterEach, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { connectFrom } from "../support/client.ts";
import { VirtualProcess } from "../support/virtual-process.ts";

let member: VirtualProcess;

afterEach(() => member.running.abandon());

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const post = (body: object) => ({ method: "POST", body: Buffer.from(JSON.stringify(body)) }) as const;

test("HTTP handlers, metrics and the gateway respond in the member's virtual time", async () => {
  member = await VirtualProcess.start();
  const { clientUrl, metricsUrl } = member;
  for (const base of [clientUrl, metricsUrl]) {
    expect(await member.fetch(`${base}/health`)).toMatchObject({ status: 200, body: '{"health":"true","reason":""}' });
    expect((await member.fetch(`${base}/readyz`)).body).toBe("ok\n");
    expect((await member.fetch(`${base}/metrics`)).body).toContain("etcd_server_has_leader 1\n");
  }
  const { fields } = await member.fetch(`${clientUrl}/version`, { isFrequent: true });
  expect(Math.abs(Date.parse(fields.get("date") ?? "") - member.outside.clock.now())).toBeLessThan(2_000);
  expect((await member.fetch(`${clientUrl}/version`, { isFrequent: true })).status).toBe(200);
  await member.run(member.client.put("a", "x".repeat(300_000)));
  const range = await member.fetch(`${clientUrl}/v3/kv/range`, post({ key: base64("a") }));
  expect(JSON.parse(range.body)).toMatchObject({ count: "1", kvs: [{ value: base64("x".repeat(300_000)) }] });
  expect((await member.fetch(`${clientUrl}/nowhere`)).status).toBe(404);
});

test("a watch over a WebSocket receives a write, and the member closes the connection when the client does", async () => {
  member = await VirtualProcess.start();
  const connection = await member.run(member.outside.network.connect({ host: "10.0.0.1", port: 2379 }));
  let received = "";
  let isClosed = false;
  connection.setHandlers({
    data: (chunk) => void (received += Buffer.from(chunk).toString("latin1")),
    end: () => undefined,
    drained: () => undefined,
    closed: () => void (isClosed = true),
  });
  const upgradeRequest =
    "GET /v3/watch?method=POST HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n" +
    "Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\n\r\n";
  connection.write(Buffer.from(upgradeRequest));
  await member.scheduler.runUntil(() => received.includes("101 Switching Protocols"));
  const text = Buffer.from(JSON.stringify({ createRequest: { key: base64("w") } }));
  // A text frame with an all-zero mask.
  connection.write(Buffer.concat([Buffer.from([0x81, 0x80 | text.length, 0, 0, 0, 0]), text]));
  await member.scheduler.runUntil(() => received.includes('"created":true'));
  await member.run(member.client.put("w", "seen"));
  await member.scheduler.runUntil(() => received.includes(base64("seen")));
  connection.end();
  await member.scheduler.runUntil(() => isClosed);
});

/** The failpoints that a write passes. */
const writePathFailpoints = [
  "raftBeforeSave",
  "walBeforeSync",
  "walAfterSync",
  "raftAfterSave",
  "raftBeforeAdvance",
  "raftBeforeLeaderSend",
  "beforeApplyOneEntryNormal",
  "beforeWritebackBuf",
  "afterWritebackBuf",
  "afterIsMemberExist",
] as const;

test("a sleeping failpoint on the write path delays the write, but not reads, HTTP handlers or the control port", async () => {
  member = await VirtualProcess.start();
  const { clientUrl, controlUrl, failpoints, scheduler, client } = member;
  await member.run(client.put("a", "0"));
  for (const [round, point] of writePathFailpoints.entries()) {
    const terms = { method: "PUT", body: Buffer.from("1*sleep(3000)") } as const;
    expect((await member.fetch(`${controlUrl}/${point}`, terms)).status).toBe(204);
    const startedMs = scheduler.nowMs;
    let tookMs = 0;
    const written = client.put("a", `${round + 1}`).then(() => (tookMs = scheduler.nowMs - startedMs));
    await scheduler.runUntil(() => failpoints.slots[point]?.hits === 1);
    expect((await member.fetch(`${controlUrl}/${point}/count`)).body, point).toBe("1");
    expect((await member.fetch(`${clientUrl}/health?serializable=true`)).status, point).toBe(200);
    expect((await member.fetch(`${clientUrl}/metrics`)).status, point).toBe(200);
    const read = await member.fetch(`${clientUrl}/v3/kv/range`, post({ key: base64("a"), serializable: true }));
    expect(JSON.parse(read.body), point).toMatchObject({ kvs: [{ value: base64(`${round}`) }] });
    expect(tookMs, point).toBe(0);
    await member.run(written);
    expect(tookMs, point).toBeGreaterThanOrEqual(3_000);
    expect(tookMs, point).toBeLessThan(4_500);
    expect((await member.fetch(`${controlUrl}/${point}`, { method: "GET" })).status).toBe(200);
    failpoints.clear(point);
  }
});

const backgroundFailpoints = [
  "beforeStartDBTxn",
  "afterStartDBTxn",
  "beforeCommit",
  "afterCommit",
  "commitBeforePreCommitHook",
  "commitAfterPreCommitHook",
  "compactBeforeCommitScheduledCompact",
  "compactAfterCommitScheduledCompact",
  "compactBeforeCommitBatch",
  "compactAfterCommitBatch",
  "compactBeforeSetFinishedCompact",
  "compactAfterSetFinishedCompact",
  "defragBeforeCopy",
  "defragBeforeRename",
] as const;

test("raftBeforeSave is also hit when there is nothing to save, as in etcd", async () => {
  member = await VirtualProcess.start();
  const { failpoints, scheduler, client } = member;
  await scheduler.runFor(1_000);
  failpoints.set("raftBeforeSave", "1*sleep(3000)");
  await member.run(client.get("a"));
  expect(failpoints.slots.raftBeforeSave?.hits).toBe(1);
});

test("a sleeping failpoint in a commit, compaction or defragmentation delays that operation, but not writes", async () => {
  member = await VirtualProcess.start(["--compaction-batch-limit=10"]);
  const { failpoints, scheduler, client } = member;
  for (const point of backgroundFailpoints) {
    let revision = 0;
    for (let write = 0; write < 30; write++) ({ revision } = await member.run(client.put("a", `${write}`)));
    failpoints.set(point, "1*sleep(3000)");
    const call = { timeoutMs: 120_000 };
    let isDone = false;
    const work: Promise<unknown> = point.startsWith("defrag")
      ? connectFrom(member.outside, member.clientUrl).call(methods.defragment, {}, call)
      : client.compact(revision, { ...call, physical: true });
    void work.then(() => (isDone = true));
    await scheduler.runUntil(() => failpoints.slots[point]?.hits === 1);
    const startedMs = scheduler.nowMs;
    await member.run(client.put("b", point));
    expect(scheduler.nowMs - startedMs, point).toBeLessThan(1_000);
    expect(isDone, point).toBe(false);
    await member.run(work);
    expect(scheduler.nowMs - startedMs, point).toBeGreaterThan(2_500);
    failpoints.clear(point);
  }
});

test("a sleeping beforeSendWatchResponse delays the watch stream, which then delivers the events in order", async () => {
  member = await VirtualProcess.start();
  const { failpoints, scheduler, client } = member;
  const seen: [string, number][] = [];
  const startedMs = scheduler.nowMs;
  const watch = await member.run(client.watch("a"));
  const watching = (async () => {
    for await (const { value } of watch) seen.push([value, scheduler.nowMs]);
  })();
  await scheduler.runFor(1_000);
  failpoints.set("beforeSendWatchResponse", "1*sleep(10000)");
  for (let write = 0; write < 5; write++) await member.run(client.put("a", `${write}`));
  expect(seen).toEqual([]);
  expect(scheduler.nowMs - startedMs).toBeLessThan(5_000);
  await scheduler.runUntil(() => seen.length === 5);
  expect(seen.map(([value]) => value)).toEqual(["0", "1", "2", "3", "4"]);
  expect(seen[0][1] - startedMs).toBeGreaterThan(10_000);
  watch.close();
  await watching;
});
