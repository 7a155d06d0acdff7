import * as fc from "fast-check";
import { expect, test } from "vitest";
import { bytesOf, textOf } from "../../base/escaped-bytes.ts";
import { writeGoJson } from "./go-json.ts";
import { parseInt64, parseUint64 } from "./go-number.ts";
import { quoteBytes } from "../../base/quote.ts";
import { unquotePrefix } from "./go-quote.ts";
import { humanSize } from "../../base/human-size.ts";
import { renderTable } from "./text-table.ts";

test("quoting and unquoting round-trips arbitrary bytes", async () => {
  await fc.assert(
    fc.property(fc.uint8Array(), (bytes) => {
      const quoted = quoteBytes(bytes);
      const read = unquotePrefix(`${quoted} rest`);
      expect(read?.length).toBe(quoted.length);
      expect([...(read?.value ?? [])]).toEqual([...bytes]);
    }),
  );
});

test("quoting follows Go: escapes for control characters, \\x for invalid UTF-8, printable text unchanged", () => {
  expect(quoteBytes(Buffer.from('a"\\\n\tключ'))).toBe('"a\\"\\\\\\n\\tключ"');
  expect(quoteBytes(Uint8Array.of(0, 1, 0xff, 0x80))).toBe('"\\x00\\x01\\xff\\x80"');
  expect(quoteBytes(Buffer.from("\u00a0\u200b"))).toBe('"\\u00a0\\u200b"');
});

test("an argument keeps bytes that are not UTF-8", async () => {
  await fc.assert(fc.property(fc.uint8Array(), (bytes) => Buffer.compare(bytesOf(textOf(bytes)), bytes) === 0));
});

test("numbers are parsed up to the 64-bit limits and rejected with strconv's messages", () => {
  expect(parseInt64("9223372036854775807", 10)).toBe(2n ** 63n - 1n);
  expect(parseInt64("-1", 16)).toBe(-1n);
  expect(parseUint64("ffffffffffffffff", 16)).toBe(2n ** 64n - 1n);
  expect(() => parseInt64("9223372036854775808", 10)).toThrow(
    'strconv.ParseInt: parsing "9223372036854775808": value out of range',
  );
  expect(() => parseUint64("-1", 16)).toThrow('strconv.ParseUint: parsing "-1": invalid syntax');
});

test("human-readable sizes are decimal, with one fractional digit below ten", () => {
  expect([0, 9, 999, 1000, 20480, 2147483648].map((size) => humanSize(size))).toEqual([
    "0 B",
    "9 B",
    "999 B",
    "1.0 kB",
    "20 kB",
    "2.1 GB",
  ]);
});

test("JSON uses Go's names, plain 64-bit numbers and base64, and omits zero values", () => {
  const shape = [
    { property: "id", name: "ID" },
    { property: "key", name: "key" },
    { property: "more", name: "more" },
    { property: "text", name: "text", keepZero: true },
  ];
  const message = { id: 2n ** 63n, key: Buffer.from("foo"), more: false, text: "<&>" };
  let json = "";
  writeGoJson(message, shape, (text) => (json += text));
  expect(json).toBe('{"ID":9223372036854775808,"key":"Zm9v","text":"\\u003c\\u0026\\u003e"}');
});

test("a table in the 3.7 style uses box-drawing characters and does not wrap", () => {
  const text = renderTable(["id", "took_long"], [["1", "context deadline exceeded after a long time"]], {
    isLined: true,
  });
  expect(text).toBe(
    [
      "┌────┬─────────────────────────────────────────────┐",
      "│ ID │                  TOOK LONG                  │",
      "├────┼─────────────────────────────────────────────┤",
      "│  1 │ context deadline exceeded after a long time │",
      "└────┴─────────────────────────────────────────────┘",
      "",
    ].join("\n"),
  );
  expect(renderTable(["id"], [], { isLined: true })).toBe("┌────┐\n│ ID │\n└────┘\n");
});

test("a table centres its header, right-aligns its cells and wraps long cells at spaces", () => {
  const text = renderTable(["id", "error"], [["1", "context deadline exceeded after a long time of waiting"]]);
  expect(text).toBe(
    [
      "+----+--------------------------------+",
      "| ID |             ERROR              |",
      "+----+--------------------------------+",
      "|  1 |      context deadline exceeded |",
      "|    |   after a long time of waiting |",
      "+----+--------------------------------+",
      "",
    ].join("\n"),
  );
});
