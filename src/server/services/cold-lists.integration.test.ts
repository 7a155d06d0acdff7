/** Concurrent lists whose read-ahead together exceeds the staged memory many times. Time is virtual. */
import { afterEach, describe, expect, test, vi } from "vitest";
import { call, ServiceMember, TypedStream } from "../../../test/support/service-member.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcClient } from "../../grpc/client.ts";
import { FileInode } from "../../platform/virtual/drive.ts";
import { StagedFile } from "../../storage/bbolt/staged-file.ts";
import { memoryBudget } from "../contract/memory-budget.ts";

const [lists, rowsPerList, valueBytes] = [20, 110, 5_000];
const rows = lists * rowsPerList;
/** Two rows. */
const leafBytes = 12 << 10;
const hangMs = 20_000;
const keysOf = (list: number) => ({ key: Buffer.from(`/${list}/`), rangeEnd: Buffer.from(`/${list}0`) });
const each = <T>(from: number, to: number, make: (list: number) => T): T[] =>
  Array.from({ length: to - from }, (_, at) => make(from + at));

/** @param listAt - the list to which the row with this position in the file belongs. */
async function start(listAt: (at: number) => number): Promise<{ served: ServiceMember; client: GrpcClient }> {
  const memory = { ...memoryBudget(undefined), pageCacheBytes: 1 << 20, rowCacheBytes: 0 };
  const served = await ServiceMember.start({ memory });
  const { client } = served.connect();
  for (let from = 0; from < rows; from += 100) {
    const success = each(from, from + 100, (at) => ({
      requestPut: {
        key: Buffer.from(`/${listAt(at)}/${1e4 + at}`),
        value: Buffer.alloc(valueBytes, `<${listAt(at)}>`),
      },
    }));
    await served.run(call(client, methods.txn, { success }));
  }
  await served.scheduler.runFor(500);
  return { served, client };
}

async function range(client: GrpcClient, list: number): Promise<number> {
  return (await call(client, methods.range, keysOf(list))).kvs.length;
}

async function rangeStream(client: GrpcClient, list: number): Promise<number> {
  const stream = new TypedStream(client, methods.rangeStream);
  stream.send(keysOf(list));
  stream.stream.halfClose();
  let count = 0;
  while (count < rowsPerList) count += (await stream.next()).rangeResponse!.kvs.length;
  return count;
}

afterEach(() => void vi.restoreAllMocks());

describe.each([range, rangeStream].map((list) => ({ name: list.name, list })))("$name", ({ list }) => {
  test("waits about once per chunk, and reads the leaf of a row once", async () => {
    const { served, client } = await start((at) => at % lists);
    let bytes = 0;
    served.platform.disk.readDelay = (_path, position, length) => {
      bytes += length;
      return 0.1 + ((position >> 12) % 7);
    };
    const waits = vi.spyOn(StagedFile.prototype, "start");
    const counts = await served.run(Promise.all(each(0, lists, (at) => list(client, at))));
    expect(counts).toEqual(each(0, lists, () => rowsPerList));
    expect(bytes).toBeGreaterThan(rows * valueBytes);
    expect(waits.mock.calls.length).toBeLessThan(rows / 7);
    expect(bytes).toBeLessThan(1.3 * rows * leafBytes);
  });

  // The leaves of the lists alternate. With two lists, the read-ahead of one spans the hung leaves of the other.
  test.each([2, lists])(
    "hung reads delay an unrelated list once, briefly (%i lists alternate)",
    async (alternating) => {
      const span = alternating * rowsPerList;
      const { served, client } = await start((at) => Math.floor(at / span) * alternating + ((at >> 1) % alternating));
      const { disk, clock } = served.platform;
      const hungLists = each(0, lists / 2, (at) => 2 * at);
      disk.readDelay = (path, position, length) => {
        const [file, bytes] = [disk.drive.find(path), Buffer.alloc(length)];
        if (file instanceof FileInode) file.current.read(bytes, position);
        return hungLists.some((at) => bytes.includes(`<${at}>`)) ? hangMs : 0.1;
      };
      let answered = 0;
      const waiting = Promise.all(each(0, 20, (at) => list(client, hungLists[at % 10]).then(() => answered++)));
      await served.scheduler.runFor(5);
      const time = async (at: number): Promise<number> => {
        const startMs = clock.monotonic();
        expect(await served.run(list(served.connect().client, at))).toBe(rowsPerList);
        return clock.monotonic() - startMs;
      };
      expect(await time(1)).toBeLessThan(200);
      expect(await time(3)).toBeLessThan(100);
      expect(answered).toBe(0);
      waiting.catch(() => undefined);
    },
  );
});
