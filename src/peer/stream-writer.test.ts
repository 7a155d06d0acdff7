import { expect, test } from "vitest";
import { ManualClock } from "../../test/support/manual-clock.ts";
import { listLogger } from "../../test/support/peer-cluster.ts";
import type { Connection } from "../platform/network.ts";
import { createMessage, EntryType, MessageType } from "../wire/raft/types.ts";
import { MessageDecoder, MessageEncoder } from "./message-codec.ts";
import { PeerCounters } from "./metrics.ts";
import { PeerStatus } from "./peer-status.ts";
import { StreamWriter } from "./stream-writer.ts";

/** A writer on a connection that, like one with TLS, holds every chunk until `complete` is called. */
function attached() {
  const parts = { peerId: 2n, clock: new ManualClock(), log: listLogger([]), counters: new PeerCounters() };
  const writer = new StreamWriter({
    ...parts,
    localId: 1n,
    name: "stream Message",
    makeEncoder: () => new MessageEncoder(),
    status: new PeerStatus(parts),
    reportUnreachable: () => undefined,
  });
  const held: { chunk: Uint8Array; copy: Buffer }[] = [];
  const buffers = new Set<ArrayBufferLike>();
  const connection = {
    waitingBytes: 0,
    setHandlers: () => undefined,
    write(chunk: Uint8Array) {
      held.push({ chunk, copy: Buffer.from(chunk) });
      buffers.add(chunk.buffer);
      connection.waitingBytes += chunk.length;
      return true;
    },
  };
  writer.attach(connection as unknown as Connection);
  const send = (size: number): void => {
    writer.push({ ...createMessage(MessageType.Heartbeat, 2n), context: new Uint8Array(size).fill(size) });
    writer.flush();
  };
  /** @returns how many chunks changed while the connection held them. */
  const complete = (): number => {
    connection.waitingBytes = 0;
    return held.splice(0).filter(({ chunk, copy }) => !copy.equals(chunk)).length;
  };
  return { writer, held, send, complete, buffers };
}

test.each([2000, 1_000_000])("writes of %i bytes that complete later share one buffer", (size) => {
  const { send, complete, buffers } = attached();
  for (let round = 0; round < 50; round++) {
    send(size);
    send(10);
    expect(complete()).toBe(0);
  }
  expect(buffers.size).toBe(1);
});

test("a chunk is not overwritten while the connection holds it", () => {
  const { send, complete } = attached();
  for (let size = 65_400; size < 65_560; size++) for (const each of [size % 7, size, 3001, 40_003]) send(each);
  expect(complete()).toBe(0);
});

test("a large batch of proposals is split, in order", () => {
  const { writer, held } = attached();
  const entries = [400_000, 400_001, 3_000_000, 400_002, 1].map((size) => ({
    type: EntryType.Normal,
    term: 0,
    index: 0,
    data: new Uint8Array(size),
  }));
  writer.push({ ...createMessage(MessageType.Prop, 2n), entries });
  writer.flush();
  const sizes: number[][] = [];
  for (const { copy } of held) {
    const body = copy.subarray(copy.indexOf("\n") + 1, -2);
    new MessageDecoder().push(body, (message) => sizes.push(message.entries.map(({ data }) => data.length)));
  }
  expect(sizes).toEqual([[400_000, 400_001], [3_000_000], [400_002, 1]]);
});

test("an empty queue accepts a message that exceeds its limit", () => {
  const { writer } = attached();
  const message = { ...createMessage(MessageType.Heartbeat, 2n), context: new Uint8Array(65 << 20) };
  expect([writer.push(message), writer.push(message)]).toEqual([true, false]);
});
