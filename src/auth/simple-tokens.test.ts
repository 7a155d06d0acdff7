import { beforeEach, expect, test, vi } from "vitest";
import { SeededRandom } from "../platform/virtual/random.ts";
import { SimpleTokens } from "./simple-tokens.ts";

let nowMs: number;
let bytes: number[];
let tokens: SimpleTokens;

beforeEach(() => {
  nowMs = 0;
  bytes = [];
  tokens = new SimpleTokens({
    ttlMs: 1000,
    now: () => nowMs,
    randomBytes: (length) => Uint8Array.from({ length }, () => bytes.shift() ?? 0),
  });
});

function assign(username: string, index: number): string {
  return tokens.assign({ username, revision: 1, prefix: "x", index, isProposer: false });
}

test("a prefix has sixteen uniformly distributed letters", () => {
  // The first two bytes would cause modulo bias and are discarded.
  bytes = [255, 208, 0, 25, 26, 51, 207];
  expect(tokens.newPrefix()).toBe("azAZZaaaaaaaaaaa");
});

test("every use resets the token's TTL", () => {
  const token = assign("u", 7);
  expect(token).toBe("x.7");
  nowMs = 999;
  expect(tokens.identify(token, 4)).toEqual({ username: "u", revision: 4 });
  nowMs = 1998;
  expect(tokens.identify(token, 5)).toEqual({ username: "u", revision: 5 });
  nowMs = 2998;
  expect(tokens.identify(token, 5)).toBeUndefined();
});

test("expired tokens are removed even if they are never looked up", () => {
  for (let index = 1; index <= 100; index++) assign("u", index);
  nowMs = 500;
  const used = assign("u", 101);
  nowMs = 1400;
  expect(tokens.identify(used, 1)).toBeDefined();
  expect(tokens.count).toBe(1);
});

test("invalidating a user's tokens leaves other users' tokens valid", () => {
  const first = assign("me", 1);
  const second = assign("you", 2);
  tokens.invalidateUser("me");
  expect(tokens.identify(first, 1)).toBeUndefined();
  expect(tokens.identify(second, 1)).toBeDefined();
  tokens.invalidateAll();
  expect(tokens.identify(second, 1)).toBeUndefined();
});

test("an unknown token yields the log index to wait for", () => {
  expect(tokens.awaitedIndex(assign("u", 7))).toBe(0);
  expect(tokens.awaitedIndex("abc.12")).toBe(13);
  for (const malformed of ["", "abc", "abc.", "abc.x", "abc.1.2", "abc.-1", `abc.${"9".repeat(16)}`]) {
    expect(tokens.awaitedIndex(malformed)).toBe(0);
  }
});

test.each([1, 2, 3])("tokens expire as in a model that checks each of them (seed %i)", (seed) => {
  const random = new SeededRandom(seed);
  let model: { token: string; username: string; usedMs: number }[] = [];
  for (let step = 0; step < 3000; step++) {
    nowMs += 10 * random.below(10 * seed);
    const [action, index, username] = [random.below(100), random.below(12), `u${random.below(3)}`];
    if (action === 0) {
      tokens.invalidateAll();
      model = [];
    } else if (action < 5) {
      tokens.invalidateUser(username);
      model = model.filter((each) => each.username !== username);
    } else if (action < 50) {
      const token = assign(username, index);
      model = [...model.filter((each) => each.token !== token), { token, username, usedMs: nowMs }];
    }
    const oldestMs = nowMs - 1000;
    model = model.filter(({ usedMs }) => usedMs > oldestMs);
    const token = `x.${random.below(12)}`;
    const used = model.find((each) => each.token === token);
    if (used !== undefined) used.usedMs = nowMs;
    expect(tokens.identify(token, 1)?.username).toBe(used?.username);
    expect(tokens.count).toBe(model.length);
  }
});

test("using a token leaves no deleted Map entry for later lookups to step over", () => {
  const live = Array.from({ length: 100 }, (_, index) => assign("u", index));
  const spy = vi.spyOn(Map.prototype, "delete");
  const callers = live.map((token) => tokens.identify(token, 1));
  const deletions = spy.mock.calls.length;
  spy.mockRestore();
  expect(callers).not.toContain(undefined);
  expect(deletions).toBe(0);
});
