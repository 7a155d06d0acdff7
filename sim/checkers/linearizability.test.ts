import * as fc from "fast-check";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import type { Operation, Outcome, Request, Result } from "../history/history.ts";
import { checkHistory } from "./check-history.ts";
import { EtcdModel } from "./etcd-model.ts";
import { checkLinearizability } from "./linearizability.ts";
import { collectObservations } from "./observations.ts";

const put = (key: string, value: string, lease?: string): Request => ({ kind: "put", key, value, lease });
const get = (key: string): Request => ({ kind: "range", key });
const done = (revision: number): Outcome => ({ kind: "ok", result: { kind: "put", revision } });
const unknown: Outcome = { kind: "unknown", message: "deadline" };

function found(revision: number, ...pairs: [key: string, value: string, mod: number, version: number][]): Outcome {
  const result: Result = {
    kind: "range",
    revision,
    count: pairs.length,
    pairs: pairs.map(([key, value, modRevision, version]) => ({
      key,
      value,
      modRevision,
      createRevision: modRevision - version + 1,
      version,
      lease: "0",
    })),
  };
  return { kind: "ok", result };
}

function operation(client: number, call: number, end: number | null, request: Request, outcome: Outcome): Operation {
  return { client, request, call, return: end, outcome };
}

const verdict = (...operations: Operation[]): string => checkLinearizability(operations).kind;

test("a write followed by a read that sees it is linearizable", () => {
  expect(
    verdict(operation(1, 0, 1, put("a", "1"), done(2)), operation(2, 2, 3, get("a"), found(2, ["a", "1", 2, 1]))),
  ).toBe("linearizable");
});

test("a read that misses a write acknowledged before it began is stale", () => {
  const result = checkLinearizability([
    operation(1, 0, 1, put("a", "1"), done(2)),
    operation(1, 2, 3, put("a", "2"), done(3)),
    operation(2, 4, 5, get("a"), found(2, ["a", "1", 2, 1])),
  ]);
  expect(result.kind).toBe("violated");
  if (result.kind === "violated") expect(result.violation.details.join("\n")).toContain("get a -> {a=1@2v1}");
});

test("a read concurrent with a write may see it or not, but a later read may not go back", () => {
  const write = operation(1, 0, 10, put("a", "1"), done(2));
  const sees = operation(2, 2, 3, get("a"), found(2, ["a", "1", 2, 1]));
  const missesLater = operation(2, 4, 5, get("a"), found(1));
  const missesBefore = operation(2, 0.5, 1, get("a"), found(1));
  expect(verdict(write, sees, missesBefore)).toBe("linearizable");
  expect(verdict(write, sees, missesLater)).toBe("violated");
});

test("a write with unknown outcome may happen late, or never, but not be undone", () => {
  const lost = operation(1, 0, null, put("a", "1"), unknown);
  const misses = operation(2, 2, 3, get("a"), found(1));
  const sees = operation(2, 4, 5, get("a"), found(2, ["a", "1", 2, 1]));
  expect(verdict(lost)).toBe("linearizable");
  expect(verdict(lost, misses, sees)).toBe("linearizable");
  expect(
    verdict(lost, operation(2, 2, 3, get("a"), found(2, ["a", "1", 2, 1])), operation(2, 4, 5, get("a"), found(1))),
  ).toBe("violated");
});

test("two acknowledged writes with the same revision are a violation", () => {
  expect(verdict(operation(1, 0, 1, put("a", "1"), done(2)), operation(1, 2, 3, put("b", "2"), done(2)))).toBe(
    "violated",
  );
});

test("a write that was applied twice is detected by its version and revision", () => {
  expect(
    verdict(operation(1, 0, 1, put("a", "1"), done(2)), operation(1, 2, 3, get("a"), found(3, ["a", "1", 3, 2]))),
  ).toBe("violated");
});

test("two compare-and-swaps from one value cannot both succeed", () => {
  const swap = (from: string, to: string): Request => ({
    kind: "txn",
    compare: [{ key: "a", target: "value", is: "=", to: from }],
    success: [{ kind: "put", key: "a", value: to }],
    failure: [{ kind: "range", key: "a" }],
  });
  const succeeded = (revision: number): Outcome => ({
    kind: "ok",
    result: { kind: "txn", revision, succeeded: true, responses: [{ kind: "put", revision: 0 }] },
  });
  const first = operation(1, 0, 1, put("a", "1"), done(2));
  expect(verdict(first, operation(1, 2, 5, swap("1", "2"), succeeded(3)))).toBe("linearizable");
  expect(
    verdict(first, operation(1, 2, 5, swap("1", "2"), succeeded(3)), operation(2, 2, 5, swap("1", "3"), succeeded(4))),
  ).toBe("violated");
});

test("watch events determine which of many writes with unknown outcome took effect", () => {
  const operations = Array.from({ length: 40 }, (_, index) =>
    operation(index, 0, null, put("a", `v${index}`), unknown),
  );
  operations.push(operation(99, 5, 6, get("a"), found(31, ["a", "v35", 31, 30])));
  const events = Array.from({ length: 30 }, (_, index) => ({
    type: "put" as const,
    key: "a",
    value: `v${index + 6}`,
    modRevision: index + 2,
  }));
  const watch = {
    client: 0,
    watcher: 0,
    key: "a",
    startRevision: 1,
    call: 0,
    messages: [{ kind: "events" as const, at: 5, revision: 31, events }],
  };
  const result = checkLinearizability(operations, collectObservations(operations, [watch]));
  expect(result.kind).toBe("linearizable");
});

test("a write without a response may take effect after all others, where only a watcher sees it", () => {
  const events = [1, 2].map((value) => {
    return { type: "put" as const, key: "a", value: `${value}`, modRevision: value + 1 };
  });
  const watch = { client: 3, watcher: 1, key: "a", startRevision: 2, call: 0 };
  const watches = [{ ...watch, messages: [{ kind: "events" as const, at: 9, revision: 3, events }] }];
  const first = operation(1, 0, 1, put("a", "1"), done(2));
  const late = operation(2, 2, null, put("a", "2"), unknown);
  expect(checkHistory({ operations: [first, late], watches }).violations).toEqual([]);
  expect(checkHistory({ operations: [first], watches }).violations).toMatchObject([{ checker: "watch" }]);
});

test("a lease may expire, which deletes its keys in one revision", () => {
  const grant = operation(
    1,
    0,
    1,
    { kind: "leaseGrant", lease: "7", ttlSeconds: 5 },
    { kind: "ok", result: { kind: "leaseGrant", revision: 1 } },
  );
  const attach = operation(1, 2, 3, put("a", "1", "7"), done(2));
  expect(verdict(grant, attach, operation(1, 9, 10, get("a"), found(3)))).toBe("linearizable");
  expect(verdict(attach)).toBe("violated");
  const late = operation(1, 11, 12, put("b", "1", "7"), { kind: "failed", reason: "leaseNotFound", message: "" });
  expect(verdict(grant, attach, operation(1, 9, 10, get("a"), found(3)), late)).toBe("linearizable");
});

test('a grant whose response was lost may take effect after a "lease not found" error', () => {
  const grant = operation(1, 0, null, { kind: "leaseGrant", lease: "7", ttlSeconds: 5 }, unknown);
  const rejected = operation(1, 2, 3, put("a", "1", "7"), { kind: "failed", reason: "leaseNotFound", message: "" });
  const works = operation(1, 4, 5, put("a", "2", "7"), done(2));
  expect(verdict(grant, rejected, works)).toBe("linearizable");
});

/** Runs the requests on the model at consecutive times, so the history is linearizable by construction. */
function simulate(
  requests: readonly (readonly [client: number, request: Request, losesResponse: boolean])[],
): Operation[] {
  const model = new EtcdModel();
  let now = 0;
  return requests.map(([client, request, losesResponse]) => {
    now += 1;
    const step = model.step(request);
    if ("rejected" in step) {
      return operation(client, now - 0.9, now + 0.9, request, {
        kind: "failed",
        reason: step.rejected[0],
        message: "",
      });
    }
    if (losesResponse) return operation(client, now - 0.9, null, request, unknown);
    // Each operation overlaps its neighbours.
    return operation(client, now - 0.9, now + 0.9, request, { kind: "ok", result: step.result });
  });
}

const key = fc.constantFrom("a", "b", "c");
const request: fc.Arbitrary<Request> = fc.oneof(
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("put" as const), key, value: fc.string({ maxLength: 4 }) }) },
  fc.record({ kind: fc.constant("delete" as const), key }),
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("range" as const), key }) },
  fc.record({
    kind: fc.constant("txn" as const),
    compare: fc.array(
      fc.record({
        key,
        target: fc.constant("version" as const),
        is: fc.constantFrom("=" as const, ">" as const),
        to: fc.nat(2),
      }),
      { maxLength: 2 },
    ),
    success: fc.constant([{ kind: "put" as const, key: "c", value: "x" }]),
    failure: fc.constant([{ kind: "range" as const, key: "a", end: "\0" }]),
  }),
);

test("every history generated from the model is linearizable", async () => {
  await fc.assert(
    fc.property(fc.array(fc.tuple(fc.nat(3), request, fc.boolean()), { maxLength: 40 }), (requests) => {
      expect(checkLinearizability(simulate(requests)).kind).toBe("linearizable");
    }),
    { numRuns: fullOr(200, 50) },
  );
});

test("a history in which one response is changed is not linearizable", async () => {
  await fc.assert(
    fc.property(
      fc.array(fc.tuple(fc.nat(3), request, fc.constant(false)), { minLength: 2, maxLength: 25 }),
      fc.nat(),
      (requests, pick) => {
        const history = simulate(requests);
        const acknowledged = history.filter(({ outcome }) => outcome.kind === "ok");
        fc.pre(acknowledged.length > 0);
        const victim = acknowledged[pick % acknowledged.length];
        const { outcome } = victim;
        if (outcome.kind !== "ok") return;
        const changed = {
          ...victim,
          outcome: { kind: "ok", result: { ...outcome.result, revision: outcome.result.revision + 7 } },
        };
        const broken = history.map((one) => (one === victim ? (changed as Operation) : one));
        // The few operations that overlap it cannot advance the revision by seven.
        expect(checkLinearizability(broken).kind).toBe("violated");
      },
    ),
    { numRuns: 100 },
  );
});

test("the version that a reader saw determines which writes with unknown outcome took effect", () => {
  const old = operation(1, 0, 1, put("a", "1"), done(2));
  const deletion = operation(2, 2, null, { kind: "delete", key: "a" }, unknown);
  const other = operation(3, 2, null, put("b", "1"), unknown);
  const again = operation(4, 2, null, put("a", "2"), unknown);
  const seen = { key: "a", value: "2", modRevision: 4, createRevision: 2, version: 2, lease: "0" };
  const read = operation(
    5,
    5,
    6,
    { kind: "range", key: "a", isSerializable: true },
    { kind: "ok", result: { kind: "range", revision: 4, count: 1, pairs: [seen] } },
  );
  const last = operation(1, 8, 9, put("c", "1"), done(5));
  const operations = [old, deletion, other, again, read, last];
  const result = checkLinearizability(operations, collectObservations(operations, []));
  expect(result.kind).toBe("linearizable");
  if (result.kind === "linearizable") expect(result.linearization.effects.get(3)?.[0]?.key).toBe("b");
});

test("hints decide a search that is too large without them, and wrong hints change no verdict", () => {
  const lost = Array.from({ length: 30 }, (_, index) => operation(index, 0, null, put(`k${index}`, "1"), unknown));
  const deleted: Outcome = { kind: "ok", result: { kind: "delete", revision: 7, deleted: 5 } };
  const operations = [...lost, operation(99, 5, 6, { kind: "delete", key: "k25", end: "k3" }, deleted)];
  const hintsOf = (...keys: string[]) =>
    new Map(keys.map((key, at) => [at + 2, [{ type: "put" as const, key, value: "1", modRevision: at + 2 }]]));
  const hints = hintsOf("k25", "k26", "k27", "k28", "k29");
  expect(checkHistory({ operations, watches: [] }, { searchSteps: 2_000 }).isUndecided).toBe(true);
  const decided = { violations: [], isUndecided: false };
  expect(checkHistory({ operations, watches: [] }, { searchSteps: 2_000, hints })).toEqual(decided);
  expect(checkHistory({ operations: operations.slice(25), watches: [] }, { hints: hintsOf("x") })).toEqual(decided);
});

test.each([
  { deleted: ["a", "b"], secondCall: 9, isValid: true },
  { deleted: ["b", "a"], secondCall: 9, isValid: true },
  { deleted: ["b", "a"], secondCall: 11, isValid: false },
])("a watcher may see revocations in either order only if they overlap: %j", ({ deleted, secondCall, isValid }) => {
  const ok = (kind: "leaseGrant" | "leaseRevoke"): Outcome => ({ kind: "ok", result: { kind, revision: 0 } });
  const operations = [
    operation(1, 0, 1, { kind: "leaseGrant", lease: "1", ttlSeconds: 60 }, ok("leaseGrant")),
    operation(1, 2, 3, { kind: "leaseGrant", lease: "2", ttlSeconds: 60 }, ok("leaseGrant")),
    operation(1, 4, 5, put("a", "1", "1"), done(2)),
    operation(1, 6, 7, put("b", "1", "2"), done(3)),
    operation(1, 8, 10, { kind: "leaseRevoke", lease: "1" }, ok("leaseRevoke")),
    operation(2, secondCall, 12, { kind: "leaseRevoke", lease: "2" }, ok("leaseRevoke")),
  ];
  const events = deleted.map((key, at) => ({ type: "delete" as const, key, modRevision: 4 + at }));
  const messages = [{ kind: "events" as const, at: 13, revision: 5, events }];
  const watches = [{ key: "a", end: "z", client: 3, watcher: 3, startRevision: 4, call: 0, messages }];
  expect(checkHistory({ operations, watches }).violations).toHaveLength(isValid ? 0 : 1);
});
