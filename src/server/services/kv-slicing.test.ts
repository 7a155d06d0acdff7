/** Large key-value requests through gRPC: bounded work per iteration, and the same responses as without slicing. */
import { expect, onTestFinished, test, vi } from "vitest";
import { countIterationWork } from "../../../test/support/iteration-work.ts";
import { hashKv } from "../../../test/support/member.ts";
import { call, ServiceMember } from "../../../test/support/service-member.ts";
import { type Method, methods } from "../../client/methods.ts";
import { Core } from "../../mvcc/core.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { CompareResult, CompareTarget, SortOrder, SortTarget } from "../../wire/hot/types.ts";

const keyCount = 600;
const keyOf = (number: number): Buffer => Buffer.from(`k${(number * 7) % keyCount}`);
const all = { key: Buffer.from("k"), rangeEnd: Buffer.from("l") };
const compare = [{ ...all, target: CompareTarget.Value, result: CompareResult.Greater, value: Buffer.from("!") }];
const puts = (from: number, count: number, fields: object): object[] =>
  Array.from({ length: count }, (_, at) => ({
    requestPut: { key: keyOf(from + at), value: Buffer.from(`${at % 13}`.padEnd(300)), ...fields },
  }));

async function start(unitsPerStep: number) {
  const running = await ServiceMember.start();
  const { client } = running.connect();
  await running.run(call(client, methods.leaseGrant, { ID: 7n, TTL: 600n }));
  for (let from = 0; from < keyCount; from += 100) {
    await running.run(call(client, methods.txn, { success: puts(from, 100, { lease: 7n }) }));
  }
  await running.run(running.member.backend.commit());
  const slicer = slicerOf(running.platform.clock);
  slicer.meter.unitsPerStep = unitsPerStep;
  slicer.stepsPerIteration = 2;
  return { running, client };
}

const nested = { requestTxn: { compare, success: [{ requestRange: all }, ...puts(0, 50, { prevKv: true })] } };
const deleteAll = { requestDeleteRange: { ...all, prevKv: true } };

test.each([
  ["a range delete", "deleteRange", all],
  ["a range delete with prev_kv", "deleteRange", { ...all, prevKv: true }],
  ["a lease revocation", "leaseRevoke", { ID: 7n }],
  ["a range sorted by value", "range", { ...all, sortOrder: SortOrder.Descend, sortTarget: SortTarget.Value }],
  ["sorted keys", "range", { ...all, keysOnly: true, sortOrder: SortOrder.Ascend, sortTarget: SortTarget.Create }],
  ["a filtered range", "range", { ...all, minModRevision: 7n }],
  ["a count at an old revision", "range", { ...all, countOnly: true, revision: 5n }],
  ["a read-only transaction", "txn", { compare, success: [{ requestRange: all }, { requestRange: all }] }],
  [
    "a nested transaction",
    "txn",
    { success: [nested, { requestRange: { ...all, revision: 4n } }, { requestRange: all }] },
  ],
  ["ranges around a delete", "txn", { success: [{ requestRange: all }, deleteAll, { requestRange: all }] }],
] as const)("%s does bounded work per iteration", async (_name, method, fields) => {
  const run = async (unitsPerStep: number) => {
    const { running, client } = await start(unitsPerStep);
    const work = countIterationWork(running.platform.clock);
    const { path, request } = methods[method] as Method<object, unknown>;
    const response = await running.run(
      client.unary(path, request.encode(request.fromPartial(fields as never)).finish()),
    );
    const { max } = work;
    expect(running.member.backend.openReaders).toBe(0);
    return { max, outcome: [Buffer.from(response).toString("base64"), hashKv(running.member, 0)] };
  };
  const [sliced, whole] = [await run(4), await run(1e9)];
  expect(sliced.outcome).toEqual(whole.outcome);
  expect(whole.max).toBeGreaterThan(70);
  expect(sliced.max).toBeLessThan(40);
});

test.each([{ sortOrder: SortOrder.Ascend }, { minModRevision: 3n }, { sortOrder: SortOrder.Descend }])(
  "a range with a limit reads only the rows that it returns: %o",
  async (fields) => {
    const { running, client } = await start(512);
    const getRow = vi.spyOn(Core.prototype, "row");
    onTestFinished(() => getRow.mockRestore());
    const { kvs, more, count } = await running.run(call(client, methods.range, { ...all, limit: 3n, ...fields }));
    expect([kvs.length, more, count, getRow.mock.results.filter(({ type }) => type === "return").length]).toEqual([
      3,
      true,
      BigInt(keyCount),
      3,
    ]);
  },
);

test("a client that disconnects ends its sort and releases the database", async () => {
  const { running, client } = await start(1);
  const { backend } = running.member;
  const work = countIterationWork(running.platform.clock);
  const sorted = call(client, methods.range, { ...all, sortTarget: SortTarget.Value });
  await running.scheduler.runUntil(() => backend.openReaders > 0);
  client.close();
  await expect(running.run(sorted)).rejects.toMatchObject({ code: 14 });
  await running.scheduler.runFor(10);
  expect(backend.openReaders).toBe(0);
  expect(work.total).toBeLessThan(keyCount);
});
