import { expect, test } from "vitest";
import { testPlatform } from "../../../../test/support/member.ts";
import type { PeerTransport } from "../../../peer/transport.ts";
import type { SnapshotImage } from "../../../peer/types.ts";
import { createMessage, MessageType } from "../../../wire/raft/types.ts";
import { SnapshotSource, type SnapshotSourceParts } from "./snapshot-source.ts";

const MB = 1_000_000;

test.each([
  { quota: 8_000, inUse: 4_200, pinned: 2_100, blocks: false },
  { quota: 8_000, inUse: 7_000, pinned: 2_100, blocks: false },
  { quota: 8_000, inUse: 7_600, pinned: 2_100, blocks: true },
  { quota: 8_000, inUse: 7_600, pinned: 50, blocks: false },
  { quota: 100, inUse: 40, pinned: 20, blocks: true },
  { quota: 100, inUse: 100, pinned: 0.5, blocks: false },
  { quota: Infinity, inUse: 8_000, pinned: 4_000, blocks: false },
])(
  "a stalled transfer that pins $pinned of $inUse MB under a quota of $quota MB blocks writes: $blocks",
  async ({ quota, inUse, pinned, blocks }) => {
    const { clock, log } = testPlatform();
    const snapshot = () => Promise.resolve({ size: inUse * MB, get: () => undefined, range() {}, close() {} });
    const backend = { snapshot, sizeInUse: inUse * MB, sizeNeeded: (inUse - pinned) * MB };
    const parts = { backend, clock, log, memberId: 1n, quotaBytes: quota * MB } as unknown as SnapshotSourceParts;
    const image = await new Promise<SnapshotImage>((resolve) => {
      const transport = { sendSnapshot: (_: unknown, sent: SnapshotImage) => resolve(sent) };
      new SnapshotSource(parts).send(createMessage(MessageType.Snap, 2n), transport as unknown as PeerTransport);
    });
    expect(image.blocksWrites?.()).toBe(blocks);
  },
);
