import { Worker } from "node:worker_threads";
import { compareSync } from "bcryptjs";
import * as fc from "fast-check";
import { afterEach, expect, test, vi } from "vitest";
import { testPlatform } from "../../../test/support/member.ts";
import { decodeName } from "../../wire/exact-names.ts";
import { Passwords } from "./passwords.ts";

const opened: Passwords[] = [];
afterEach(async () => {
  vi.restoreAllMocks();
  for (const instance of opened.splice(0)) await instance.close();
});

function passwords(cost: number, lines: string[] = []): Passwords {
  const { random, log } = testPlatform(lines);
  const created = new Passwords(cost, random, log);
  opened.push(created);
  return created;
}

test("a password matches its hash and no other", async () => {
  const bcrypt = passwords(4);
  const hash = await bcrypt.hash("pass wörd");
  expect(hash).toMatch(/^\$2a\$04\$.{53}$/);
  expect(await bcrypt.matches("pass wörd", hash, "u")).toBe(true);
  expect(await bcrypt.matches("pass word", hash, "u")).toBe(false);
  expect(await bcrypt.hash("pass wörd")).not.toBe(hash);
});

test("hashes compatible with Go's bcrypt are accepted", async () => {
  // golang.org/x/crypto/bcrypt and crypt_blowfish agree on these (the latter's own test vectors).
  const bcrypt = passwords(4);
  expect(await bcrypt.matches("U*U", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.E5YPO9kmyuRGyh0XouQYb4YMJKvyOeW", "u")).toBe(true);
  expect(await bcrypt.matches("", "$2a$05$CCCCCCCCCCCCCCCCCCCCC.7uG0VCzI2bS7j6ymqJi9CdcdxiRTWNy", "u")).toBe(true);
});

test("passwords that differ in one byte never match, whether or not they are UTF-8", async () => {
  const bcrypt = passwords(4);
  const bytes = fc.uint8Array({ minLength: 1, maxLength: 72, min: 1, size: "max" });
  const property = fc.property(bytes, fc.nat(), fc.integer({ min: 1, max: 127 }), async (right, at, flip) => {
    const wrong = right.map((byte, index) => (index === at % right.length ? byte ^ flip : byte));
    for (const hash of [await bcrypt.hash(decodeName(right)), bcrypt.hashSync(decodeName(right))]) {
      expect(await bcrypt.matches(decodeName(right), hash, "u")).toBe(true);
      expect(await bcrypt.matches(decodeName(wrong), hash, "u")).toBe(false);
    }
  });
  await fc.assert(property, { numRuns: 30 });
});

test("text is hashed as UTF-8, and a login ignores what follows 72 bytes", async () => {
  const bcrypt = passwords(4);
  const password = "é".repeat(36);
  const hash = await bcrypt.hash(password);
  expect(compareSync(password, hash)).toBe(true);
  expect(await bcrypt.matches(`${password}more`, hash, "u")).toBe(true);
});

test("a missing or malformed hash never matches", async () => {
  const bcrypt = passwords(4);
  for (const stored of [undefined, "", "plain", "$2a$04$short"])
    expect(await bcrypt.matches("", stored, "u")).toBe(false);
});

test("a password longer than bcrypt's 72-byte limit is rejected", async () => {
  await expect(passwords(4).hash("x".repeat(73))).rejects.toThrow("bcrypt: password length exceeds 72 bytes");
});

test("an invalid cost is replaced by the default, with a warning", () => {
  const lines: string[] = [];
  expect(passwords(3, lines).hashSync("p")).toMatch(/^\$2a\$10\$/);
  expect(lines.join("\n")).toContain("use default bcrypt cost");
});

test("concurrent logins with the same name and password share one hash, whether or not the user exists", async () => {
  const bcrypt = passwords(10);
  const hash = await bcrypt.hash("p");
  for (const [stored, isMatch] of [
    [hash, true],
    [undefined, false],
  ] as const) {
    // This would time out if each login were hashed separately.
    const logins = await Promise.all(Array.from({ length: 1_500 }, () => bcrypt.matches("p", stored, "u")));
    expect(new Set(logins)).toEqual(new Set([isMatch]));
  }
  const [right, wrong] = await Promise.all([bcrypt.matches("p", hash, "u"), bcrypt.matches("q", hash, "u")]);
  expect([right, wrong]).toEqual([true, false]);
});

test("all logins of a burst are hashed, and a shared hash does not reveal nonexistent users", async () => {
  const bcrypt = passwords(4);
  const hashed = vi.spyOn(Worker.prototype, "postMessage");
  await Promise.all(Array.from({ length: 1_001 }, (_, index) => bcrypt.matches("p", undefined, `u${index}`)));
  expect(hashed).toHaveBeenCalledTimes(1_001);
});

test("a cancelled login releases its bytes, and is hashed only if another login shares the hash", async () => {
  const bcrypt = passwords(4);
  const hash = await bcrypt.hash("p");
  const hashed = vi.spyOn(Worker.prototype, "postMessage");
  const cancels: (() => void)[] = [];
  const caller = { requestBytes: 4 << 20, call: { onCancel: (cancel: () => void) => void cancels.push(cancel) } };
  const login = (password: string): Promise<boolean | string> =>
    bcrypt.matches(password, hash, "u", caller).catch(String);
  const logins = ["running", "queued", "p", "p", "excess"].map(login);
  for (const cancel of cancels.slice(0, 3)) cancel();
  const cancelled: unknown = expect.stringContaining("cancel");
  expect(await Promise.all([...logins, login("later")])).toEqual([
    cancelled,
    cancelled,
    cancelled,
    true,
    expect.stringContaining("too many requests"),
    false,
  ]);
  expect(hashed.mock.calls).toMatchObject(["running", "p", "later"].map((password) => [{ password }]));
});

test("a stored hash that bcrypt rejects fails no other login", async () => {
  const bcrypt = passwords(4);
  const hash = await bcrypt.hash("p");
  const invalid = bcrypt.matches("p", hash.replace("$04$", "$99$"), "u").catch(() => false);
  expect(await Promise.all([invalid, bcrypt.matches("p", hash, "u")])).toEqual([false, true]);
});

test("pending hashes fail with `server stopped` at shutdown", async () => {
  const bcrypt = passwords(12);
  const waiting = expect(bcrypt.hash("p")).rejects.toThrow("etcdserver: server stopped");
  await bcrypt.close();
  await waiting;
});
