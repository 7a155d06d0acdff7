import { expect, test } from "vitest";
import { oddCharacterProblem, oddCharacterHint } from "./odd-characters.ts";

test.each([
  ["m1\u200b", "a zero-width space (U+200B)"],
  ["\ufeffm1", "a byte-order mark (U+FEFF)"],
  ["m1\u00a0", "a no-break space (U+00A0)"],
  ["\u2003m1", "a typographic space (U+2003)"],
  ["m\u200e1", "an invisible character (U+200E)"],
  ["\u201cm1\u201d", "typographic quotes (\u201c and \u201d)"],
  ["\u2018m1\u2019", "typographic quotes"],
  ["\u00abm1\u00bb", "typographic quotes"],
])("%j is reported as a likely mistake", (text, cause) => {
  expect(oddCharacterProblem(text)).toContain(cause);
});

test.each([
  "",
  "m1",
  " m 1 ",
  '"m1"',
  "/srv/It\u2019s \u201cours\u201d/x",
  "/srv/a\u00a0b",
  "\u30c7\u30fc\u30bf\u3000\uff11",
  "\u0645\u06cc\u200c\u062e\u0648\u0627\u0647\u0645",
  "\u{1f469}\u200d\u{1f52c}",
])("%j is accepted", (text) => {
  expect(oddCharacterProblem(text)).toBeUndefined();
});

test("the hint names the suspicious character, and is empty if there is none", () => {
  expect(oddCharacterHint("\u2013name")).toBe(" (it contains a dash (U+2013): type it again)");
  expect(oddCharacterHint("name\uff1am1")).toContain("a full-width colon (U+FF1A)");
  expect(oddCharacterHint("na\u00efve")).toBe("");
});
