import { expect, test } from "vitest";
import { defaultMaxFrameSize, frameHeaderSize, FrameType, writeFrameHeader } from "./frame.ts";
import { FrameReader } from "./frame-reader.ts";

/** Consecutive DATA frames, each filled with its ordinal number. */
function framesOf(sizes: readonly number[]): Uint8Array {
  const bytes = new Uint8Array(sizes.reduce((sum, size) => sum + frameHeaderSize + size, 0));
  let at = 0;
  for (const [index, size] of sizes.entries()) {
    at = writeFrameHeader(bytes, at, size, FrameType.data, 0, 1);
    bytes.fill(index + 1, at, at + size);
    at += size;
  }
  return bytes;
}

/** A reader that copies each frame, since frames are only borrowed. */
function collectingReader(): { reader: FrameReader; received: Uint8Array[] } {
  const received: Uint8Array[] = [];
  const sink = {
    closing: false,
    frame: (bytes: Uint8Array, offset: number, end: number) => void received.push(bytes.slice(offset, end)),
  };
  return { reader: new FrameReader(sink, { expectsPreface: false }), received };
}

test("frames are reassembled however chunks split them, also when two connections share a read buffer", () => {
  const sizes = [5, 0, defaultMaxFrameSize, 1500, 60, defaultMaxFrameSize, 300, 2000, defaultMaxFrameSize];
  const [forward, reversed] = [framesOf(sizes), framesOf(sizes.toReversed())];
  for (const chunkSize of [1, 8, 9, 10, 100, 1033, 5000, defaultMaxFrameSize, 40_000]) {
    const [a, b] = [collectingReader(), collectingReader()];
    const shared = new Uint8Array(chunkSize);
    for (let at = 0; at < forward.length; at += chunkSize) {
      for (const [bytes, { reader }] of [
        [forward, a],
        [reversed, b],
      ] as const) {
        const chunk = bytes.subarray(at, at + chunkSize);
        shared.set(chunk);
        reader.read(shared.subarray(0, chunk.length));
      }
    }
    shared.fill(0xff);
    expect(Buffer.concat(a.received).equals(forward)).toBe(true);
    expect(Buffer.concat(b.received).equals(reversed)).toBe(true);
    expect(a.received).toHaveLength(sizes.length);
  }
});
