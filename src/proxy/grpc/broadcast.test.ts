import { expect, test } from "vitest";
import { emptyBytes } from "../../base/bytes.ts";
import { WatchResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { Broadcast, type Receiver } from "./broadcast.ts";
import { anonymousCaller } from "./upstream.ts";
import type { WatchUpstream } from "./watch-upstream.ts";

const range = { key: Buffer.from("k"), rangeEnd: emptyBytes };

function receiverAt(nextRevision: bigint): Receiver & { heads: WatchResponse[] } {
  const heads: WatchResponse[] = [];
  const options = { wantsProgress: false, wantsPrevious: false, dropsPuts: false, dropsDeletes: false };
  const deliver = (head: WatchResponse): void => void heads.push(head);
  return {
    ...options,
    range,
    caller: anonymousCaller,
    isClosed: false,
    nextRevision,
    heads,
    deliver,
    failed: () => undefined,
  };
}

/** A broadcast whose upstream watch was created at revision 100. */
function broadcastFrom(startRevision: bigint): { broadcast: Broadcast; first: Receiver; orphans: Receiver[] } {
  const orphans: Receiver[] = [];
  const first = receiverAt(startRevision);
  const broadcast = new Broadcast(
    { add: () => undefined } as unknown as WatchUpstream,
    {
      advanced: () => undefined,
      ended: (_, left) => void orphans.push(...left),
      coalesced: () => undefined,
      toClientEvent: (event) => event,
    },
    { range, group: "", first },
  );
  respond(broadcast, { created: true });
  return { broadcast, first, orphans };
}

function respond(broadcast: Broadcast, fields: object): void {
  broadcast.response(WatchResponse.fromPartial({ header: { revision: 100n }, ...fields }));
}

/** The header of a response that ends at revision 50, while the member is at 100. */
const partialHeaders = [
  ["upstream", 100n],
  ["quorate", 50n],
] as const;

test.each([
  ["that upstream may have cut has the revision of its last event", 1000, 2, 0, 1001n],
  ["that is complete keeps the member's revision", 999, 3, 900, 5000n],
])("a response %s", (_, revisions, eventsEach, valueBytes, expected) => {
  const { broadcast } = broadcastFrom(2n);
  const [early, late] = [receiverAt(2n), receiverAt(BigInt(2 + revisions))];
  const events = Array.from({ length: eventsEach * revisions }, (_, at) => ({
    kv: { modRevision: BigInt(2 + Math.floor(at / eventsEach)), value: Buffer.alloc(valueBytes) },
  }));
  broadcast.join(early);
  respond(broadcast, { header: { revision: 5000n }, events });
  broadcast.join(late);
  expect(early.heads.map(({ header }) => header?.revision)).toEqual([100n, expected]);
  expect(late.heads).toMatchObject([{ created: true, header: { revision: expected } }]);
});

test.each(partialHeaders)(
  "a broadcast that replays the history of %s accepts no receiver at a later revision",
  (_, revision) => {
    const { broadcast: live } = broadcastFrom(0n);
    const { broadcast: replay } = broadcastFrom(2n);
    const accepts = (): boolean[] => [replay.mayTakeOver(live), replay.canAccept(receiverAt(101n))];
    respond(replay, { header: { revision }, events: [{ kv: { modRevision: 50n } }] });
    expect(accepts()).toEqual([false, false]);
    expect(replay.canAccept(receiverAt(51n))).toBe(true);
    expect(live.mayTakeOver(replay)).toBe(false);
    respond(replay, { events: [{ kv: { modRevision: 100n } }] });
    expect(accepts()).toEqual([true, true]);
  },
);

test("a compaction cancels only the receivers that need the compacted revisions", () => {
  const { broadcast, first, orphans } = broadcastFrom(0n);
  const ahead = receiverAt(150n);
  broadcast.join(ahead);
  respond(broadcast, { canceled: true, compactRevision: 150n });
  expect(orphans).toEqual([ahead]);
  expect([...broadcast.receivers]).toEqual([first]);
  expect(ahead.heads.some(({ canceled }) => canceled)).toBe(false);
});
