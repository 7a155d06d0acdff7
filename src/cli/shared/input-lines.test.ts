import { expect, test } from "vitest";
import { bytesOf } from "../../base/escaped-bytes.ts";
import { inputLines } from "./input-lines.ts";

/** @param chunkBytes - the size of the chunks in which the bytes arrive. */
async function linesOf(bytes: Buffer, chunkBytes: number): Promise<(readonly [string, boolean])[]> {
  const lines: (readonly [string, boolean])[] = [];
  const chunks = async function* (): AsyncIterable<Uint8Array> {
    for (let start = 0; start < bytes.length; start += chunkBytes) yield bytes.subarray(start, start + chunkBytes);
  };
  for await (const { text, complete } of inputLines(chunks())) lines.push([text, complete]);
  return lines;
}

const text = 'put k\u00e9y "v"\n\nlast';
const expected = [
  ['put k\u00e9y "v"', true],
  ["", true],
  ["last", false],
];

test.each<[string, Buffer]>([
  ["UTF-8", Buffer.from(text)],
  ["UTF-8 with a BOM", Buffer.from(`\ufeff${text}`)],
  ["UTF-16 LE with a BOM", Buffer.from(`\ufeff${text}`, "utf16le")],
  ["UTF-16 BE with a BOM", Buffer.from(`\ufeff${text}`, "utf16le").swap16()],
  ["text with CR line endings", Buffer.from(text.replaceAll("\n", "\r"))],
])("%s yields the same lines for any chunk size", async (_, bytes) => {
  for (const chunkBytes of [1, 2, 3, 5, bytes.length]) expect(await linesOf(bytes, chunkBytes)).toEqual(expected);
});

test("a short line is yielded without waiting for more input to detect the encoding", async () => {
  let hasReadMore = false;
  const typed = async function* (): AsyncIterable<Uint8Array> {
    yield Buffer.from("\n");
    hasReadMore = true;
    yield Buffer.from("x\n");
  };
  const lines = inputLines(typed());
  expect((await lines.next()).value).toEqual({ text: "", complete: true });
  expect(hasReadMore).toBe(false);
});

test("invalid UTF-8 bytes are preserved", async () => {
  const [[line]] = await linesOf(Buffer.from([0x6b, 0xff, 0xfe, 0x0a]), 2);
  expect([...bytesOf(line)]).toEqual([0x6b, 0xff, 0xfe]);
});

test("empty input yields no lines", async () => {
  expect(await linesOf(Buffer.alloc(0), 1)).toEqual([]);
});
