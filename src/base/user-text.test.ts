import { describe, expect, test } from "vitest";
import { decodeUserText, pemText, variableText, keysOfLines } from "./user-text.ts";

const text = "name: m\u00e9\nmax-wals: 5\n";

function utf16(content: string, order: "le" | "be"): Buffer {
  const bytes = Buffer.from(content, "utf16le");
  return order === "le" ? bytes : bytes.swap16();
}

describe("decodes to the same text in every encoding", () => {
  test.each<[string, Buffer]>([
    ["UTF-8", Buffer.from(text)],
    ["UTF-8 with a BOM", Buffer.from(`\ufeff${text}`)],
    ["UTF-16 LE with a BOM", utf16(`\ufeff${text}`, "le")],
    ["UTF-16 BE with a BOM", utf16(`\ufeff${text}`, "be")],
    ["CRLF line endings", Buffer.from(text.replaceAll("\n", "\r\n"))],
    ["CR line endings", Buffer.from(text.replaceAll("\n", "\r"))],
  ])("%s", (_, bytes) => {
    expect(decodeUserText(bytes, "file")).toBe(text);
  });

  test("an empty file decodes to an empty string", () => {
    expect(decodeUserText(new Uint8Array(0), "file")).toBe("");
    expect(decodeUserText(Buffer.from("\ufeff"), "file")).toBe("");
  });
});

const utf32 = (content: string): Uint8Array =>
  new Uint8Array(Uint32Array.from(content, (character) => character.charCodeAt(0)).buffer);

test.each<[string, Uint8Array]>([
  ["Latin-1", Buffer.from(text, "latin1")],
  ["UTF-16 LE without a BOM", utf16("name: a", "le")],
  ["UTF-16 BE without a BOM", utf16("name: a", "be")],
  ["UTF-32 with a BOM", utf32("\ufeffname: a")],
  ["UTF-8 that ends inside a character", Buffer.from("b: \u00e9").subarray(0, -1)],
  ["UTF-16 that ends inside a character", utf16("\ufeffab", "le").subarray(0, -1)],
])("a file in %s is rejected with its name and the remedy", (_, bytes) => {
  expect(() => decodeUserText(bytes, "/etc/a.yml")).toThrow("/etc/a.yml is not UTF-8 text: save it as UTF-8");
});

test("comments may be in any code page if the caller names them, but nothing else", () => {
  const decode = (content: string): string => decodeUserText(Buffer.from(content, "latin1"), "file", /#.*/g);
  expect(decode("# Z\u00fcrich\na = b")).toMatch(/\na = b$/);
  expect(() => decode("# Zurich\na = \u00e9")).toThrow("file is not UTF-8 text");
});

test("a key list ignores comments and the punctuation that spreadsheets add", () => {
  const lines = ["# people", " age1a ", "", '"age1b"', "age1c,,", "\u00a0age1d\u200b", "\u201cage1e\u201d", " # age1f"];
  expect(keysOfLines(lines.join("\n"))).toEqual(["age1a", "age1b", "age1c", "age1d", "age1e"]);
});

test("keys are found in any spreadsheet column, and a line without a key is not dropped", () => {
  const rows = ["ops;age1a;2026", "age1b, age1c", '"dev";"AGE-SECRET-KEY-1X"', "age1d for the vault", "name;key"];
  expect(keysOfLines(rows.join("\n"))).toEqual(["age1a", "age1b", "age1c", "AGE-SECRET-KEY-1X", "age1d", "name;key"]);
});

test("comments around a PEM block may be in any code page", () => {
  const pem = "cl\u00e9\r\n-----BEGIN X-----\r\nAA\r\n-----END X-----\r\n";
  expect(pemText(Buffer.from(pem, "latin1"))).toContain("\n-----BEGIN X-----\nAA\n-----END X-----\n");
  expect(pemText(utf16(`\ufeff${pem}`, "le")).startsWith("cl\u00e9\n-----BEGIN")).toBe(true);
});

test.each([
  ['"m1"', "m1"],
  ["'m1'\r", "m1"],
  ['"a","b"', '"a","b"'],
  ['"', '"'],
  [`{"maxsize": 1}`, `{"maxsize": 1}`],
])("the variable %j is %j", (value, expected) => expect(variableText(value)).toBe(expected));
