import * as fc from "fast-check";
import { expect, test } from "vitest";
import { RangeResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { Method } from "../methods.ts";
import type { Client } from "./client.ts";
import { fetchRange } from "./encoded-range.ts";

const int64 = fc.oneof(fc.constant(0n), fc.bigInt({ min: -(2n ** 63n), max: 2n ** 63n - 1n }));
const pair = fc.record<KeyValue>(
  {
    key: fc.uint8Array(),
    createRevision: int64,
    modRevision: int64,
    version: int64,
    value: fc.uint8Array(),
    lease: int64,
  },
  { noNullPrototype: true },
);

test("encoded pairs read like an array of the pairs that were sent", async () => {
  const property = fc.asyncProperty(fc.array(pair), fc.integer({ min: -12, max: 12 }), async (sent, index) => {
    const bytes = RangeResponse.encode({ header: undefined, kvs: sent, more: true, count: 7n }).finish();
    const call = async ({ response }: Method<unknown, unknown>) => response.decode(bytes);
    const { kvs, more, count } = await fetchRange({ call } as unknown as Client, {});
    expect([[...kvs], kvs.length, kvs.at(index), more, count]).toEqual([sent, sent.length, sent.at(index), true, 7n]);
  });
  await fc.assert(property);
});
