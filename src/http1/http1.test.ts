import * as fc from "fast-check";
import { expect, test } from "vitest";
import { headBytesMax } from "./limits.ts";
import { BodyReader, requestFraming, responseFraming, writeChunkHeader, writeChunkTail, type Framing } from "./body.ts";
import { HeadReader, HttpSyntaxError } from "./head.ts";

function bytesOf(text: string): Uint8Array {
  return new Uint8Array(Buffer.from(text, "latin1"));
}

/** Feeds `bytes` in segments of `segmentBytes`. Returns the payload and the number of bytes consumed. */
function read(
  framing: Framing,
  bytes: Uint8Array,
  segmentBytes: number,
): { payload: string; taken: number; done: boolean } {
  const reader = new BodyReader(framing);
  let payload = "";
  let taken = 0;
  while (taken < bytes.length && !reader.done) {
    const segment = bytes.subarray(taken, taken + segmentBytes);
    const end = reader.push(segment, 0, (view) => (payload += Buffer.from(view).toString("latin1")));
    taken += end;
  }
  return { payload, taken, done: reader.done };
}

const sampleHead = "POST /raft?x=1 HTTP/1.1\r\nHost: a:2380\r\nX-Thing:  two words \r\nX-Thing: more\r\n\r\n";

test.each([
  ["with CRLF line endings", `${sampleHead}BODY`],
  ["with LF at the end of its lines", `${sampleHead.replaceAll("\r", "")}BODY`],
  ["with LF at the end of the last line", `${sampleHead.slice(0, -2)}\nBODY`],
  ["with empty lines in the body", `${sampleHead.replaceAll("\r", "")}BODY\r\n\r\n\n\n`],
])("a request head %s is parsed however it is split, and the body is not consumed", (_, text) => {
  const bytes = bytesOf(text);
  for (let segment = 1; segment <= bytes.length; segment++) {
    const reader = new HeadReader();
    let at = 0;
    for (;;) {
      const chunk = bytes.subarray(at, at + segment);
      const end = reader.push(chunk, 0);
      if (end >= 0) {
        expect(at + end).toBe(text.indexOf("BODY"));
        break;
      }
      at += chunk.length;
    }
    const head = reader.request();
    expect([head.method, head.target, head.minor]).toEqual(["POST", "/raft?x=1", 1]);
    expect(head.fields.get("x-thing")).toBe("two words, more");
  }
});

test("one reader parses consecutive response heads", () => {
  const reader = new HeadReader();
  const bytes = bytesOf("HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 204 No Content\r\nA: b\r\n\r\n");
  const first = reader.push(bytes, 0);
  expect(reader.response().status).toBe(100);
  expect(reader.push(bytes, first)).toBe(bytes.length);
  expect(reader.response()).toMatchObject({ status: 204, statusLine: "204 No Content" });
});

test("malformed and oversized request heads are rejected", () => {
  for (const text of [
    "GET /\r\n\r\n",
    "GET / HTTP/2.0\r\n\r\n",
    "GET / HTTP/1.1\r\nNo colon\r\n\r\n",
    "GET / HTTP/1.1\r\n folded: x\r\n\r\n",
    "G(T / HTTP/1.1\r\n\r\n",
  ]) {
    const reader = new HeadReader();
    expect(reader.push(bytesOf(text), 0)).toBe(text.length);
    expect(() => reader.request(), text).toThrow(HttpSyntaxError);
  }
  const endless = new HeadReader();
  expect(() => endless.push(new Uint8Array(headBytesMax + 1).fill(0x61), 0)).toThrow("head too large");
});

test("the body's framing follows from Transfer-Encoding, Content-Length and the status", () => {
  const fields = (...pairs: [string, string][]): Map<string, string> => new Map(pairs);
  expect(requestFraming(fields())).toEqual({ kind: "none" });
  expect(requestFraming(fields(["content-length", "5"]))).toEqual({ kind: "length", size: 5 });
  expect(requestFraming(fields(["transfer-encoding", "Chunked"], ["content-length", "5"]))).toEqual({
    kind: "chunked",
  });
  expect(responseFraming(200, fields())).toEqual({ kind: "close" });
  expect(responseFraming(204, fields(["content-length", "5"]))).toEqual({ kind: "none" });
  for (const bad of ["-1", "0x5", "5, 6", "", "9999999999999999"]) {
    expect(() => requestFraming(fields(["content-length", bad])), bad).toThrow(HttpSyntaxError);
  }
  expect(() => requestFraming(fields(["transfer-encoding", "gzip"]))).toThrow(HttpSyntaxError);
});

test("chunked encoding round-trips however the input is split", async () => {
  const payloads = fc.array(fc.string({ unit: "binary-ascii", minLength: 1, maxLength: 400 }), { maxLength: 6 });
  await fc.assert(
    fc.property(payloads, fc.integer({ min: 1, max: 50 }), (texts, segmentBytes) => {
      const chunks = texts.map((text) => {
        const buffer = new Uint8Array(10 + text.length + 2);
        buffer.set(bytesOf(text), 10);
        const start = writeChunkHeader(text.length, buffer, 10);
        return buffer.subarray(start, writeChunkTail(buffer, 10 + text.length));
      });
      const bytes = new Uint8Array(Buffer.concat([...chunks, bytesOf("0\r\n\r\n"), bytesOf("NEXT")]));
      const { payload, taken, done } = read({ kind: "chunked" }, bytes, segmentBytes);
      expect([payload, taken, done]).toEqual([texts.join(""), bytes.length - 4, true]);
    }),
  );
});

test("chunk extensions and trailers are ignored", () => {
  const text = "3;name=value\r\nabc\r\n2 \r\nde\r\n0\r\nTrailer: x\r\nOther: y\r\n\r\nNEXT";
  for (let segment = 1; segment < text.length; segment++) {
    expect(read({ kind: "chunked" }, bytesOf(text), segment)).toEqual({
      payload: "abcde",
      taken: text.length - 4,
      done: true,
    });
  }
});

test("malformed chunks are rejected", () => {
  for (const text of ["\r\n", "x\r\n", "3\r\nabcd\r\n", "fffffffffffff\r\n", `3;${"e".repeat(5000)}`]) {
    expect(() => read({ kind: "chunked" }, bytesOf(text), 3), text.slice(0, 20)).toThrow(HttpSyntaxError);
  }
});

test("a fixed-length body ends at its length, and a close-delimited body stays open", () => {
  expect(read({ kind: "length", size: 3 }, bytesOf("abcNEXT"), 2)).toEqual({ payload: "abc", taken: 3, done: true });
  expect(read({ kind: "close" }, bytesOf("abc"), 2)).toEqual({ payload: "abc", taken: 3, done: false });
  expect(new BodyReader({ kind: "length", size: 0 }).done).toBe(true);
});
