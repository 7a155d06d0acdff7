import * as fc from "fast-check";
import { beforeEach, expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { message } from "../../test/support/raw-http2.ts";
import { type Deadline, DeadlineQueue } from "./deadline-queue.ts";
import { MessageReader } from "./message-reader.ts";
import { PingPolicy } from "./ping-policy.ts";
import { contentSubtype } from "./request-headers.ts";
import { decodeMessage, encodeMessage } from "./status.ts";
import { formatTimeout, parseTimeout } from "./timeout.ts";

beforeEach(() => {
  // Take the reader's spare buffer, which other tests may have left behind.
  const sink = { receiveMessage: () => true, messageTooLarge: () => expect.unreachable() };
  new MessageReader(1 << 20).push(Uint8Array.of(0, 0, 8, 0, 0, 1), 0, 6, sink);
});

test("property: messages are reassembled however the input is split", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.uint8Array({ maxLength: 300 }), { maxLength: 6 }),
      fc.array(fc.integer({ min: 1, max: 50 }), { minLength: 1, maxLength: 10 }),
      (messages, cuts) => {
        const reader = new MessageReader(1000);
        const received: string[] = [];
        const stream = Buffer.concat(messages.map((payload) => message(payload)));
        const sink = {
          receiveMessage: (payload: Uint8Array) => received.push(Buffer.from(payload).toString("hex")) > 0,
          messageTooLarge: () => expect.unreachable(),
        };
        for (let offset = 0, cut = 0; offset < stream.length; cut++) {
          const end = Math.min(stream.length, offset + cuts[cut % cuts.length]);
          const chunk = stream.slice(offset, end);
          reader.push(chunk, 0, chunk.length, sink);
          expect(reader.heldBytes).toBeLessThanOrEqual(300);
          offset = end;
        }
        expect(reader.partial).toBe(false);
        expect(received).toEqual(messages.map((payload) => Buffer.from(payload).toString("hex")));
      },
    ),
  );
});

test("a declared length alone allocates little, and a length above the limit is reported immediately", () => {
  const reader = new MessageReader(2 << 20);
  const sink = { receiveMessage: () => true, messageTooLarge: (length: number) => sizes.push(length) };
  const sizes: number[] = [];
  reader.push(Uint8Array.of(0, 0, 0x1f, 0, 0, 1, 2), 0, 7, sink);
  expect(reader.heldBytes).toBeLessThan(20_000);
  new MessageReader(9).push(Uint8Array.of(0, 0xff, 0xff, 0xff, 0xff), 0, 5, sink);
  expect(sizes).toEqual([0xffff_ffff]);
});

test("a trusted length is allocated once the message is large, and only within the limit", () => {
  const [size, chunk] = [8 << 20, 1 << 16];
  const framed = Buffer.concat([Uint8Array.of(0, 0, size >> 16, 0, 0), Buffer.alloc(size, "0123456")]);
  const received: Uint8Array[] = [];
  const sink = {
    trustsLength: true,
    receiveMessage: (payload: Uint8Array) => received.push(payload) > 0,
    messageTooLarge: () => undefined,
  };
  const reader = new MessageReader(size);
  const held = new Set<number>();
  for (let at = 0; at < framed.length; at += chunk) {
    reader.push(framed, at, Math.min(at + chunk, framed.length), sink);
    held.add(reader.heldBytes);
  }
  expect([...held][0]).toBeLessThan(1 << 20);
  expect([...held].filter((bytes) => bytes > 1 << 20)).toEqual([size]);
  expect(received.map((payload) => framed.subarray(5).equals(payload))).toEqual([true]);
  const limited = new MessageReader(size - 1);
  limited.push(framed, 0, 1 << 20, sink);
  expect(limited.heldBytes).toBe(0);
});

test("a message that arrives byte by byte holds at most twice the bytes received", () => {
  const size = fullOr(2 << 20, 1 << 18);
  const reader = new MessageReader(size);
  const received: number[] = [];
  const sink = {
    receiveMessage: (payload: Uint8Array) => received.push(payload.length) > 0,
    messageTooLarge: () => undefined,
  };
  reader.push(Uint8Array.of(0, 0, size >> 16, 0, 0), 0, 5, sink);
  for (let receivedBytes = 1; receivedBytes < size; receivedBytes++) {
    reader.push(Uint8Array.of(receivedBytes), 0, 1, sink);
    if (receivedBytes % 100_000 === 0)
      expect(reader.heldBytes).toBeLessThanOrEqual(Math.max(2 * receivedBytes, 16 * 1024));
  }
  reader.push(Uint8Array.of(0), 0, 1, sink);
  expect(received).toEqual([size]);
  expect(reader.heldBytes).toBe(0);
});

test("grpc-timeout parses in every unit, and invalid values get grpc-go's messages", () => {
  expect(["1H", "2M", "3S", "4m", "5000u", "6000000n", "99999999S", "0S"].map(parseTimeout)).toEqual([
    3_600_000, 120_000, 3000, 4, 5, 6, 99_999_999_000, 0,
  ]);
  expect(["", "S", "123456789S", "12", "1xS"].map(parseTimeout)).toEqual([
    'transport: timeout string is too short: ""',
    'transport: timeout string is too short: "S"',
    'transport: timeout string is too long: "123456789S"',
    'transport: timeout unit is not recognized: "12"',
    'strconv.ParseUint: parsing "1x": invalid syntax',
  ]);
});

test("property: a formatted timeout is never shorter than requested, nor much longer", async () => {
  await fc.assert(
    fc.property(fc.double({ min: 0.001, max: 1e11, noNaN: true }), (ms) => {
      const parsed = parseTimeout(formatTimeout(ms)) as number;
      expect(parsed).toBeGreaterThanOrEqual(ms * (1 - 1e-9));
      expect(parsed).toBeLessThanOrEqual(ms * 1.05 + 0.002);
    }),
  );
});

test("property: grpc-message encoding is printable ASCII and round-trips", async () => {
  await fc.assert(
    fc.property(fc.string({ unit: "grapheme" }), (text) => {
      const encoded = encodeMessage(text);
      expect(encoded).toMatch(/^[\x20-\x7e]*$/);
      expect(decodeMessage(encoded)).toBe(Buffer.from(text, "utf8").toString("utf8"));
    }),
  );
  expect(decodeMessage("100% sure%4")).toBe("100% sure%4");
});

test("the subtype is extracted from gRPC content types, and other types are not recognized", () => {
  expect(
    ["application/grpc", "application/grpc+proto", "application/grpc;x", "application/grpcx", "text/plain", ""].map(
      contentSubtype,
    ),
  ).toEqual(["", "proto", "x", undefined, undefined, undefined]);
});

test("without an open stream, pings are allowed only every two hours", () => {
  const policy = new PingPolicy(5000);
  const allowed = [0, 6000, 12_000, 18_000].map((nowMs) => policy.allow(nowMs, 0, 0));
  expect(allowed).toEqual([true, true, true, false]);
});

test("property: deadlines expire once, not early, at most two steps late; removed ones never", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.record({ afterMs: fc.integer({ min: 1, max: 30_000 }), removed: fc.boolean() }), { maxLength: 40 }),
      async (entries) => {
        const clock = new ManualClock();
        const queue = new DeadlineQueue(clock);
        const start = clock.monotonic();
        const expired: [number, number][] = [];
        const deadlines = entries.map(({ afterMs }): Deadline => {
          const deadline: Deadline = {
            deadlineMs: start + afterMs,
            deadlineNext: undefined,
            deadlinePrevious: undefined,
            deadlineSlot: -1,
            expire: () => expired.push([afterMs, clock.monotonic() - start]),
          };
          return deadline;
        });
        for (const deadline of deadlines) queue.add(deadline, start);
        for (const [index, { removed }] of entries.entries()) if (removed) queue.remove(deadlines[index]);
        await clock.advanceAsync(31_000);
        const expected = entries.filter(({ removed }) => !removed).map(({ afterMs }) => afterMs);
        expect(expired.map(([afterMs]) => afterMs).toSorted((a, b) => a - b)).toEqual(
          expected.toSorted((a, b) => a - b),
        );
        for (const [afterMs, at] of expired) {
          expect(at).toBeGreaterThanOrEqual(afterMs);
          expect(at).toBeLessThanOrEqual(afterMs + 32);
        }
        expect(queue.count).toBe(0);
        expect(clock.pendingTimers).toBe(0);
      },
    ),
    { numRuns: 20 },
  );
});
