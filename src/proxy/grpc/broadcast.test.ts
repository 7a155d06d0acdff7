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

test("a broadcast that replays history accepts no receiver at a later revision until it has caught up", () => {
  const { broadcast: live } = broadcastFrom(0n);
  const { broadcast: replay } = broadcastFrom(2n);
  const accepts = (): boolean[] => [replay.mayTakeOver(live), replay.canAccept(receiverAt(101n))];
  respond(replay, { events: [{ kv: { modRevision: 50n } }] });
  expect(accepts()).toEqual([false, false]);
  expect(replay.canAccept(receiverAt(51n))).toBe(true);
  expect(live.mayTakeOver(replay)).toBe(false);
  respond(replay, { events: [{ kv: { modRevision: 100n } }] });
  expect(accepts()).toEqual([true, true]);
});

test("a compaction cancels only the receivers that need the compacted revisions", () => {
  const { broadcast, first, orphans } = broadcastFrom(0n);
  const ahead = receiverAt(150n);
  broadcast.join(ahead);
  respond(broadcast, { canceled: true, compactRevision: 150n });
  expect(orphans).toEqual([ahead]);
  expect([...broadcast.receivers]).toEqual([first]);
  expect(ahead.heads.some(({ canceled }) => canceled)).toBe(false);
});
