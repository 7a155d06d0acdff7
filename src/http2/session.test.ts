import { expect, test } from "vitest";
import {
  RawPeer,
  frame,
  goAwayCode,
  message,
  parseFrames,
  preface,
  requestFields,
  resetCodes,
  settings,
  uint32,
} from "../../test/support/raw-http2.ts";
import { connectionPair } from "../../test/support/memory-connection.ts";
import { Code } from "../wire/errors.ts";
import { ErrorCode } from "./error-code.ts";
import { Flag, FrameType } from "./frame.ts";

const { data, headers, priority, resetStream, pushPromise, ping, goAway, windowUpdate, continuation } = FrameType;
const pingPayload = [1, 2, 3, 4, 5, 6, 7, 8];

test.each<[string, ErrorCode, (peer: RawPeer) => Uint8Array[]]>([
  ["DATA on stream 0", ErrorCode.protocolError, () => [frame(data, 0, 0, [1])]],
  ["DATA on an idle stream", ErrorCode.protocolError, () => [frame(data, 0, 1, [1])]],
  [
    "DATA with too much padding",
    ErrorCode.protocolError,
    (p) => [p.headers(1), frame(data, Flag.padded, 1, [3, 0, 0])],
  ],
  ["HEADERS on stream 0", ErrorCode.protocolError, (p) => [p.headers(0)]],
  ["HEADERS on an even stream", ErrorCode.protocolError, (p) => [p.headers(2)]],
  ["HEADERS with a lower identifier", ErrorCode.protocolError, (p) => [p.headers(5), p.headers(3)]],
  [
    "HEADERS on a stream that is closed",
    ErrorCode.streamClosed,
    (p) => [p.headers(1), frame(resetStream, 0, 1, uint32(8)), p.headers(1)],
  ],
  ["HEADERS with too much padding", ErrorCode.protocolError, () => [frame(headers, Flag.padded | 4, 1, [9, 0x82])]],
  ["HEADERS too short for its padding", ErrorCode.frameSizeError, () => [frame(headers, Flag.padded | 4, 1, [])]],
  [
    "HEADERS too short for its priority",
    ErrorCode.frameSizeError,
    () => [frame(headers, Flag.priority | 4, 1, [1, 2])],
  ],
  ["a header block that does not decode", ErrorCode.compressionError, () => [frame(headers, 4, 1, [0x80])]],
  [
    "an interrupted header block",
    ErrorCode.protocolError,
    (p) => [p.headers(1, "/t.S/Hang", 0), frame(ping, 0, 0, pingPayload)],
  ],
  [
    "CONTINUATION of another stream",
    ErrorCode.protocolError,
    (p) => [p.headers(1, "/t.S/Hang", 0), frame(continuation, 4, 3, [])],
  ],
  ["CONTINUATION without HEADERS", ErrorCode.protocolError, () => [frame(continuation, 4, 1, [])]],
  ["PRIORITY on stream 0", ErrorCode.protocolError, () => [frame(priority, 0, 0, [0, 0, 0, 1, 1])]],
  ["RST_STREAM on an idle stream", ErrorCode.protocolError, () => [frame(resetStream, 0, 1, uint32(8))]],
  ["RST_STREAM on stream 0", ErrorCode.protocolError, () => [frame(resetStream, 0, 0, uint32(8))]],
  ["RST_STREAM of a wrong size", ErrorCode.frameSizeError, (p) => [p.headers(1), frame(resetStream, 0, 1, [1, 2, 3])]],
  ["SETTINGS on a stream", ErrorCode.protocolError, () => [frame(FrameType.settings, 0, 1, [])]],
  ["SETTINGS of a wrong size", ErrorCode.frameSizeError, () => [frame(FrameType.settings, 0, 0, [1, 2, 3])]],
  [
    "a SETTINGS acknowledgement with a payload",
    ErrorCode.frameSizeError,
    () => [frame(FrameType.settings, 1, 0, [0, 1, 0, 0, 0, 0])],
  ],
  ["ENABLE_PUSH of 2", ErrorCode.protocolError, () => [settings([2, 2])]],
  ["INITIAL_WINDOW_SIZE of 2^31", ErrorCode.flowControlError, () => [settings([4, 2 ** 31])]],
  ["MAX_FRAME_SIZE of 1", ErrorCode.protocolError, () => [settings([5, 1])]],
  ["PUSH_PROMISE", ErrorCode.protocolError, () => [frame(pushPromise, 4, 1, [0, 0, 0, 2])]],
  ["PING on a stream", ErrorCode.protocolError, () => [frame(ping, 0, 1, pingPayload)]],
  ["PING of a wrong size", ErrorCode.frameSizeError, () => [frame(ping, 0, 0, [1])]],
  ["GOAWAY on a stream", ErrorCode.protocolError, () => [frame(goAway, 0, 1, pingPayload)]],
  ["GOAWAY too short", ErrorCode.frameSizeError, () => [frame(goAway, 0, 0, [1])]],
  ["WINDOW_UPDATE of 0 on the connection", ErrorCode.protocolError, () => [frame(windowUpdate, 0, 0, uint32(0))]],
  ["WINDOW_UPDATE beyond 2^31 - 1", ErrorCode.flowControlError, () => [frame(windowUpdate, 0, 0, uint32(0x7fff_ffff))]],
  ["WINDOW_UPDATE on an idle stream", ErrorCode.protocolError, () => [frame(windowUpdate, 0, 7, uint32(1))]],
  ["WINDOW_UPDATE of a wrong size", ErrorCode.frameSizeError, () => [frame(windowUpdate, 0, 0, [1])]],
  ["a frame above the announced size", ErrorCode.frameSizeError, () => [frame(data, 0, 1, [], 16_385)]],
])("%s is a connection error with the correct code", async (_name, code, frames) => {
  const peer = new RawPeer();
  const replies = await peer.open(...frames(peer));
  expect(goAwayCode(replies)).toBe(code);
  await peer.clock.advanceAsync(2000);
  expect(peer.server.connectionCount).toBe(0);
});

test.each<[string, ErrorCode, (peer: RawPeer) => Uint8Array[]]>([
  [
    "DATA after END_STREAM",
    ErrorCode.streamClosed,
    (p) => [p.headers(1), frame(data, 1, 1, message(new Uint8Array(2))), frame(data, 0, 1, [1])],
  ],
  [
    "HEADERS after END_STREAM",
    ErrorCode.streamClosed,
    (p) => [p.headers(1), frame(data, 1, 1, message(new Uint8Array(2))), p.headers(1)],
  ],
  ["trailers without END_STREAM", ErrorCode.protocolError, (p) => [p.headers(1), p.headers(1)]],
  [
    "a stream that depends on itself",
    ErrorCode.protocolError,
    (p) => [frame(headers, Flag.priority | 4, 1, [0, 0, 0, 1, 0, ...p.headerBlock(requestFields("/t.S/Echo"))])],
  ],
  ["WINDOW_UPDATE of 0", ErrorCode.protocolError, (p) => [p.headers(1), frame(windowUpdate, 0, 1, uint32(0))]],
  [
    "a stream window beyond 2^31 - 1",
    ErrorCode.flowControlError,
    (p) => [p.headers(1), frame(windowUpdate, 0, 1, uint32(0x7fff_ffff))],
  ],
  ["PRIORITY of a wrong size", ErrorCode.frameSizeError, () => [frame(priority, 0, 1, [1])]],
  [
    "a request without a path",
    ErrorCode.protocolError,
    (p) => [
      frame(
        headers,
        4,
        1,
        p.headerBlock([
          [":method", "POST"],
          [":scheme", "http"],
        ]),
      ),
    ],
  ],
  [
    "a pseudo-header after a regular field",
    ErrorCode.protocolError,
    (p) => [
      frame(
        headers,
        4,
        1,
        p.headerBlock([
          [":method", "POST"],
          ["te", "trailers"],
          [":scheme", "http"],
          [":path", "/"],
        ]),
      ),
    ],
  ],
  [
    "an upper-case name",
    ErrorCode.protocolError,
    (p) => [frame(headers, 4, 1, p.headerBlock(requestFields("/t.S/Echo", ["Token", "x"])))],
  ],
  [
    "a connection-specific field",
    ErrorCode.protocolError,
    (p) => [frame(headers, 4, 1, p.headerBlock(requestFields("/t.S/Echo", ["connection", "close"])))],
  ],
])("%s is a stream error with the correct code and does not affect other streams", async (_name, code, frames) => {
  const peer = new RawPeer();
  const replies = await peer.open(...frames(peer));
  expect(resetCodes(replies, 1)).toEqual([code]);
  expect(goAwayCode(replies)).toBeUndefined();
  const after = await peer.send(peer.headers(9, "/t.S/Echo"), frame(data, 1, 9, message(Uint8Array.of(7))));
  expect(after.filter(({ type, id }) => type === data && id === 9).map(({ payload }) => payload[5])).toEqual([7]);
});

test("an invalid preface, or a first frame that is not SETTINGS, is a protocol error", async () => {
  expect(goAwayCode(await new RawPeer().send(Buffer.from("GET / HTTP/1.1\r\n\r\n")))).toBe(ErrorCode.protocolError);
  expect(goAwayCode(await new RawPeer().send(preface, frame(ping, 0, 0, pingPayload)))).toBe(ErrorCode.protocolError);
});

test("unknown frame types and settings are ignored; PING and SETTINGS are acknowledged", async () => {
  const peer = new RawPeer();
  const replies = await peer.open(
    frame(0xfe, 0xff, 0, pingPayload),
    settings([0xaaaa, 5]),
    frame(ping, 0, 0, pingPayload),
  );
  expect(goAwayCode(replies)).toBeUndefined();
  expect(replies.filter(({ type, flags }) => type === FrameType.settings && flags === 1).length).toBe(2);
  expect(replies.filter(({ type, flags }) => type === ping && flags === 1).map(({ payload }) => [...payload])).toEqual([
    pingPayload,
  ]);
});

test("a request with padding and CONTINUATION frames is served when it arrives byte by byte", async () => {
  const peer = new RawPeer();
  peer.near.chunkBytes = 1;
  const block = peer.headerBlock(requestFields("/t.S/Echo"));
  const replies = await peer.open(
    frame(headers, Flag.padded | Flag.priority, 1, [2, 0, 0, 0, 0, 16, ...block.subarray(0, 5), 0, 0]),
    frame(continuation, 0, 1, block.subarray(5, 9)),
    frame(continuation, Flag.endHeaders, 1, block.subarray(9)),
    frame(data, Flag.padded, 1, [3, 0, 0, 0, 0, 0, 0, 0]),
    frame(data, Flag.padded, 1, [0, 2, 8]),
    frame(data, Flag.endStream, 1, [9]),
  );
  const response = replies.filter(({ id }) => id === 1);
  expect(response.map(({ type, flags }) => [type, flags])).toEqual([
    [headers, Flag.endHeaders],
    [data, 0],
    [headers, Flag.endHeaders | Flag.endStream],
  ]);
  expect([...response[1].payload]).toEqual([0, 0, 0, 0, 2, 8, 9]);
});

// ---- Flow control ----------------------------------------------------------------------------------------------------

test("a response respects a tiny stream window and advances with each WINDOW_UPDATE", async () => {
  const peer = new RawPeer();
  await peer.send(preface, settings([4, 10]));
  const payload = Uint8Array.from({ length: 25 }, (_, index) => index);
  const bodies: number[] = [];
  const collect = (frames: readonly { type: number; payload: Uint8Array }[]): number => {
    const parts = frames.filter(({ type }) => type === data);
    for (const part of parts) bodies.push(...part.payload);
    return parts.reduce((sum, part) => sum + part.payload.length, 0);
  };
  expect(collect(await peer.send(peer.headers(1, "/t.S/Echo"), frame(data, 1, 1, message(payload))))).toBe(10);
  expect(collect(await peer.send(frame(windowUpdate, 0, 1, uint32(1))))).toBe(1);
  expect(collect(await peer.send(settings([4, 12])))).toBe(2); // the change applies to open streams
  expect(collect(await peer.send(settings([4, 0])))).toBe(0); // the window is negative now
  expect(collect(await peer.send(frame(windowUpdate, 0, 1, uint32(12))))).toBe(0);
  const last = await peer.send(frame(windowUpdate, 0, 1, uint32(1000)));
  expect(collect(last)).toBe(17);
  expect(last.at(-1)).toMatchObject({ type: headers, flags: Flag.endHeaders | Flag.endStream });
  expect(bodies.slice(5)).toEqual([...payload]);
});

test("many responses share a small connection window without loss", async () => {
  const peer = new RawPeer();
  const requests: Uint8Array[] = [];
  for (let id = 1; id < 40; id += 2) {
    requests.push(peer.headers(id, "/t.S/Echo"), frame(data, 1, id, message(new Uint8Array(15_000).fill(id))));
  }
  let frames = await peer.open(...requests);
  const sizes = new Map<number, number>();
  for (let round = 0; round < 1000; round++) {
    const received = frames.filter(({ type }) => type === data);
    for (const { id, payload } of received) sizes.set(id, (sizes.get(id) ?? 0) + payload.length);
    const total = received.reduce((sum, { payload }) => sum + payload.length, 0);
    if (total === 0) break;
    frames = await peer.send(frame(windowUpdate, 0, 0, uint32(total)));
  }
  expect([...sizes.values()]).toEqual(Array.from({ length: 20 }, () => 15_005));
});

test("the server replenishes the stream and connection windows", async () => {
  const peer = new RawPeer({ limits: { streamWindow: 100_000, connectionWindow: 200_000 } });
  const chunk = new Uint8Array(16_000);
  const replies = await peer.open(
    peer.headers(1, "/t.S/Chat"),
    ...Array.from({ length: 6 }, () => frame(data, 0, 1, message(chunk.subarray(5)))),
  );
  const updates = replies.filter(({ type }) => type === windowUpdate).map(({ id }) => id);
  expect(updates).toContain(0);
  expect(updates).toContain(1);
  expect(goAwayCode(replies)).toBeUndefined();
});

// ---- Hardening -------------------------------------------------------------------------------------------------------

const enhanceYourCalm = ErrorCode.enhanceYourCalm;
const rate = { burst: 50, perSecond: 10 };
const many = (count: number, make: (index: number) => Uint8Array): Uint8Array[] =>
  Array.from({ length: count }, (_, index) => make(index));

test.each<[string, (peer: RawPeer) => Uint8Array[]]>([
  ["repeated resets of one stream", (p) => [p.headers(1), ...many(60, () => frame(resetStream, 0, 1, uint32(8)))]],
  [
    "repeated stream errors",
    (p) => many(60, (n) => Buffer.concat([p.headers(2 * n + 1), frame(windowUpdate, 0, 2 * n + 1, uint32(0))])),
  ],
  ["SETTINGS flood", () => many(60, () => settings())],
  ["PING flood", () => many(60, () => frame(ping, 0, 0, pingPayload))],
  ["empty DATA frames", (p) => [p.headers(1), ...many(80, () => frame(data, 0, 1, []))]],
  ["PRIORITY flood", () => many(60, () => frame(priority, 0, 1, [0, 0, 0, 3, 1]))],
  ["WINDOW_UPDATE flood on the connection", () => many(60, () => frame(windowUpdate, 0, 0, uint32(1)))],
  ["WINDOW_UPDATE flood on a stream", (p) => [p.headers(1), ...many(80, () => frame(windowUpdate, 0, 1, uint32(1)))]],
  ["unknown frames", () => many(60, () => frame(0xbb, 0, 0, []))],
  [
    "CONTINUATION flood of empty frames",
    (p) => [p.headers(1, "/t.S/Hang", 0), ...many(100, () => frame(continuation, 0, 1, []))],
  ],
  [
    "CONTINUATION flood of bytes",
    (p) => [p.headers(1, "/t.S/Hang", 0), ...many(30, () => frame(continuation, 0, 1, new Uint8Array(16_000)))],
  ],
])("the server closes the connection with ENHANCE_YOUR_CALM on: %s", async (_name, frames) => {
  const peer = new RawPeer({
    limits: { resets: rate, settings: rate, pings: rate, emptyData: rate, idleFrames: rate },
  });
  const replies = await peer.open(...frames(peer));
  expect(goAwayCode(replies)).toBe(enhanceYourCalm);
  await peer.clock.advanceAsync(2000);
  expect(peer.server.connectionCount).toBe(0);
});

test("any number of requests may be cancelled in one burst", async () => {
  const peer = new RawPeer({ limits: { resets: rate } });
  await peer.open(...many(200, (n) => peer.headers(2 * n + 1)));
  const replies = await peer.send(...many(200, (n) => frame(resetStream, 0, 2 * n + 1, uint32(8))));
  expect(goAwayCode(replies)).toBeUndefined();
});

test("refused streams and their data in flight do not count against the client", async () => {
  const peer = new RawPeer({ maxConcurrentStreams: 1, limits: { resets: rate } });
  const ids = Array.from({ length: 300 }, (_, n) => 2 * n + 1);
  await peer.open(...ids.map((id) => peer.headers(id)));
  const replies = await peer.send(...ids.slice(1).map((id) => frame(data, 1, id, message(new Uint8Array(1)))));
  expect(replies).toEqual([]);
  expect(peer.far.destroyed).toBe(false);
});

test("WINDOW_UPDATE frames that follow responses do not count as a flood", async () => {
  const peer = new RawPeer({ limits: { idleFrames: { burst: 2, perSecond: 0 } } });
  await peer.open();
  for (let id = 1; id < 400; id += 2) {
    const replies = await peer.send(
      peer.headers(id, "/t.S/Echo"),
      frame(data, 1, id, message(new Uint8Array(10))),
      frame(windowUpdate, 0, 0, uint32(1)),
      frame(windowUpdate, 0, 0, uint32(1)),
    );
    expect(goAwayCode(replies)).toBeUndefined();
  }
});

test("repeated initial window changes in one SETTINGS frame are applied to the streams once", async () => {
  const peer = new RawPeer();
  await peer.open(...many(100, (n) => peer.headers(2 * n + 1)));
  // Each change alone is legal, and undone by the next.
  const replies = await peer.send(
    settings(...many(2000, () => uint32(0)).map((_, n) => [4, n % 2 === 0 ? 0 : 70_000] as const)),
  );
  expect(goAwayCode(replies)).toBeUndefined();
  const response = await peer.send(peer.headers(1001, "/t.S/Big"), frame(data, 1, 1001, message(new Uint8Array(0))));
  const sent = response.filter(({ type, id }) => type === data && id === 1001);
  expect(sent.reduce((sum, { payload }) => sum + payload.length, 0)).toBeLessThanOrEqual(70_000);
});

test("above the server's limit on open streams, streams are evicted from the connection that has the most", async () => {
  const peer = new RawPeer({ maxHeldBytes: 300_000 });
  await peer.open(peer.headers(1));
  const [near, far] = connectionPair(peer.clock);
  peer.server.handleConnection(far);
  const encoder = new RawPeer();
  near.write(Buffer.concat([preface, settings(), ...many(200, (n) => encoder.headers(2 * n + 1))]));
  await peer.clock.settle();
  expect(peer.server.connectionCount).toBe(2);
  await peer.clock.advanceAsync(3000);
  const ended = parseFrames(far.takeWritten()).filter(({ type }) => type === headers);
  // 300,000 bytes are enough for 146 of the 201 streams.
  expect(ended.map(({ id }) => id)).toEqual(Array.from({ length: 55 }, (_, n) => 399 - 2 * n));
  expect(peer.server.budget.evictions.streams).toBe(55);
  expect(peer.server.connectionCount).toBe(2);
  const alive = await peer.send(peer.headers(3, "/t.S/Echo"), frame(data, 1, 3, message(new Uint8Array(1))));
  expect(alive.some(({ type, id }) => type === data && id === 3)).toBe(true);
});

test("streams above MAX_CONCURRENT_STREAMS are refused, and accepted again after one closes", async () => {
  const peer = new RawPeer({ maxConcurrentStreams: 2 });
  const replies = await peer.open(peer.headers(1), peer.headers(3), peer.headers(5));
  expect(
    replies
      .find(({ type }) => type === FrameType.settings)!
      .payload.subarray(0, 6)
      .join(),
  ).toBe("0,3,0,0,0,2");
  expect(resetCodes(replies, 5)).toEqual([ErrorCode.refusedStream]);
  const after = await peer.send(
    frame(resetStream, 0, 1, uint32(8)),
    peer.headers(7, "/t.S/Echo"),
    frame(data, 1, 7, message(new Uint8Array(1))),
  );
  expect(after.some(({ type, id }) => type === data && id === 7)).toBe(true);
});

test("a header list above the limit resets its stream only", async () => {
  const peer = new RawPeer({ limits: { maxHeaderListSize: 1000 } });
  const replies = await peer.open(
    frame(headers, 4, 1, peer.headerBlock(requestFields("/t.S/Echo", ["x", "y".repeat(2000)]))),
  );
  expect(resetCodes(replies, 1)).toEqual([ErrorCode.frameSizeError]);
  expect(goAwayCode(replies)).toBeUndefined();
});

test("HPACK bombs end the connection even if only 20 are decoded per second", async () => {
  const peer = new RawPeer();
  const first = peer.headerBlock(requestFields("/t.S/Hang", ["x-bomb", "b".repeat(2000)]));
  const replies = await peer.open(frame(headers, 4, 1, first));
  // Index 62 is the newest entry of the table.
  const bomb = new Uint8Array(16_000).fill(0x80 | 62);
  for (let id = 3; id < 200 && goAwayCode(replies) === undefined; id += 2) {
    await peer.clock.advanceAsync(50);
    replies.push(...(await peer.send(frame(headers, 4, id, bomb))));
  }
  expect(goAwayCode(replies)).toBe(enhanceYourCalm);
});

test("a client that sends no preface is dropped", async () => {
  const silent = new RawPeer();
  await silent.clock.advanceAsync(25_000);
  expect(goAwayCode(silent.takeReceived())).toBe(ErrorCode.settingsTimeout);
});

test("a client may pause inside a frame", async () => {
  const peer = new RawPeer();
  const request = Buffer.concat([peer.headers(1, "/t.S/Echo"), frame(data, 1, 1, message(new Uint8Array(1)))]);
  await peer.open(request.subarray(0, 20));
  await peer.clock.advanceAsync(600_000);
  expect((await peer.send(request.subarray(20))).map(({ type }) => type)).toEqual([headers, data, headers]);
});

test.each([
  [1_000_000, 1],
  [100_000, 0],
])("with a budget of %i bytes, an incomplete header block leaves %i connections", async (maxHeldBytes, count) => {
  const peer = new RawPeer({ maxHeldBytes });
  await peer.open(
    peer.headers(1, "/t.S/Hang", 0),
    ...many(10, () => frame(continuation, 0, 1, new Uint8Array(16_000))),
  );
  await peer.clock.advanceAsync(70_000);
  expect(peer.server.connectionCount).toBe(count);
});

test("a client that does not read keeps its connection and its streams while the budget suffices", async () => {
  const peer = new RawPeer();
  await peer.send(preface, settings([4, 0x7fff_ffff]), frame(windowUpdate, 0, 0, uint32(0x7000_0000)));
  peer.far.stalled = true;
  for (let id = 1; id < 160; id += 2)
    await peer.send(peer.headers(id, "/t.S/Big"), frame(data, 1, id, message(new Uint8Array(0))));
  await peer.clock.advanceAsync(150_000);
  expect(peer.far.waitingBytes).toBeLessThan(2_000_000);
  expect(peer.server.budget.bytes).toBeGreaterThan(78_000_000);
  expect(peer.server.connectionCount).toBe(1);
});

test("a flood of frames whose acknowledgements are never read closes the connection", async () => {
  const peer = new RawPeer({ limits: { maxUnsentBytes: 300_000, settings: { burst: 1e9, perSecond: 1 } } });
  await peer.open();
  peer.far.stalled = true;
  const burst = Buffer.concat(many(5000, () => settings()));
  for (let round = 0; round < 12 && !peer.far.destroyed; round++) {
    await peer.send(burst);
    expect(peer.far.waitingBytes).toBeLessThan(500_000);
  }
  expect(peer.server.connectionCount).toBe(0);
});

test("an incomplete request ends with DeadlineExceeded at its deadline", async () => {
  const peer = new RawPeer();
  const block = peer.headerBlock(requestFields("/t.S/Echo", ["grpc-timeout", "100m"]));
  await peer.open(frame(headers, 4, 1, block), frame(data, 0, 1, [0, 0, 0, 0, 9, 1]));
  await peer.clock.advanceAsync(90);
  expect(peer.takeReceived()).toEqual([]);
  await peer.clock.advanceAsync(50);
  const replies = peer.takeReceived();
  expect(replies.map(({ type, id }) => [type, id])).toEqual([
    [headers, 1],
    [resetStream, 1],
  ]);
  expect(resetCodes(replies, 1)).toEqual([ErrorCode.noError]);
});

test("incomplete requests are bounded: their streams are evicted, not their connection", async () => {
  const peer = new RawPeer({ maxHeldBytes: 200_000 });
  const prefix = [0, ...uint32(16_000)];
  const replies = await peer.open(
    ...many(50, (n) =>
      Buffer.concat([peer.headers(2 * n + 1), frame(data, 0, 2 * n + 1, [...prefix, ...new Uint8Array(15_000)])]),
    ),
  );
  expect(peer.server.budget.bytes).toBeLessThanOrEqual(300_000);
  await peer.clock.advanceAsync(15_100);
  expect(peer.server.budget.bytes).toBeLessThanOrEqual(150_000);
  expect(peer.server.budget.evictions.memory).toBeLessThan(50);
  expect(goAwayCode([...replies, ...peer.takeReceived()])).toBeUndefined();
});

test("pings that are too frequent cause too_many_pings, unless responses are sent in between", async () => {
  const pinging = new RawPeer();
  await pinging.open(pinging.headers(1));
  let replies = await pinging.send(
    frame(ping, 0, 0, pingPayload),
    frame(ping, 0, 0, pingPayload),
    frame(ping, 0, 0, pingPayload),
  );
  expect(goAwayCode(replies)).toBeUndefined();
  replies = await pinging.send(frame(ping, 0, 0, pingPayload));
  expect(goAwayCode(replies)).toBe(enhanceYourCalm);
  expect(Buffer.from(replies.find(({ type }) => type === goAway)!.payload.subarray(8)).toString()).toBe(
    "too_many_pings",
  );

  const working = new RawPeer();
  await working.open();
  for (let id = 1; id < 60; id += 2) {
    replies = await working.send(
      working.headers(id, "/t.S/Echo"),
      frame(data, 1, id, message(new Uint8Array(1))),
      frame(ping, 0, 0, pingPayload),
    );
    expect(goAwayCode(replies)).toBeUndefined();
  }
  const slowPinger = new RawPeer();
  await slowPinger.open(slowPinger.headers(1));
  for (let n = 0; n < 10; n++) {
    await slowPinger.clock.advanceAsync(5001);
    expect(goAwayCode(await slowPinger.send(frame(ping, 0, 0, pingPayload)))).toBeUndefined();
  }
});

test("the connection window is replenished when holdWindows is turned off", async () => {
  const peer = new RawPeer();
  const connectionUpdates = (frames: readonly { type: number; id: number }[]): number =>
    frames.filter(({ type, id }) => type === windowUpdate && id === 0).length;
  const part = new Uint8Array(16_384);
  const parts = (id: number): Uint8Array[] => [
    peer.headers(id),
    ...Array.from({ length: 200 }, () => frame(data, 0, id, part)),
  ];
  await peer.open();
  expect(connectionUpdates(await peer.send(...parts(1), ...parts(3)))).toBe(1);
  peer.server.holdWindows(true);
  expect(connectionUpdates(await peer.send(...parts(5), ...parts(7)))).toBe(0);
  expect((await peer.send(frame(ping, 0, 0, pingPayload))).map(({ type }) => type)).toContain(ping);
  peer.server.holdWindows(false);
  await peer.clock.settle();
  expect(connectionUpdates(peer.takeReceived())).toBe(1);
});

test("a unary call that sends only its headers ends at its deadline", async () => {
  const peer = new RawPeer();
  const block = peer.headerBlock(requestFields("/t.S/Echo", ["grpc-timeout", "100m"]));
  await peer.open(frame(headers, Flag.endHeaders, 1, block));
  await peer.clock.advanceAsync(99);
  expect(peer.takeReceived()).toEqual([]);
  await peer.clock.advanceAsync(50);
  expect(resetCodes(peer.takeReceived(), 1)).toEqual([ErrorCode.noError]);
  expect(peer.server.methods[0].handled[Code.DeadlineExceeded]).toBe(1);
});

test("one response above the budget is delivered to a client that reads, but not a second at the same time", async () => {
  const peer = new RawPeer({ maxHeldBytes: 200_000 });
  const bigRequest = (id: number): Uint8Array[] => [
    peer.headers(id, "/t.S/Big"),
    frame(data, 1, id, message(new Uint8Array(0))),
  ];
  const { handled } = peer.server.route("/t.S/Big")!.stats;
  await peer.open(frame(windowUpdate, 0, 0, uint32(1 << 30)), ...bigRequest(1), ...bigRequest(3));
  for (let count = 0; count < 10; count++) {
    await peer.clock.advanceAsync(500);
    await peer.send(frame(windowUpdate, 0, 1, uint32(100_000)));
  }
  await peer.clock.advanceAsync(100);
  expect([handled[Code.OK], handled[Code.Unavailable], peer.server.budget.bytes]).toEqual([1, 1, 0]);
  // This response is never read.
  await peer.send(...bigRequest(5));
  await peer.clock.advanceAsync(500);
  expect(handled[Code.Unavailable]).toBe(1);
  await peer.clock.advanceAsync(1000);
  expect([handled[Code.Unavailable], peer.server.budget.bytes]).toEqual([2, 0]);
});
