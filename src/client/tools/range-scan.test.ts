import { createHash } from "node:crypto";
import { describe, expect, test } from "vitest";
import { asBuffer } from "../../base/bytes.ts";
import { reasons } from "../../wire/errors.ts";
import { RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { ClientError } from "../client-error.ts";
import { atOneRevision, type RangeScan, scanRange } from "./range-scan.ts";

const zero = Uint8Array.of(0);
const textOf = (key: Uint8Array): string => asBuffer(key).toString("latin1");
const hashOf = (at: number): Buffer => createHash("sha256").update(`${at}`).digest();

const shapes: Record<string, (at: number) => string> = {
  numbers: (at) => `key-${at}`,
  "padded numbers": (at) => `key-${`${at}`.padStart(12, "0")}`,
  hashes: (at) => hashOf(at).toString("hex"),
  "random bytes": (at) => textOf(hashOf(at)),
  "extreme bytes": (at) => Array.from(at.toString(4), (digit) => "/\xff\0."[Number(digit)]).join(""),
  "similar folders": (at) => `resource-${at % 60}/namespace-${at % 7}/${at}`,
  "small folders": (at) => `tenant-${at >> 2}/${at}`,
};

describe.each(Object.keys(shapes))("a scan of %s", (shape) => {
  test.each([
    { pageKeys: 200, hasFolders: false },
    { pageKeys: 128, hasFolders: true },
    { pageKeys: 1, hasFolders: true },
  ])("counts every key once and walks the index a few times: %o", async ({ pageKeys, hasFolders }) => {
    const keys = Array.from({ length: 20_000 }, (_, at) => shapes[shape](at)).sort();
    const positionOf = (key: Uint8Array): number => {
      let low = 0;
      for (let step = 1 << 15, text = textOf(key); step > 0; step >>= 1) if (keys[low + step - 1] < text) low += step;
      return low;
    };
    let walked = 0;
    const read: RangeScan["read"] = async ({ key, rangeEnd, limit }) => {
      const [start, end] = [positionOf(key), textOf(rangeEnd) === "\0" ? keys.length : positionOf(rangeEnd)];
      // A shorter walk costs less than the request itself.
      if (end - start > 1_000) walked += end - start;
      const found = keys.slice(start, Math.min(end, start + Number(limit)));
      const kvs = found.map((each) => KeyValue.fromPartial({ key: Buffer.from(each, "latin1") }));
      return { kvs, more: end - start > limit, count: BigInt(end - start) };
    };
    const folderOf = (key: Uint8Array) =>
      hasFolders && key.includes(0x2f) ? key.subarray(0, key.indexOf(0x2f) + 1) : undefined;
    const nameOf = (key: Uint8Array): string => textOf(folderOf(key) ?? key);
    const names: string[] = [];
    for await (const { kvs, skipped } of scanRange({ read, pageKeys, folderOf }, zero, zero)) {
      names.push(...kvs.map(({ key }) => nameOf(key)));
      names.push(...Array.from({ length: skipped }, () => names[names.length - 1]));
    }
    expect(names.join() === keys.map((key) => nameOf(Buffer.from(key, "latin1"))).join()).toBe(true);
    expect(walked / keys.length).toBeLessThan(15);
  });
});

test("reads at the first response's revision until it is compacted", async () => {
  const requested: (bigint | undefined)[] = [];
  const { code, message } = reasons.compacted;
  const send = atOneRevision(async ({ revision }) => {
    if (requested.push(revision) === 3) throw new ClientError(code, message, message);
    return RangeResponse.fromPartial({ header: { revision: BigInt(requested.length) } });
  });
  for (let request = 0; request < 4; request++) await send({});
  expect(requested).toEqual([undefined, 1n, 1n, undefined, 4n]);
});
