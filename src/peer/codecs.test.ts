import * as fc from "fast-check";
import { expect, test } from "vitest";
import { RaftDecodeError } from "../wire/raft/reader.ts";
import { createMessage, createSnapshot, EntryType, MessageType, type Entry, type Message } from "../wire/raft/types.ts";
import { AppendDecoder, AppendEncoder } from "./append-codec.ts";
import { MessageDecoder, MessageEncoder } from "./message-codec.ts";
import {
  isLinkHeartbeat,
  linkHeartbeat,
  SizeLimitError,
  type StreamDecoder,
  type StreamEncoder,
} from "./stream-codec.ts";

const local = 0xdf9b2087c1a39edfn;
const remote = 0xc23c7b205e0a015bn;

function hex(text: string): Uint8Array<ArrayBuffer> {
  return new Uint8Array(Buffer.from(text.replace(/\s/g, ""), "hex"));
}

function encode(encoder: StreamEncoder, messages: readonly Message[]): Uint8Array {
  const parts = messages.map((message) => {
    const size = encoder.size(message);
    const bytes = new Uint8Array(size);
    expect(encoder.write(message, bytes, 0)).toBe(size);
    return bytes;
  });
  return new Uint8Array(Buffer.concat(parts));
}

function decode(decoder: StreamDecoder, bytes: Uint8Array, chunkBytes = bytes.length): Message[] {
  const messages: Message[] = [];
  for (let at = 0; at < bytes.length; at += chunkBytes) {
    const chunk = new Uint8Array(bytes.subarray(at, at + chunkBytes));
    decoder.push(chunk, (message) => messages.push(message));
    chunk.fill(0xdb);
  }
  return messages;
}

function append(fields: Partial<Message>): Message {
  return { ...createMessage(MessageType.App, local), from: remote, ...fields };
}

function entry(term: number, index: number, data = new Uint8Array(0)): Entry {
  return { type: EntryType.Normal, term, index, data };
}

test("the append codec matches the bytes that upstream etcd sent after an election", () => {
  const message = append({ term: 4, logTerm: 3, index: 0x71, entries: [entry(4, 0x72)], commit: 0x71 });
  const followUp = append({ term: 4, logTerm: 4, index: 0x72, commit: 0x72 });
  // Recorded from 3.5, which writes an empty snapshot (4a0a...) where 3.6 writes none, and has no field 13.
  const recorded = hex(
    `02 0000000000000038 0803 10dfbd8e8dfc90c8cddf01 18db82a8f085e49e9ec201 2004 2803 3071 3a06 080010041872
     4071 4a0a12080a02280010001800 5000 5800
     01 0000000000000000 0000000000000072`,
  );
  const [decoded, next] = decode(new AppendDecoder(local, remote), recorded);
  expect({ ...decoded, snapshot: undefined }).toEqual(message);
  expect(next).toEqual(followUp);
  const encoded = encode(new AppendEncoder(), [linkHeartbeat, message, followUp]);
  expect(Buffer.from(encoded).toString("hex")).toBe(
    Buffer.from(
      hex(
        `00 02 000000000000002e 0803 10dfbd8e8dfc90c8cddf01 18db82a8f085e49e9ec201 2004 2803 3071 3a06 080010041872
         4071 5000 5800 6800 01 0000000000000000 0000000000000072`,
      ),
    ).toString("hex"),
  );
});

test("the message codec decodes a recorded link heartbeat and encodes it as etcd 3.6 does", () => {
  const recorded = hex("000000000000001e 0808 1000 1800 2000 2800 3000 4000 4a0a12080a022800 10001800 5000 5800");
  const [message] = decode(new MessageDecoder(), recorded);
  expect(isLinkHeartbeat(message)).toBe(true);
  const encoded = Buffer.from(encode(new MessageEncoder(), [linkHeartbeat])).toString("hex");
  expect(encoded).toBe("00000000000000140808100018002000280030004000500058006800");
});

const anyBytes = fc.uint8Array({ maxLength: 200 });
const anyCount = fc.nat({ max: 1_000_000 });
const anyEntries = fc.array(
  fc.record({ type: fc.constantFrom(0, 1, 2), term: anyCount, index: anyCount, data: anyBytes }),
  { maxLength: 5 },
) as fc.Arbitrary<Entry[]>;

const anyMessage: fc.Arbitrary<Message> = fc
  .record({
    type: fc.integer({ min: 2, max: 18 }),
    term: anyCount,
    logTerm: anyCount,
    index: anyCount,
    entries: anyEntries,
    commit: anyCount,
    reject: fc.boolean(),
    rejectHint: anyCount,
    context: anyBytes,
  })
  .map((fields) => ({ ...createMessage(MessageType.App, local), from: remote, ...(fields as Partial<Message>) }));

test("messages round-trip through the message codec, however the input is split", async () => {
  await fc.assert(
    fc.property(fc.array(anyMessage, { maxLength: 6 }), fc.integer({ min: 1, max: 300 }), (messages, chunkSize) => {
      const bytes = encode(new MessageEncoder(), messages);
      expect(decode(new MessageDecoder(), bytes, chunkSize)).toEqual(messages);
    }),
  );
});

/** A leader's appends. Most continue the previous append; some jump to another index, change the term or have no entries. */
const leaderAppends = fc
  .array(
    fc.record({
      jump: fc.option(anyCount, { freq: 4 }),
      newTerm: fc.boolean(),
      datas: fc.array(anyBytes, { maxLength: 4 }),
      commit: anyCount,
      heartbeat: fc.boolean(),
    }),
    { maxLength: 12 },
  )
  .map((steps) => {
    const messages: Message[] = [];
    let term = 1;
    let logTerm = 0;
    let index = 0;
    for (const step of steps) {
      if (step.heartbeat) messages.push(linkHeartbeat);
      if (step.newTerm) term++;
      if (step.jump !== null) {
        index = step.jump;
        logTerm = Math.min(term, step.jump);
      }
      const entries = step.datas.map((data, at) => entry(term, index + 1 + at, data));
      messages.push(append({ term, logTerm, index, entries, commit: step.commit }));
      if (entries.length > 0) logTerm = term;
      index += entries.length;
    }
    return messages;
  });

test("any sequence of appends round-trips through the append codec", async () => {
  await fc.assert(
    fc.property(leaderAppends, fc.integer({ min: 1, max: 300 }), (messages, chunkSize) => {
      const bytes = encode(new AppendEncoder(), messages);
      expect(decode(new AppendDecoder(local, remote), bytes, chunkSize)).toEqual(messages);
    }),
  );
});

test("a continuing append takes 17 bytes plus its entries", () => {
  const encoder = new AppendEncoder();
  encode(encoder, [append({ term: 2, logTerm: 2, index: 9, entries: [entry(2, 10)] })]);
  expect(encoder.size(append({ term: 2, logTerm: 2, index: 10, commit: 10 }))).toBe(17);
  expect(encoder.size(append({ term: 2, logTerm: 2, index: 11, commit: 10 }))).toBeGreaterThan(17);
});

test("unknown kinds, sizes above the limit and malformed messages are rejected", () => {
  const sink = (): void => undefined;
  expect(() => new AppendDecoder(local, remote).push(hex("07"), sink)).toThrow(RaftDecodeError);
  expect(() => new AppendDecoder(local, remote).push(hex("02 0000000100000000"), sink)).toThrow(SizeLimitError);
  expect(() => new AppendDecoder(local, remote).push(hex("01 0000000000000001 ffffffffffffffff"), sink)).toThrow(
    RaftDecodeError,
  );
  expect(() => new MessageDecoder().push(hex("0000000020000001"), sink)).toThrow(SizeLimitError);
  expect(() => new MessageDecoder().push(hex("0000000000000002 ffff"), sink)).toThrow(RaftDecodeError);
});

test("arbitrary bytes either decode or fail with a decode or size error", async () => {
  await fc.assert(
    fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
      for (const decoder of [new AppendDecoder(local, remote), new MessageDecoder()]) {
        try {
          decode(decoder, bytes, 7);
        } catch (error) {
          expect(error instanceof RaftDecodeError || error instanceof SizeLimitError).toBe(true);
        }
      }
    }),
  );
});

test("a snapshot message round-trips through the message codec", () => {
  const snapshot = { ...createSnapshot(), data: hex("7b7d") };
  snapshot.metadata.index = 12;
  const message = { ...createMessage(MessageType.Snap, local), from: remote, snapshot };
  expect(decode(new MessageDecoder(), encode(new MessageEncoder(), [message]))).toEqual([message]);
});

test.each([1, 8, 1000, 16_384, 65_536])("large entries are assembled from chunks of %i bytes", (chunkBytes) => {
  const messages = [40_000, 3, 32_758, 70_000, 0].map((size, index) => {
    const data = Uint8Array.from({ length: size }, (_, at) => at % 251);
    return append({ term: 1, logTerm: 1, index, entries: [entry(1, index + 1, data)] });
  });
  const plain = encode(new MessageEncoder(), messages);
  for (const decoded of [
    decode(new MessageDecoder(), plain, chunkBytes),
    decode(new AppendDecoder(local, remote), encode(new AppendEncoder(), messages), chunkBytes),
  ])
    expect(Buffer.compare(encode(new MessageEncoder(), decoded), plain)).toBe(0);
});
