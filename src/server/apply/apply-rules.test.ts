import * as fc from "fast-check";
import { expect, test } from "vitest";
import { MemoryBackend } from "../../../test/support/memory-backend.ts";
import { AlarmStore } from "../../alarm/alarm-store.ts";
import { AuthStore } from "../../auth/auth-store.ts";
import { noTokens } from "../../auth/tokens.ts";
import { emptyBytes } from "../../base/bytes.ts";
import { runToCompletion, WorkMeter } from "../../base/steps.ts";
import { Lessor } from "../../lease/lessor.ts";
import { parseVersion } from "../../membership/version.ts";
import { Store } from "../../mvcc/store.ts";
import { NodeClock } from "../../platform/node/clock.ts";
import type { Backend } from "../../storage/backend/backend.ts";
import { buckets } from "../../storage/backend/bucket.ts";
import { EtcdError } from "../../wire/errors.ts";
import { TxnRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { decodeRaftRequest, encodeRaftRequest, type RequestKind } from "../../wire/hot/raft-request.ts";
import { entryTxnDepthMax } from "../../wire/hot/txn-request.ts";
import { MessageBuilder } from "../../wire/message-builder.ts";
import { Applier } from "./applier.ts";
import { applyRulesOf } from "./apply-rules.ts";
import { decodeLongEntryRequest } from "./entry-request.ts";

const versions = ["3.5", "3.6", "3.7"];
const bytes = (text: string): Buffer => Buffer.from(text, "latin1");
const put = (key: string, more: object = {}): object => ({ requestPut: { key: bytes(key), ...more } });
const range = (key: string, revision = 0n): object => ({ requestRange: { key: bytes(key), revision } });
const remove = (key: string, end: string, prevKv = false): object => ({
  requestDeleteRange: { key: bytes(key), rangeEnd: bytes(end), prevKv },
});
const nested = (...success: object[]): object => ({ requestTxn: { success } });

/** A store at revision 4, compacted at 4. The user may read and write [g, i), [g, h) and [e, j). */
class StateMachine {
  readonly backend = new MemoryBackend();
  readonly store: Store;
  readonly #auth: AuthStore;
  readonly #applier: Applier;
  readonly #isProposer: boolean;

  constructor(version: string, isProposer: boolean) {
    const clusterVersion = parseVersion(version);
    const lessor = Lessor.open(this.backend, { minTtlSeconds: 2, persistCheckpoints: false });
    const store = Store.open(this.backend, lessor);
    const auth = AuthStore.open(this.backend, {
      tokens: noTokens,
      hashPassword: (text) => text,
      ordersPermissionsByEnd: () => applyRulesOf(clusterVersion).ordersPermissionsByEnd,
      info: () => undefined,
      unknownUser: () => undefined,
    });
    const alarms = AlarmStore.open(this.backend as unknown as Backend);
    const parts = { store, lessor, alarms, auth, clock: new NodeClock(), consistentIndex: { index: 1 } };
    this.#applier = new Applier({ ...parts, membership: { clusterVersion } });
    [this.store, this.#auth, this.#isProposer] = [store, auth, isProposer];
    for (let count = 0; count < 3; count++) this.txn([put("g")]);
    store.compact(4);
    for (const name of ["root", "user"]) {
      auth.addUser({ name, password: "", hashedPassword: "", options: { noPassword: true } });
    }
    auth.grantRole({ user: "root", role: "root" });
    for (const [at, [key, end]] of ["gi", "gh", "ej"].entries()) {
      const name = `role${at}`;
      auth.addRole(name);
      runToCompletion(auth.grantPermission({ name, perm: { permType: 2, key: bytes(key), rangeEnd: bytes(end) } }));
      auth.grantRole({ user: "user", role: name });
    }
    auth.enable();
  }

  txn(success: object[]): string {
    return this.apply("txn", TxnRequest.encode(TxnRequest.fromPartial({ success })).finish(), "user");
  }

  /** @returns "ok" or the reason of the error. */
  apply(kind: RequestKind, request: Uint8Array, username: string): string {
    const entry = encodeRaftRequest(kind, request, { id: 1n, username, authRevision: BigInt(this.#auth.revision) });
    try {
      runToCompletion(this.#applier.apply(decodeRaftRequest(entry), this.#isProposer));
      return "ok";
    } catch (error) {
      if (!(error instanceof EtcdError)) throw error;
      return error.reason;
    }
  }
}

test.each([
  ["a compacted top-level range", [range("g", 2n), put("g")], ["ok", "ok", "compacted"]],
  ["a future top-level range", [put("g"), range("g", 5n)], ["ok", "ok", "futureRevision"]],
  ["a forbidden top-level range", [range("x"), put("g")], ["ok", "ok", "permissionDenied"]],
  ["a compacted nested range", [nested(range("g", 2n)), put("g")], ["compacted", "compacted", "compacted"]],
  [
    "a compacted range before a missing lease",
    [nested(range("g", 2n)), put("g", { lease: 9n })],
    ["leaseNotFound", "compacted", "compacted"],
  ],
  [
    "a missing key and a missing lease",
    [put("h", { ignoreValue: true, lease: 9n })],
    ["keyNotFound", "keyNotFound", "leaseNotFound"],
  ],
  ["an inverted delete", [remove("h", "a"), put("g")], ["ok", "ok", "permissionDenied"]],
  ["another inverted delete", [remove("i", "a"), put("g")], versions.map(() => "permissionDenied")],
])("a transaction with %s has the same outcome as in each upstream version", (_, success, outcomes) => {
  for (const [at, version] of versions.entries()) {
    const state = new StateMachine(version, false);
    expect(state.txn(success), version).toBe(outcomes[at]);
    expect(state.store.currentRevision, version).toBe(outcomes[at] === "ok" ? 5 : 4);
  }
});

test("a forbidden range that cannot reject the transaction is not returned", () => {
  expect(new StateMachine("3.6", true).txn([range("x"), nested()])).toBe("permissionDenied");
});

test("a proposer writes the same rows as its peers", async () => {
  const key = fc.constantFrom("e", "g", "h", "i", "x");
  const flags = fc.record({ prevKv: fc.boolean(), ignoreValue: fc.boolean() });
  const plain = fc.oneof(
    fc.tuple(key, fc.bigInt(-1n, 8n)).map(([name, revision]) => range(name, revision)),
    fc.tuple(key, flags).map(([name, more]) => put(name, more)),
    fc.tuple(key, fc.oneof(key, fc.constantFrom("", "\0")), fc.boolean()).map((fields) => remove(...fields)),
  );
  const op = fc.oneof(
    plain,
    fc.array(plain, { maxLength: 2 }).map((ops) => nested(...ops)),
  );
  await fc.assert(
    fc.property(fc.constantFrom(...versions), fc.array(fc.array(op, { maxLength: 3 })), (version, log) => {
      const [proposer, peer] = [true, false].map((isProposer) => new StateMachine(version, isProposer));
      for (const success of log) for (const state of [proposer, peer]) state.txn(success);
      expect(proposer.backend.rows).toEqual(peer.backend.rows);
    }),
  );
});

test("a user is stored with the bytes of the entry: a name that is not UTF-8, and unknown options", () => {
  const state = new StateMachine("3.6", false);
  for (const name of ["\xff", "\xfe"]) {
    expect(state.apply("authUserAdd", bytes(`\x0a\x01${name}\x1a\x04\x08\x01\x10\x07`), "root")).toBe("ok");
  }
  expect(state.apply("authRoleAdd", bytes("\x0a\x01\xfd"), "root")).toBe("ok");
  expect(state.apply("authUserGrantRole", bytes("\x0a\x01\xfe\x12\x01\xfd"), "root")).toBe("ok");
  const row = state.backend.get(buckets.authUsers, bytes("\xfe")) ?? emptyBytes;
  expect(Buffer.from(row).toString("latin1")).toBe("\x0a\x01\xfe\x1a\x01\xfd\x22\x04\x08\x01\x10\x07");
});

test("a deeply nested transaction that only upstream accepts is applied up to a limit, then fails with a clear error", () => {
  const wrap = (field: number, value: Uint8Array): Uint8Array => {
    const message = new MessageBuilder();
    message.bytesField(field, value);
    return message.bytes;
  };
  const nestedTo = (depth: number): Uint8Array => {
    let txn: Uint8Array = TxnRequest.encode(TxnRequest.fromPartial({ success: [put("g")] })).finish();
    for (let level = 0; level < depth; level++) txn = wrap(2, wrap(4, txn));
    return txn;
  };
  const state = new StateMachine("3.6", false);
  expect(state.apply("txn", nestedTo(entryTxnDepthMax), "user")).toBe("ok");
  expect(state.store.currentRevision).toBe(5);
  const decode = (depth: number): string => {
    const entry = encodeRaftRequest("txn", nestedTo(depth), { id: 1n, username: "", authRevision: 0n });
    return runToCompletion(decodeLongEntryRequest(entry, new WorkMeter())).kind;
  };
  expect(decode(entryTxnDepthMax)).toBe("txn");
  expect(() => decode(entryTxnDepthMax + 1)).toThrow("levels of nesting");
});
