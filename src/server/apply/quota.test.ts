import { expect, test } from "vitest";
import type { Backend } from "../../storage/backend/backend.ts";
import type { RequestOp, TxnRequest } from "../../wire/hot/types.ts";
import { spaceConfigDefaults } from "../contract/space.ts";
import { putCost, Quota, txnCost } from "./quota.ts";

const put = (value: string): RequestOp => ({
  kind: "put",
  put: {
    key: Buffer.from("k"),
    value: Buffer.from(value),
    lease: 0n,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  },
});
const txn = (success: RequestOp[], failure: RequestOp[] = []): TxnRequest => ({ compare: [], success, failure });

test("with a reserve, history that a compaction is about to free raises no alarm", () => {
  const config = { space: { ...spaceConfigDefaults, reserveBytes: 100 }, maxRequestBytes: 10 };
  const isAvailable = (pendingCompactions: number, historyBytes: number): boolean => {
    const store = { pendingCompactions, usage: { keys: 1, liveBytes: 500, historyRows: 1, historyBytes } };
    return new Quota({ size: 2_000, sizeNeeded: 2_000 } as Backend, 1_000, { config, store }).isAvailable(10);
  };
  expect(isAvailable(1, 1_500), "the compaction is running").toBe(true);
  expect(isAvailable(0, 0), "its last batch is not committed").toBe(true);
  expect(isAvailable(0, 1_500)).toBe(false);
});

test("a transaction costs as much as its more expensive branch, including nested transactions", () => {
  const [small, large] = [put("v"), put("v".repeat(1_000))];
  const costOf = (operation: RequestOp): number => (operation.kind === "put" ? putCost(operation.put) : 0);
  expect(txnCost(txn([small], [large]))).toBe(costOf(large));
  const inner: RequestOp = { kind: "txn", txn: txn([small, large]) };
  expect(txnCost(txn([small, inner]))).toBe(2 * costOf(small) + costOf(large));
  expect(txnCost(txn([], [{ kind: "txn", txn: txn([inner]) }]))).toBe(costOf(small) + costOf(large));
});
