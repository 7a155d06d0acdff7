/**
 * HTTP/2 floods and bombs against a running member. Each is sent over a real socket as fast as the
 * member reads. Afterwards the member must serve other clients, have grown little, and have logged no error.
 */
import { readFileSync } from "node:fs";
import { connect, type Socket } from "node:net";
import { gzipSync } from "node:zlib";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "vitest";
import { ErrorCode } from "../../src/http2/error-code.ts";
import { FrameType } from "../../src/http2/frame.ts";
import { HpackDecoder } from "../../src/http2/hpack-decoder.ts";
import { HpackEncoder, type HeaderPair } from "../../src/http2/hpack-encoder.ts";
import { Code } from "../../src/wire/errors.ts";
import { calls, hasEnded, opening, exchangeFrames } from "../process/raw-grpc.ts";
import { get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { frame, goAwayCode, parseFrames, preface, requestFields, settings, uint32 } from "../support/raw-http2.ts";

const END_STREAM = 1;
const END_HEADERS = 4;

/** Maximum RSS growth per test. Without limits, each attack below would exceed it or make the member unresponsive. */
const growthMegabytesMax = 900;

let folder: string;
let server: ServerProcess;
let before: number;
const sockets: Socket[] = [];

beforeAll(async () => {
  folder = temporaryFolder();
  // The floods are sized for a client budget of 512 MiB. Without a limit, the budget depends on the machine.
  server = await ServerProcess.start({ dataDir: `${folder}/data`, args: ["--quorate-memory-limit=2GiB"] });
  await withClient(server.endpoint, (client) => put(client, "a", "1"));
});

// The previous test's streams may still be being torn down, and its garbage is collected only later.
beforeEach(() => {
  before = residentMegabytes();
});

afterEach(async () => {
  for (const socket of sockets.splice(0)) socket.destroy();
  await withClient(server.endpoint, async (client) => {
    await put(client, "a", "served");
    expect(await get(client, "a")).toBe("served");
  });
  expect(residentMegabytes() - before).toBeLessThan(growthMegabytesMax);
});

afterAll(async () => {
  expect(server.lines.filter((line) => line.includes('"level":"error"') || line.includes('"level":"fatal"'))).toEqual(
    [],
  );
  expect(await server.stop()).toBe(0);
  removeFolder(folder);
});

function residentMegabytes(): number {
  const kilobytes = /VmRSS:\s+(\d+) kB/.exec(readFileSync(`/proc/${server.pid}/status`, "utf8"))?.[1];
  return Number(kilobytes) / 1024;
}

/** Encodes the header blocks of one connection. Repeated fields are sent as HPACK indexes. */
class Requests {
  readonly #encoder = new HpackEncoder();

  block(fields: readonly HeaderPair[]): Uint8Array {
    const target = new Uint8Array(this.#encoder.sizeBound(fields));
    return target.slice(0, this.#encoder.encode(fields, target, 0));
  }

  headers(id: number, path = "/etcdserverpb.KV/Put", flags = END_HEADERS, ...more: HeaderPair[]): Uint8Array {
    return frame(FrameType.headers, flags, id, this.block(requestFields(path, ...more)));
  }
}

interface Outcome {
  /** The member closed the connection before everything was sent. */
  readonly isDisconnected: boolean;
  /** The GOAWAY error code. Undefined if a TCP reset overtook the frame, which can happen while the flood continues. */
  readonly code: number | undefined;
}

function expectDisconnected({ isDisconnected, code = ErrorCode.enhanceYourCalm }: Outcome): void {
  expect({ isDisconnected, code }).toEqual({ isDisconnected: true, code: ErrorCode.enhanceYourCalm });
}

/**
 * Sends `makeFrames(n)` repeatedly until the member closes the connection, at most `countMax` times.
 *
 * @param until - the connection stays open until this settles.
 */
function flood(
  countMax: number,
  makeFrames: (n: number) => Uint8Array,
  until: Promise<unknown> = Promise.resolve(),
): Promise<Outcome> {
  return new Promise((resolve) => {
    const received: Buffer[] = [];
    let count = 0;
    let closing: NodeJS.Timeout | undefined;
    let isClosed = false;
    let isEnded = false;
    const socket = connect(server.port, "127.0.0.1", () => {
      socket.write(Buffer.concat([preface, settings()]));
      writeMore();
    });
    sockets.push(socket);
    const end = (): void => void socket.end(() => (isEnded = true));
    const writeMore = (): void => {
      while (!isClosed && count < countMax) {
        const parts: Uint8Array[] = [];
        for (let n = 0; n < 500 && count < countMax; n++) parts.push(makeFrames(count++));
        if (!socket.write(Buffer.concat(parts))) return void socket.once("drain", writeMore);
      }
      // The last frame may be the one that exceeds the limit, so wait for the member's reaction.
      if (count >= countMax) closing = setTimeout(() => void until.then(end, end), 2000);
    };
    socket.on("data", (bytes: Buffer) => received.push(bytes));
    socket.on("error", () => undefined); // a TCP reset also counts as closing
    socket.on("close", () => {
      isClosed = true;
      clearTimeout(closing);
      resolve({ isDisconnected: count < countMax || !isEnded, code: goAwayCode(parseFrames(Buffer.concat(received))) });
    });
  });
}

const reset = (id: number): Uint8Array => frame(FrameType.resetStream, 0, id, uint32(ErrorCode.cancel));

test(
  "rapid reset: streams that are opened and immediately reset (CVE-2023-44487)",
  { timeout: 4 * defaultTimeoutMs },
  async () => {
    const peer = new Requests();
    const others = withClient(server.endpoint, async (client) => {
      for (let n = 0; n < 50; n++) await put(client, "b", `${n}`);
    });
    const outcome = await flood(50_000, (n) => Buffer.concat([peer.headers(2 * n + 1), reset(2 * n + 1)]));
    await others;
    expect(outcome).toEqual({ isDisconnected: false, code: undefined });
  },
);

describe("disconnected with ENHANCE_YOUR_CALM", () => {
  test("MadeYouReset: streams that the client provokes the member to reset (CVE-2025-8671)", async () => {
    const peer = new Requests();
    const zero = (id: number): Uint8Array => frame(FrameType.windowUpdate, 0, id, uint32(0));
    const outcome = await flood(200_000, (n) => Buffer.concat([peer.headers(2 * n + 1), zero(2 * n + 1)]));
    expectDisconnected(outcome);
  });

  test.each([
    ["bytes", new Uint8Array(16_000)],
    ["nothing", new Uint8Array(0)],
  ])("endless CONTINUATION frames that carry %s (CVE-2023-45288)", async (_what, payload) => {
    const peer = new Requests();
    const outcome = await flood(100_000, (n) =>
      n === 0 ? peer.headers(1, "/etcdserverpb.KV/Put", 0) : frame(FrameType.continuation, 0, 1, payload),
    );
    expectDisconnected(outcome);
  });

  test.each<[string, (n: number) => Uint8Array]>([
    ["SETTINGS (CVE-2019-9515)", () => settings([4, 70_000])],
    ["PING (CVE-2019-9512)", () => frame(FrameType.ping, 0, 0, new Uint8Array(8))],
    ["PRIORITY (CVE-2019-9513)", (n) => frame(FrameType.priority, 0, 2 * n + 1, [0, 0, 0, 0, 1])],
    ["unknown frames", () => frame(0x77, 0, 0, new Uint8Array(100))],
    ["GOAWAY", () => frame(FrameType.goAway, 0, 0, new Uint8Array(16_000))],
    ["WINDOW_UPDATE", () => frame(FrameType.windowUpdate, 0, 0, uint32(1))],
  ])("a flood of %s", async (_what, makeFrames) => {
    expectDisconnected(await flood(500_000, makeFrames));
  });

  test.each<[string, number, Uint8Array]>([
    ["empty", 0, new Uint8Array(0)],
    ["nothing but padding", 8, Uint8Array.of(99, ...new Uint8Array(99))],
  ])("a flood of DATA frames that are %s (CVE-2019-9518)", async (_what, flags, payload) => {
    const peer = new Requests();
    const outcome = await flood(500_000, (n) => (n === 0 ? peer.headers(1) : frame(FrameType.data, flags, 1, payload)));
    expectDisconnected(outcome);
  });

  test("an HPACK bomb: a 2 KiB table entry that each stream references 16,000 times", async () => {
    const peer = new Requests();
    // The encoder indexes no field above half of the table's size.
    const big: HeaderPair = ["x-bomb", "b".repeat(2000)];
    const first = peer.headers(1, "/etcdserverpb.KV/Put", END_HEADERS, big);
    // Index 62 is the newest entry of the table: the last field of the first block.
    const bomb = new Uint8Array(16_000).fill(0x80 | 62);
    const outcome = await flood(20_000, (n) =>
      n === 0 ? first : frame(FrameType.headers, END_HEADERS | END_STREAM, 2 * n + 1, bomb),
    );
    expectDisconnected(outcome);
  });
});

test("a header field of one megabyte is never buffered completely", async () => {
  const value = Buffer.alloc(1 << 20, 0x61);
  // A literal without indexing, name "a", and a length in four bytes.
  const length = value.length - 127;
  const block = Buffer.concat([
    Uint8Array.of(0x00, 1, 0x61, 127, (length & 127) | 128, ((length >> 7) & 127) | 128, length >> 14),
    value,
  ]);
  const headerFrames: Uint8Array[] = [];
  for (let at = 0; at < block.length; at += 16_384) {
    const part = block.subarray(at, at + 16_384);
    const isLast = at + 16_384 >= block.length;
    headerFrames.push(frame(at === 0 ? FrameType.headers : FrameType.continuation, isLast ? END_HEADERS : 0, 1, part));
  }
  expectDisconnected(await flood(headerFrames.length, (n) => headerFrames[n]));
});

test("a decompression bomb is inflated only to the request size limit, then rejected", async () => {
  const peer = new Requests();
  const compressed = gzipSync(new Uint8Array(14 * 1024 * 1024));
  const bomb = Buffer.concat([Uint8Array.of(1), uint32(compressed.length), compressed]);
  const requestBytes = Buffer.concat([
    opening,
    peer.headers(1, "/etcdserverpb.KV/Put", END_HEADERS, ["grpc-encoding", "gzip"]),
    frame(FrameType.data, END_STREAM, 1, bomb),
    peer.headers(3),
    frame(FrameType.data, END_STREAM, 3, bomb),
  ]);
  const received = await exchangeFrames(
    server.port,
    requestBytes,
    (frames) => hasEnded(frames, 1) && hasEnded(frames, 3),
  );
  const decoder = new HpackDecoder({ maxListSize: 65_536 });
  const statuses = received
    .filter(({ type }) => type === FrameType.headers)
    .map(({ id, payload }) => {
      const { fields, count } = decoder.decode(payload, 0, payload.length);
      return [id, fields.slice(0, count).find(({ name }) => name === "grpc-status")?.value];
    });
  expect(statuses).toEqual([
    [1, String(Code.ResourceExhausted)],
    [3, String(Code.Internal)],
  ]);
});

test("2700 window size changes per SETTINGS frame with 10,000 open streams do not stall the member", async () => {
  const peer = new Requests();
  const changes = settings(...Array.from({ length: 2700 }, (_, n) => [4, n % 2 === 0 ? 0 : 70_000] as const));
  const streams = 10_000;
  const startMs = performance.now();
  const others = withClient(server.endpoint, async (client) => {
    for (let n = 0; n < 200; n++) await put(client, "b", `${n}`);
  });
  await flood(streams + 90, (n) => (n < streams ? peer.headers(2 * n + 1) : changes));
  await others;
  // Applying 2700 changes × 90 frames × 10,000 streams would take minutes. Applying one net change per frame is fast.
  expect(performance.now() - startMs).toBeLessThan(defaultTimeoutMs);
});

test(
  "half a million streams that never send a request message use bounded memory",
  { timeout: 4 * defaultTimeoutMs },
  async () => {
    const peer = new Requests();
    await flood(500_000, (n) => peer.headers(2 * n + 1));
  },
);

test(
  "incomplete requests of two megabytes on every stream are evicted",
  { timeout: 4 * defaultTimeoutMs },
  async () => {
    const peer = new Requests();
    const part = new Uint8Array(16_384);
    const start = Buffer.concat([Uint8Array.of(0), uint32(2_000_000), part.subarray(5)]);
    const earlier = server.lines.length;
    const hasEvicted = (): boolean => server.lines.slice(earlier).some((line) => line.includes('"reason":"memory"'));
    const evicted = eventually("the stall timeout has evicted a request", hasEvicted, {
      limitMs: 2 * defaultTimeoutMs,
    });
    const request = (n: number): Uint8Array =>
      Buffer.concat([peer.headers(2 * n + 1), frame(FrameType.data, 0, 2 * n + 1, start)]);
    const [outcome] = await Promise.all([flood(26_000, request, evicted), evicted]);
    expect(outcome).toEqual({ isDisconnected: false, code: undefined });
  },
);

test(
  "many clients that send requests and never read use bounded memory",
  { timeout: 4 * defaultTimeoutMs },
  async () => {
    await withClient(server.endpoint, (client) => put(client, "large", Buffer.alloc(400_000, 1)));
    const range = { path: "/etcdserverpb.KV/Range", body: Uint8Array.of(10, 5, ...Buffer.from("large")) };
    const rangeRequests = calls(...Array.from({ length: 300 }, (_, n) => ({ id: 2 * n + 1, ...range })));
    for (let n = 0; n < 30; n++) {
      const socket = connect(server.port, "127.0.0.1", () => {
        socket.pause();
        socket.write(Buffer.concat([opening, rangeRequests]));
      });
      socket.on("error", () => undefined);
      sockets.push(socket);
    }
    // 30 × 300 × 400 kB are 3.6 GB.
    await withClient(server.endpoint, async (client) => {
      for (let n = 0; n < 500; n++) await put(client, "small", `${n}`);
    });
  },
);
