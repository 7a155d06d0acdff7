/** Limits on connections, HTTP/2 frames and streams. */
import { once } from "node:events";
import { constants } from "node:http2";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../../src/client/methods.ts";
import { FrameReader } from "../../../src/http2/frame-reader.ts";
import { Flag, FrameType } from "../../../src/http2/frame.ts";
import { HpackEncoder } from "../../../src/http2/hpack-encoder.ts";
import { eventually } from "../../support/eventually.ts";
import { frame, message, parseFrames, preface, requestFields, settings, uint32 } from "../../support/raw-http2.ts";
import { concurrently, KiB, overloaded, type Row, smallMemoryLimit, times } from "./row.ts";
import type { Target } from "./target.ts";

const key = Buffer.from("k");

async function ping(target: Target, count: number): Promise<void> {
  const [idle, watching] = [target.client(), target.client()];
  await idle.put("k", 1);
  await watching
    .open(methods.watch)
    .send([{ createRequest: { key: Buffer.from("quiet") } }])
    .next();
  await concurrently(2, async (index) => {
    const client = [idle, watching][index];
    for (let sent = 0; sent < count && client.closeReason === ""; sent++) {
      await new Promise((resolve) => client.session.ping(resolve));
      await sleep(20);
    }
    await client.put("k", 1);
  });
}

/** Opens watch streams, each followed by a control frame, and requires a response to a call after every 500. */
function withEachStream(control: (id: number) => Uint8Array): Row["run"] {
  return async (target, count) => {
    const socket = target.dial();
    const encoder = new HpackEncoder();
    let [id, respondedId] = [-1, 0];
    const reader = new FrameReader(
      {
        closing: false,
        frame(bytes, start, end) {
          const [received] = parseFrames(bytes.subarray(start, end));
          if (received.type === FrameType.data) respondedId = received.id;
        },
      },
      { expectsPreface: false },
    );
    const open = (path: string): Uint8Array => {
      const block = new Uint8Array(KiB);
      return frame(
        FrameType.headers,
        Flag.endHeaders,
        (id += 2),
        block.subarray(0, encoder.encode(requestFields(path), block, 0)),
      );
    };
    socket.on("data", (chunk: Buffer) => void reader.read(chunk)).write(Buffer.concat([preface, settings()]));
    for (let left = count; left > 0; left -= 500) {
      socket.write(Buffer.concat(times(Math.min(left, 500), () => [open(methods.watch.path), control(id)]).flat()));
      socket.write(
        Buffer.concat([
          open(methods.status.path),
          frame(FrameType.data, Flag.endStream, id, message(new Uint8Array(0))),
        ]),
      );
      await eventually("the call ends", () => respondedId === id || socket.destroyed);
      if (socket.destroyed) throw new Error("connection closed");
    }
  };
}

function connectBriefly(target: Target, count: number): Promise<void> {
  return concurrently(count, async () => {
    const client = target.client();
    await client.put("k", 1);
    await sleep(500);
    client.session.destroy();
  });
}

async function connectBeforeReady(target: Target, count: number): Promise<void> {
  const puts: Promise<unknown>[] = [];
  await target.withoutLeader(async () => {
    await target.member.kill();
    await target.startMember("now serving peer/client/metrics");
    while (puts.length < count) {
      const batch = times(Math.min(100, count - puts.length), () => target.client().put("k", 1));
      puts.push(...batch);
      await Promise.race([Promise.allSettled(batch), sleep(20)]);
    }
    await Promise.race([...puts, sleep(5000)]).catch(() => undefined);
  });
  await concurrently(count, (index) => puts[index]);
}

export const connectionRows: readonly Row[] = [
  { name: "Keepalive pings with TLS", limit: 4, hasTls: true, isQuick: true, run: ping },
  { name: "Keepalive pings without TLS", limit: 4, sharedError: /too_many_pings/, run: ping },
  { name: "Keepalive pings at the proxy", limit: 4, hasProxy: true, sharedError: /too_many_pings/, run: ping },
  {
    name: "WINDOW_UPDATE frames",
    limit: 5000,
    run: withEachStream((id) => frame(FrameType.windowUpdate, 0, id, uint32(5))),
  },
  {
    name: "PRIORITY frames",
    limit: 5000,
    hasTls: true,
    run: withEachStream((id) => frame(FrameType.priority, 0, id, [0, 0, 0, 0, 1])),
  },
  { name: "Empty DATA frames", limit: 1000, run: withEachStream((id) => frame(FrameType.data, 0, id)) },
  { name: "SETTINGS frames", limit: 100, isQuick: true, run: withEachStream((id) => settings([4, 65_535 + id])) },
  {
    name: "PING frames, in tens",
    limit: 2000,
    hasTls: true,
    run: withEachStream(() => Buffer.concat(times(10, () => frame(FrameType.ping, 0, 0, new Uint8Array(8))))),
  },
  {
    name: "Cancelled streams",
    limit: 5000,
    run: withEachStream((id) => frame(FrameType.resetStream, 0, id, uint32(constants.NGHTTP2_CANCEL))),
  },
  {
    name: "HTTP/2 request headers",
    limit: 256 * KiB,
    ownError: "header block too large",
    run: (target, bytes) =>
      target
        .client()
        .call(
          methods.range,
          { key },
          Object.fromEntries(times(Math.ceil(bytes / 8000), (index) => [`x-${index}`, "~".repeat(8000)])),
        ),
  },
  {
    name: "Concurrent streams of a connection",
    limit: 100,
    flags: ["--max-concurrent-streams=100"],
    async run(target, count) {
      const client = target.client();
      await client.put("k", 1);
      await concurrently(count, () => client.put("k", 1));
    },
  },
  {
    name: "Open streams",
    limit: 16_384,
    memoryLimit: smallMemoryLimit,
    ownError: "the stream was evicted|REFUSED_STREAM",
    async run(target, count) {
      const clients = times(16, () => target.client());
      const { ID } = await clients[0].call(methods.leaseGrant, { TTL: 600n });
      const finishers: (() => Promise<unknown>)[] = [];
      while (finishers.length < count) {
        const renewals = times(256, (index) => {
          const call = clients[index % clients.length].open(methods.leaseKeepAlive).send([{ ID }]);
          const first = call.next();
          finishers.push(() => first.then(() => call.send([{ ID }]).next()));
          return first;
        });
        await Promise.allSettled(renewals);
      }
      // Streams are counted once a second.
      await sleep(2000);
      while (finishers.length > 0) await concurrently(256, () => finishers.pop()!());
    },
  },
  {
    name: "Connections",
    limit: 200,
    fileLimit: 400,
    ownError: "connection closed",
    run: connectBriefly,
  },
  {
    name: "Connections at the TCP gateway",
    limit: 175,
    fileLimit: 400,
    hasTcpGateway: true,
    ownError: "connection closed",
    requiresOwnError: true,
    upstreamError: /connection closed/,
    run: connectBriefly,
  },
  {
    name: "Connections before the member is ready",
    limit: 4096,
    // Ten times as many would exceed the range of ephemeral ports.
    factors: [1.1, 2],
    isFollower: true,
    flags: ["--election-timeout=2000"],
    ownError: "connection closed",
    requiresOwnError: true,
    upstreamError: overloaded,
    run: connectBeforeReady,
  },
  ...[
    { name: "TLS handshakes without a memory limit" },
    { name: "TLS handshakes", memoryLimit: smallMemoryLimit, ownError: "connection closed" },
  ].map((row): Row => ({
    ...row,
    limit: 1024,
    hasTls: true,
    async run(target, count) {
      // The first messages of distant clients are still in flight.
      const sockets = [];
      while (sockets.length < count) {
        sockets.push(...times(100, () => target.tcp()));
        await once(sockets.at(-1)!, "connect");
      }
      await target.client().put("k", 1);
      if (sockets.some(({ destroyed }) => destroyed)) throw new Error("connection closed");
    },
  })),
  {
    name: "Seconds before a connection's first request",
    limit: 20,
    factors: [1.1],
    async run(target, seconds) {
      const socket = target.tcp();
      await sleep(seconds * 1000);
      if (socket.destroyed) throw new Error("connection closed");
      await target.client(undefined, socket).put("k", 1);
    },
  },
];
