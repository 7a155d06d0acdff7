/** Which writes are admitted when the quota or the volume is nearly full. */
import { expect, test } from "vitest";
import type { PutRequest, TxnRequest } from "../../wire/hot/types.ts";
import { reserveOf } from "../apply/quota.ts";
import { type MeasuredBackend, Headroom } from "./headroom.ts";
import { QuotaAdmission } from "./quota-admission.ts";

const mebibyte = 1 << 20;
const limitBytes = 1_000 * mebibyte;

function gateOf(
  backend: Partial<MeasuredBackend>,
  volumeHeadroom = Infinity,
  reserveBytes = 16 * mebibyte,
): QuotaAdmission {
  const { size = 0 } = backend;
  const stored = new Map([
    ["compact_rev_key", 10],
    ["large", mebibyte],
  ]);
  return new QuotaAdmission({
    headroom: new Headroom({
      backend: { size, sizeInUse: size, sizeNeeded: size, openReaders: 0, bufferedBytes: 0, ...backend },
      quota: { limitBytes, reserveBytes },
      volume: { headroomBytes: volumeHeadroom, freeBytes: 100 * mebibyte },
      inFlightBytes: () => 0,
    }),
    store: { currentRevision: 9, valueBytesOf: (key) => stored.get(Buffer.from(key).toString()) },
    compactor: { canFreeSpace: false, start: () => undefined },
    monitor: { current: () => undefined, noteRejection: () => undefined },
    raiseAlarm: (callback) => callback(),
  });
}

function put(key: string, valueBytes: number, lease = 0n): PutRequest {
  const value = new Uint8Array(valueBytes);
  return { key: Buffer.from(key), value, lease, prevKv: false, ignoreValue: false, ignoreLease: false };
}

const txn = (...puts: PutRequest[]): TxnRequest => ({
  compare: [],
  success: puts.map((request) => ({ kind: "put", put: request })),
  failure: [],
});

test("in the reserve only writes that free space or keep a lock are admitted", () => {
  const gate = gateOf({ size: 990 * mebibyte });
  expect(gate.checkPut(put("new", 10))?.kind).toBe("full");
  expect(gate.checkPut(put("compact_rev_key", 10))).toBeUndefined();
  expect(gate.checkPut(put("compact_rev_key", 5_000))?.kind, "it grows").toBe("full");
  expect(gate.checkPut(put("lock", 10, 7n))).toBeUndefined();
  expect(gate.checkLeaseGrant()).toBeUndefined();
  expect(gate.checkTxn(txn(put("compact_rev_key", 10)))).toBeUndefined();
  expect(gate.checkTxn(txn(put("compact_rev_key", 10), put("new", 10)))?.kind).toBe("full");
  expect(gate.checkTxn(txn())).toBeUndefined();
});

test("free pages are reused for new data, unless a reader pins them", () => {
  const backend = { size: 990 * mebibyte, sizeNeeded: 500 * mebibyte };
  expect(gateOf(backend).checkPut(put("new", 10))).toBeUndefined();
  expect(gateOf({ ...backend, openReaders: 1 }).checkPut(put("new", 10))?.kind).toBe("full");
});

test("free pages do not admit ordinary writes once the data has reached the reserve", () => {
  expect(gateOf({ size: 990 * mebibyte, sizeNeeded: 985 * mebibyte }).checkPut(put("new", 10))?.kind).toBe("full");
});

test("a large value can be marked for deletion in the reserve and on a full volume, but not just rewritten", () => {
  for (const gate of [gateOf({ size: 990 * mebibyte }), gateOf({}, 5)]) {
    expect(gate.checkPut(put("large", mebibyte + 20))).toBeUndefined();
    expect(gate.checkPut(put("large", mebibyte))?.kind).toBe("full");
  }
});

test("a compare-and-swap of a value that this member has not applied yet waits instead of being rejected", () => {
  const gate = gateOf({ size: 990 * mebibyte });
  const { key, value } = put("new", 0);
  const equal = {
    result: 0,
    target: 2,
    operand: 6,
    key,
    rangeEnd: value,
    value,
    version: 0,
    createRevision: 0,
    lease: 0n,
  } as const;
  const kindAt = (modRevision: number) =>
    gate.checkTxn({ ...txn(put("new", 10)), compare: [{ ...equal, modRevision }] })?.kind;
  expect([kindAt(9), kindAt(10)]).toEqual(["full", "deferred"]);
});

test("the alarm is raised when the quota is used up, and immediately if there is no reserve", () => {
  expect(gateOf({ size: limitBytes }).checkLeaseGrant()?.kind).toBe("exhausted");
  expect(
    gateOf({ size: limitBytes, sizeNeeded: mebibyte }).checkPut(put("new", 10))?.kind,
    "the free pages will be reclaimed",
  ).toBe("full");
  expect(gateOf({ size: limitBytes, sizeNeeded: mebibyte }).checkLeaseGrant()).toBeUndefined();
  expect(gateOf({ size: limitBytes }, Infinity, 0).checkPut(put("new", 10))?.kind).toBe("exhausted");
  expect(gateOf({ size: limitBytes - 2_000 }, Infinity, 0).checkPut(put("new", 10))).toBeUndefined();
});

test("a full volume rejects new data without raising the alarm", () => {
  expect(gateOf({}, 5).checkPut(put("new", 10))?.kind).toBe("full");
  expect(gateOf({}, 5).checkPut(put("compact_rev_key", 10))).toBeUndefined();
  expect(gateOf({}, 5, 0).checkPut(put("new", 10))?.kind).toBe("full");
  expect(gateOf({}, 5, 0).checkLeaseGrant()).toBeUndefined();
});

test("the reserve is 1% of the quota and at least 16 MiB; 5% or six requests for a small quota; zero for a tiny quota", () => {
  const ofMebibytes = (quota: number, configured = 0): number =>
    reserveOf(quota * mebibyte, configured, 1.5 * mebibyte) / mebibyte;
  expect([8_000, 1_000, 200, 100, 63].map((quota) => ofMebibytes(quota))).toEqual([80, 16, 10, 9, 0]);
  expect(ofMebibytes(1_000, -1)).toBe(0);
  expect(ofMebibytes(1_000, 3 * mebibyte)).toBe(3);
  expect(reserveOf(Infinity, 0, mebibyte)).toBe(0);
});
