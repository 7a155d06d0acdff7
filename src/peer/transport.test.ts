import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import * as fc from "fast-check";
import { afterEach, beforeEach, expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { MemoryNetwork } from "../../test/support/memory-network.ts";
import { localMember, TestPeer } from "../../test/support/peer-cluster.ts";
import { testPlatform } from "../../test/support/member.ts";
import type { Dial } from "../http1/client.ts";
import { type Connection, NetworkError } from "../platform/network.ts";
import { createMessage, createSnapshot, EntryType, MessageType, type Entry, type Message } from "../wire/raft/types.ts";
import { pipelineConcurrency, pipelineQueueMax, pipelineTimeoutMs, snapshotStallMs, streamQueueMax } from "./limits.ts";
import type { LocalMember, SnapshotImage } from "./types.ts";

const real = testPlatform();
let folder: string;
let clock: ManualClock;
let network: MemoryNetwork;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-peer-"));
  clock = new ManualClock();
  network = new MemoryNetwork(clock);
});

afterEach(() => {
  rmSync(folder, { recursive: true });
});

const idA = 0xan;
const idB = 0xbn;
const idC = 0xcn;
const urlOf = (name: string): string => `http://${name}:2380`;

async function start(name: string, id: bigint, changes: Partial<LocalMember> = {}, dial?: Dial): Promise<TestPeer> {
  const platform = {
    clock,
    network: network.host(name),
    disk: real.disk,
    random: real.random,
    resolver: real.resolver,
  };
  const peer = new TestPeer(platform, localMember(id, urlOf(name), changes), folder, dial);
  await platform.network.listen({ host: name, port: 2380 }, (connection) => peer.server.handleConnection(connection));
  return peer;
}

/** Two connected members. */
async function pair(): Promise<[TestPeer, TestPeer]> {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addPeer(idB, [urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("a")]);
  await clock.advanceAsync(250);
  return [a, b];
}

function message(type: MessageType, from: bigint, to: bigint, fields: Partial<Message> = {}): Message {
  return { ...createMessage(type, to), from, term: 3, ...fields };
}

function entries(first: number, count: number, bytes = 10): Entry[] {
  return Array.from({ length: count }, (_, at) => ({
    type: EntryType.Normal,
    term: 3,
    index: first + at,
    data: new Uint8Array(bytes).fill(at + 1),
  }));
}

function appendFrom(from: bigint, to: bigint, first: number, count: number, bytes?: number): Message {
  return message(MessageType.App, from, to, { logTerm: 3, index: first - 1, entries: entries(first, count, bytes) });
}

test("messages arrive intact and in order on both streams, however the network splits them", async () => {
  network.chunkBytes = 13;
  const [a, b] = await pair();
  const sent = [
    message(MessageType.Vote, idA, idB, { index: 7, logTerm: 2 }),
    appendFrom(idA, idB, 8, 3),
    appendFrom(idA, idB, 11, 2, 500),
    message(MessageType.Heartbeat, idA, idB, { commit: 9, context: Uint8Array.of(1, 2, 3) }),
    appendFrom(idA, idB, 13, 0),
  ];
  for (const each of sent) a.transport.send([each]);
  await clock.settle();
  const isAppend = ({ type }: Message): boolean => type === MessageType.App;
  expect(b.received.filter(isAppend)).toEqual(sent.filter(isAppend));
  expect(b.received.filter((each) => !isAppend(each))).toEqual(sent.filter((each) => !isAppend(each)));
  expect(a.transport.metrics.of(idB).sentBytes).toBe(b.transport.metrics.of(idA).receivedBytes);
});

test("consecutive appends in one send are merged", async () => {
  const [a, b] = await pair();
  a.transport.send([appendFrom(idA, idB, 8, 3), appendFrom(idA, idB, 11, 2), appendFrom(idA, idB, 13, 0)]);
  await clock.settle();
  expect(b.received).toEqual([{ ...appendFrom(idA, idB, 8, 0), entries: [...entries(8, 3), ...entries(11, 2)] }]);
});

test("both sides are active once connected, and stay active while idle", async () => {
  const [a, b] = await pair();
  const since = a.transport.activeSince(idB);
  expect(since).toBeTypeOf("number");
  await clock.advanceAsync(60_000);
  expect(a.transport.activeSince(idB)).toBe(since);
  expect(b.transport.activePeers()).toBe(1);
  expect(a.unreachable).toEqual([]);
});

test("without streams, messages use the pipeline in both directions", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addPeer(idB, [urlOf("b")]); // b has not added a, so b dials no stream to a
  a.transport.send([message(MessageType.PreVote, idA, idB)]);
  await clock.advanceAsync(100);
  expect(b.received.map(({ type }) => type)).toEqual([MessageType.PreVote]);
  expect(b.has("added new remote peer")).toBe(true);
  b.transport.send([message(MessageType.PreVoteResp, idB, idA)]); // b replies through the pipeline of its remote
  await clock.advanceAsync(100);
  expect(a.received.map(({ type }) => type)).toEqual([MessageType.PreVoteResp]);
});

test("both sides detect a partition and redial until it heals", async () => {
  const [a, b] = await pair();
  network.cut("a", "b");
  await clock.advanceAsync(500);
  expect(a.transport.activeSince(idB)).toBeUndefined();
  expect(b.transport.activeSince(idA)).toBeUndefined();
  expect(a.unreachable).toContain(idB);
  const before = network.connects;
  await clock.advanceAsync(1000);
  // Two streams of each side at most ten times a second, and a few probes.
  expect(network.connects - before).toBeLessThanOrEqual(2 * 2 * 11 + 4);
  network.heal();
  await clock.advanceAsync(200);
  expect(a.transport.activeSince(idB)).toBeTypeOf("number");
  a.transport.send([appendFrom(idA, idB, 1, 1)]);
  await clock.settle();
  expect(b.received).toEqual([appendFrom(idA, idB, 1, 1)]);
});

test("a silent peer times out and is reported unreachable", async () => {
  const [a, b] = await pair();
  network.stallTowards("b");
  await clock.advanceAsync(8000);
  expect(b.has("lost TCP streaming connection with remote peer")).toBe(true);
  expect(a.unreachable).toContain(idB);
});

test("a peer that handles accepted connections seconds later does not cause streams to be redialed", async () => {
  const b = await start("b", idB);
  const accepted: Connection[] = [];
  await network.host("b").listen({ host: "b", port: 2380 }, (connection) => void accepted.push(connection));
  const a = await start("a", idA);
  a.transport.addPeer(idB, [urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("a")]);
  await clock.advanceAsync(7000);
  // A starting peer handles its pending connections in any order.
  for (const connection of accepted.toReversed()) b.server.handleConnection(connection);
  b.transport.send([message(MessageType.Prop, idB, idA)]);
  await clock.advanceAsync(50);
  expect(a.received.length).toBe(1);
  expect(a.has("lost TCP streaming connection with remote peer")).toBe(false);
});

test("a slow peer has a bounded queue, is reported unreachable, and does not delay other peers", async () => {
  const [a, b] = await pair();
  const c = await start("c", idC);
  a.transport.addPeer(idC, [urlOf("c")]);
  c.transport.addPeer(idA, [urlOf("a")]);
  await clock.advanceAsync(250);
  network.stallTowards("b");
  const rounds = streamQueueMax + 2000;
  for (let index = 1; index <= rounds; index++) {
    // The appends are not consecutive, so they are not merged.
    a.transport.send([appendFrom(idA, idB, 2 * index, 1, 200), appendFrom(idA, idC, 2 * index, 1, 200)]);
    if (index % 100 === 0) await clock.settle();
  }
  await clock.settle();
  expect(c.received.length).toBe(rounds);
  expect(b.received.length).toBe(0);
  expect(a.unreachable).toContain(idB);
  expect(a.unreachable).not.toContain(idC);
  expect(a.lines.filter((line) => line.message.startsWith("dropped internal Raft message")).length).toBe(1);
});

test("the pipeline drops messages when its queue is full and reports the peer unreachable", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addPeer(idB, [urlOf("b")]);
  const count = pipelineConcurrency + pipelineQueueMax + 5;
  a.transport.send(Array.from({ length: count }, (_, term) => message(MessageType.Vote, idA, idB, { term })));
  expect(a.unreachable).toEqual([idB, idB, idB, idB, idB]);
  await clock.advanceAsync(100);
  expect(b.received.length).toBe(count - 5);
});

test("a removed member learns of its removal from 410 on streams and 403 on the pipeline", async () => {
  const [a, b] = await pair();
  b.removed.add(idA);
  b.transport.removePeer(idA);
  await clock.advanceAsync(300);
  expect(a.removedErrors).toBeGreaterThan(0);
  expect(b.has("rejected stream from remote peer because it was removed")).toBe(true);
  const before = a.removedErrors;
  a.transport.send([message(MessageType.Vote, idA, idB)]);
  await clock.advanceAsync(50);
  expect(a.removedErrors).toBeGreaterThan(before);
  expect(b.received).toEqual([]);
});

test("a message addressed to another member is rejected", async () => {
  const [a, b] = await pair();
  const wrong = message(MessageType.Heartbeat, idA, idB);
  a.transport.send([{ ...wrong, to: idB }]);
  await clock.settle();
  expect(b.received.length).toBe(1);
  const stranger = await start("d", 0xdn);
  stranger.transport.addPeer(idC, [urlOf("b")]); // has b's URL as the address of c
  stranger.transport.send([message(MessageType.Vote, 0xdn, idC)]);
  await clock.advanceAsync(100);
  expect(b.received.length).toBe(1);
  expect(stranger.removedErrors).toBe(0); // 403 would stop it although it was not removed
  expect(b.has("rejected Raft message to mismatch member")).toBe(true);
});

test("a member of another cluster is rejected with 412, which is logged once on each side", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB, { clusterId: 0xc2n });
  a.transport.addPeer(idB, [urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("a")]);
  a.transport.send([message(MessageType.Vote, idA, idB)]);
  await clock.advanceAsync(5000);
  expect(b.received).toEqual([]);
  expect(a.transport.activePeers()).toBe(0);
  expect(b.lines.filter((line) => line.message === "request cluster ID mismatch").length).toBe(1);
  const warning = "request sent was ignored by remote peer due to cluster ID mismatch";
  expect(a.lines.filter((line) => line.message === warning).length).toBe(2); // one per stream
});

test("a member with an incompatible version is rejected", async () => {
  const a = await start("a", idA, { serverVersion: "2.3.8", minClusterVersion: "2.1.0" });
  const b = await start("b", idB);
  const future = await start("f", 0xfn, { serverVersion: "4.9.0", minClusterVersion: "4.0.0" });
  a.transport.addPeer(idB, [urlOf("b")]);
  future.transport.addPeer(idB, [urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("a")]);
  b.transport.addPeer(0xfn, [urlOf("f")]);
  a.transport.send([message(MessageType.Vote, idA, idB)]);
  future.transport.send([message(MessageType.Vote, 0xfn, idB)]);
  await clock.advanceAsync(300);
  expect(b.received).toEqual([]);
  const errors = b.lines.filter((line) => line.message === "failed version compatibility check");
  expect(errors.map(({ fields }) => fields["error"])).toEqual([
    "remote version is too low: remote[a]=2.3.8, local=3.6.17",
    "local version is too low: remote[f]=4.9.0, local=3.6.17",
  ]);
});

test("a peer is reached at its second URL, and at an updated URL", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addPeer(idB, [urlOf("nowhere"), urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("gone")]);
  await clock.advanceAsync(500);
  expect(a.transport.activeSince(idB)).toBeTypeOf("number");
  b.transport.updatePeer(idA, [urlOf("a")]);
  await clock.advanceAsync(500);
  a.transport.send([appendFrom(idA, idB, 1, 1)]);
  await clock.settle();
  expect(b.received.length).toBe(1);
});

test("an unknown member that dials is added as a remote and receives responses", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addPeer(idB, [urlOf("b")]);
  await clock.advanceAsync(100); // a dials b, which does not know a
  expect(b.has("failed to find remote peer in cluster")).toBe(true);
  b.transport.send([message(MessageType.AppResp, idB, idA)]);
  await clock.advanceAsync(100);
  expect(a.received.map(({ type }) => type)).toEqual([MessageType.AppResp]);
});

test("a message that the member does not accept is dropped and counted; a dropped proposal is not logged as overload", async () => {
  const [a, b] = await pair();
  b.accepts = false;
  a.transport.send([message(MessageType.Prop, idA, idB, { entries: entries(0, 1) })]);
  await clock.settle();
  expect(b.transport.metrics.of(idA).receiveFailures).toBe(1);
  expect(b.has("failed to process Raft message")).toBe(true);
  expect(b.has("dropped internal Raft message since receiving buffer is full (overloaded network)")).toBe(false);
  a.transport.send([message(MessageType.Heartbeat, idA, idB)]);
  await clock.settle();
  expect(b.has("dropped internal Raft message since receiving buffer is full (overloaded network)")).toBe(true);
  expect(a.transport.activeSince(idB)).toBeTypeOf("number");
});

test("stop() closes every connection and every timer", async () => {
  const [a, b] = await pair();
  await a.transport.stop();
  await b.transport.stop();
  a.server.close();
  b.server.close();
  await clock.advanceAsync(20_000);
  expect(network.openConnections()).toBe(0);
  expect(clock.pendingTimers).toBe(0);
});

/** Accepts connections and reads, but never responds. */
async function listenSilently(name: string): Promise<void> {
  await network.host(name).listen({ host: name, port: 2380 }, (connection) => {
    connection.setHandlers({
      data: () => undefined,
      end: () => connection.end(),
      drained: () => undefined,
      closed: () => undefined,
    });
  });
}

test("stop() aborts in-flight requests without reporting them", async () => {
  const a = await start("a", idA);
  await listenSilently("b");
  a.transport.addPeer(idB, [urlOf("b")]);
  a.transport.send([message(MessageType.Vote, idA, idB)]);
  await clock.advanceAsync(20);
  expect(clock.pendingTimers).toBeGreaterThan(0);
  await a.transport.stop();
  await clock.settle();
  expect(clock.pendingTimers).toBe(0);
  expect(a.unreachable).toEqual([]);
});

test("a pipeline request without a response times out", async () => {
  const a = await start("a", idA);
  await listenSilently("b");
  a.transport.addPeer(idB, [urlOf("b")]);
  a.transport.send([message(MessageType.Vote, idA, idB)]);
  await clock.advanceAsync(pipelineTimeoutMs + 1000);
  expect(a.unreachable).toEqual([idB]);
});

test.each([
  ["after a minute", false, snapshotStallMs],
  ["within seconds if writes need its pages", true, 0],
])("a snapshot that its receiver does not read is aborted %s, and its image is released", async (_, blocks, waitMs) => {
  const a = await start("a", idA);
  await listenSilently("b");
  a.transport.addPeer(idB, [urlOf("b")]);
  await clock.advanceAsync(10);
  const closed: boolean[] = [];
  let readBytes = 0;
  const image: SnapshotImage = {
    size: 100 << 20,
    read(target) {
      readBytes += target.length;
      if (readBytes > 2 << 20) network.stallTowards("b");
      return Promise.resolve(target.length);
    },
    blocksWrites: () => blocks,
    close: (sent) => void closed.push(sent),
  };
  a.transport.sendSnapshot({ ...message(MessageType.Snap, idA, idB), snapshot: createSnapshot() }, image);
  await clock.advanceAsync(waitMs - waitMs / 10);
  expect(closed).toEqual([]);
  await clock.advanceAsync(waitMs / 10 + 5000);
  expect(closed).toEqual([false]);
  expect(a.snapshots).toEqual([{ peerId: idB, ok: false }]);
  expect(readBytes).toBeLessThan(4 << 20); // backpressure also stops the reads from the image
});

test("a small snapshot that is lost in a half-open connection is reported as failed within 20 seconds", async () => {
  const a = await start("a", idA);
  await listenSilently("b");
  a.transport.addPeer(idB, [urlOf("b")]);
  const image: SnapshotImage = { size: 40_960, read: (target) => Promise.resolve(target.length), close() {} };
  a.transport.sendSnapshot({ ...message(MessageType.Snap, idA, idB), snapshot: createSnapshot() }, image);
  await clock.advanceAsync(20_000);
  expect(a.snapshots).toEqual([{ peerId: idB, ok: false }]);
  expect(a.transport.link(idB)?.snapshotError).toContain("timed out");
});

test("a peer whose TLS handshakes keep failing is dialed once a second, and immediately after it opens a stream", async () => {
  const peerUrls = ["https://b:2380"];
  let isDown = true;
  let failures = 0;
  const a = await start("a", idA, {}, (_url, address) => {
    if (!isDown) return network.host("a").connect(address);
    failures++;
    return Promise.reject(new NetworkError("ECONNRESET", "reset by the proxy"));
  });
  a.transport.addPeer(idB, peerUrls);
  await clock.advanceAsync(1600);
  failures = 0;
  for (let heartbeat = 0; heartbeat < 25; heartbeat++) {
    a.transport.send([message(MessageType.Heartbeat, idA, idB)]);
    await clock.advanceAsync(100);
  }
  expect(failures).toBe(3);
  isDown = false;
  const b = await start("b", idB, { peerUrls });
  b.transport.addPeer(idA, [urlOf("a")]);
  await clock.advanceAsync(10);
  expect(a.transport.link(idB)).toMatchObject({ hasInbound: true, hasOutbound: true, dialError: undefined });
});

test("the pipeline reuses its connection", async () => {
  const a = await start("a", idA);
  const b = await start("b", idB);
  a.transport.addRemote(idB, [urlOf("b")]);
  for (let count = 0; count < 10; count++) {
    a.transport.send([message(MessageType.HeartbeatResp, idA, idB)]);
    await clock.advanceAsync(100);
  }
  expect([b.received.length, network.connects]).toEqual([10, 1]);
});

test("across any partitions, messages arrive intact and at most once, and the link recovers", async () => {
  const steps = fc.array(
    fc.oneof(
      fc.record({ kind: fc.constant("send" as const), count: fc.integer({ min: 1, max: 5 }) }),
      fc.record({ kind: fc.constant("wait" as const), ms: fc.integer({ min: 1, max: 400 }) }),
      fc.record({ kind: fc.constant("cut" as const) }),
      fc.record({ kind: fc.constant("heal" as const) }),
    ),
    { maxLength: 25 },
  );
  await fc.assert(
    fc.property(steps, fc.integer({ min: 1, max: 200 }), async (plan, chunkBytes) => {
      clock = new ManualClock();
      network = new MemoryNetwork(clock);
      network.chunkBytes = chunkBytes;
      const [a, b] = await pair();
      let index = 1;
      const sendOne = (): void => {
        const type = index % 3 === 0 ? MessageType.Heartbeat : MessageType.App;
        a.transport.send([{ ...appendFrom(idA, idB, index, index % 4), type, commit: index }]);
        index++;
      };
      for (const step of plan) {
        if (step.kind === "send") for (let count = 0; count < step.count; count++) sendOne();
        else if (step.kind === "wait") await clock.advanceAsync(step.ms);
        else if (step.kind === "cut") network.cut("a", "b");
        else network.heal();
      }
      network.heal();
      await clock.advanceAsync(1000);
      const last = index;
      sendOne();
      await clock.advanceAsync(100);
      const arrived = b.received.map(({ commit }) => commit);
      expect(new Set(arrived).size).toBe(arrived.length);
      expect(arrived).toContain(last);
      for (const each of b.received) {
        const type = each.commit % 3 === 0 ? MessageType.Heartbeat : MessageType.App;
        expect(each).toEqual({ ...appendFrom(idA, idB, each.commit, each.commit % 4), type, commit: each.commit });
      }
      await a.transport.stop();
      await b.transport.stop();
    }),
    { numRuns: 60 },
  );
});

test("arbitrary input on the peer port delivers no Raft message, and the connection is closed", async () => {
  const head = "HTTP/1.1\r\nHost: b\r\nX-Etcd-Cluster-ID: c1\r\nX-Server-Version: 3.6.0\r\n";
  const requests = fc.oneof(
    fc.uint8Array({ maxLength: 200 }),
    fc
      .record({
        start: fc.constantFrom("POST /raft", "POST /raft/snapshot", "GET /raft/stream/message/a", "GET /raft/probing"),
        framing: fc.constantFrom("Transfer-Encoding: chunked", "Content-Length: 40", "Expect: 100-continue", "X: y"),
        body: fc.uint8Array({ maxLength: 200 }),
      })
      .map(({ start, framing, body }) => Buffer.concat([Buffer.from(`${start} ${head}${framing}\r\n\r\n`), body])),
  );
  const b = await start("b", idB);
  await fc.assert(
    fc.property(fc.array(requests, { minLength: 1, maxLength: 3 }), async (parts) => {
      const connection = await network.host("x").connect({ host: "b", port: 2380 });
      let isClosed = false;
      connection.setHandlers({
        data: () => undefined,
        end: () => connection.end(),
        drained: () => undefined,
        closed: () => (isClosed = true),
      });
      for (const part of parts) connection.write(part);
      await clock.advanceAsync(8000);
      expect(isClosed).toBe(true);
    }),
    { numRuns: 200 },
  );
  // An empty body is a valid message, but it has no recipient.
  expect(b.received).toEqual([]);
});

test.each([
  [1, true],
  [1000, false],
])("a stream message and a snapshot that advance by %d bytes a second are aborted: %s", async (rate, isEnded) => {
  const a = await start("a", idA);
  const closed = new Set<Connection>();
  const senders: Connection[] = [];
  const begin = (connection: Connection, head: string): void => {
    connection.setHandlers({ data() {}, end() {}, drained() {}, closed: () => closed.add(connection) });
    // The length of a message of one MiB.
    connection.write(Buffer.concat([Buffer.from(head), Uint8Array.of(0, 0, 0, 0, 0, 0x10, 0, 0)]));
    senders.push(connection);
  };
  const fields = "X-Etcd-Cluster-ID: c1\r\nX-Server-Version: 3.6.0\r\nContent-Length: 9999999\r\n\r\n";
  await network.host("b").listen({ host: "b", port: 2380 }, (connection) => {
    const data = (request: Uint8Array): void => {
      if (senders.length === 1 && Buffer.from(request).includes("/stream/message"))
        begin(connection, `HTTP/1.1 200 OK\r\n${fields}`);
    };
    connection.setHandlers({ data, end() {}, drained() {}, closed() {} });
  });
  const upload = await network.host("b").connect({ host: "a", port: 2380 });
  begin(upload, `POST /raft/snapshot HTTP/1.1\r\nHost: a\r\n${fields}`);
  a.transport.addPeer(idB, [urlOf("b")]);
  for (let second = 0; second < 25; second++) {
    await clock.advanceAsync(1000);
    if (second === 15) expect([senders.length, closed.size]).toEqual([2, 0]);
    for (const sender of senders) sender.write(new Uint8Array(rate));
  }
  expect(closed.size).toBe(isEnded ? 2 : 0);
});

test("a corrupt stream is closed and redialed", async () => {
  const a = await start("a", idA);
  const platform = network.host("b");
  let dials = 0;
  await platform.listen({ host: "b", port: 2380 }, (connection) => {
    dials++;
    connection.setHandlers({
      data() {
        connection.write(
          Buffer.from("HTTP/1.1 200 OK\r\nX-Server-Version: 3.6.0\r\nTransfer-Encoding: chunked\r\n\r\n"),
        );
        connection.write(Buffer.from("9\r\nabcdefghi\r\n"));
      },
      end: () => connection.end(),
      drained: () => undefined,
      closed: () => undefined,
    });
  });
  a.transport.addPeer(idB, [urlOf("b")]);
  await clock.advanceAsync(1000);
  expect(dials).toBeGreaterThan(4);
  expect(dials).toBeLessThan(30);
  expect(a.received).toEqual([]);
});

test("a clock drift of more than a second is logged as a warning", async () => {
  const a = await start("a", idA);
  await network.host("b").listen({ host: "b", port: 2380 }, (connection) => {
    connection.setHandlers({
      data() {
        const now = new Date(clock.now() + 3_600_500).toISOString();
        const body = `{"OK":true,"Now":"${now}"}\n`;
        connection.write(Buffer.from(`HTTP/1.1 200 OK\r\nContent-Length: ${body.length}\r\n\r\n${body}`));
      },
      end: () => connection.end(),
      drained: () => undefined,
      closed: () => undefined,
    });
  });
  a.transport.addPeer(idB, [urlOf("b")]);
  await clock.advanceAsync(6000);
  const drift = a.lines.find((line) => line.message === "prober found high clock drift");
  expect(drift?.fields["clock-drift"]).toBe("-1h0m0.5s");
  expect(a.transport.metrics.of(idB).roundTripSeconds.count).toBe(2);
});

test("probes reuse their connection, and still detect a peer that rejects new connections", async () => {
  let dials = 0;
  let isRejecting = false;
  const dial: Dial = (_url, address, timeoutMs) => {
    dials++;
    if (isRejecting) return Promise.reject(new NetworkError("ETLS", "tls: expired certificate"));
    return network.host("a").connect(address, { timeoutMs });
  };
  const [a, b] = [await start("a", idA, {}, dial), await start("b", idB)];
  a.transport.addPeer(idB, [urlOf("b")]);
  b.transport.addPeer(idA, [urlOf("a")]);
  await clock.advanceAsync(10_000);
  dials = 0;
  await clock.advanceAsync(40_000);
  expect([dials, a.has("prober detected unhealthy status")]).toEqual([0, false]);
  isRejecting = true;
  await clock.advanceAsync(60_000);
  const warning = a.lines.find((line) => line.message === "prober detected unhealthy status");
  expect(warning?.fields["error"]).toBe("tls: expired certificate");
});
