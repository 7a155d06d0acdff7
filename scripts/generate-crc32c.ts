// Writes src/base/crc32c-code.ts: the inner loops of CRC-32C in WebAssembly. `update` is the table algorithm of
// crc32c.ts, two to three times as fast as JavaScript; `fold` needs no tables and is four times as fast again.
//
// A CRC is the remainder of the message, read as a polynomial over GF(2), divided by the generator polynomial. Adding a
// multiple of the generator does not change the remainder. With y = x^128 (one 16-byte step), this is such a multiple:
//
//     y^79 + y^75 + y^71 + y^58 + y^18 + y^12 + y + 1
//
// So a 16-byte block can be removed by XORing it into the blocks 4, 8, 21, 61, 67, 78 and 79 steps later. Folding from
// the front reduces a message to its last 79 steps, and only those need the tables. The multiple has few terms (few
// XORs) and a low degree (a short remainder). See S. Russell, "Chorba: A novel CRC32 implementation" (2024).
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import loadWabt from "wabt";
import { root } from "./setup.ts";

const stepBytes = 16;
const distances = [4, 8, 21, 61, 67, 78, 79];
/** The length of the tail that remains after folding. */
const restBytes = Math.max(...distances) * stepBytes;

/** The contribution of byte `index` of a step: its entry in the table for the number of bytes that follow it. */
function entryFor(index: number): string {
  const [word, shift] = [index < 8 ? "$first" : "$second", (index % 8) * 8 - 2];
  const offset =
    shift < 0 ? `(i64.shl (local.get ${word}) (i64.const 2))` : `(i64.shr_u (local.get ${word}) (i64.const ${shift}))`;
  return `(i32.load offset=${(15 - index) * 1024} (i32.and (i32.wrap_i64 ${offset}) (i32.const 0x3fc)))`;
}

/** Combines the terms as a balanced tree, so that the processor can evaluate them in parallel. */
function sum(operation: string, terms: readonly string[]): string {
  if (terms.length === 1) return terms[0];
  const middle = terms.length >> 1;
  return `(${operation} ${sum(operation, terms.slice(0, middle))} ${sum(operation, terms.slice(middle))})`;
}

/** Loads the blocks that are folded into the step at `$window + restBytes`. */
const folded = distances.map(
  (distance) => `(v128.load offset=${restBytes - distance * stepBytes} (local.get $window))`,
);

// `fold` needs restBytes of zeros before `$at`, as much free space after `$end`, and a longer input than that. It
// overwrites the input.
const source = `
(module
  (memory (export "memory") 2)
  (func $update (export "update") (param $crc i32) (param $at i32) (param $end i32) (result i32)
    (local $first i64) (local $second i64)
    (loop $next
      (local.set $first (i64.xor (i64.load (local.get $at)) (i64.extend_i32_u (local.get $crc))))
      (local.set $second (i64.load offset=8 (local.get $at)))
      (local.set $crc ${sum(
        "i32.xor",
        Array.from({ length: 16 }, (_, index) => entryFor(index)),
      )})
      (br_if $next (i32.lt_u (local.tee $at (i32.add (local.get $at) (i32.const ${stepBytes}))) (local.get $end))))
    (local.get $crc))
  (func (export "fold") (param $crc i32) (param $at i32) (param $end i32) (result i32)
    (local $window i32) (local $rest i32) (local $restEnd i32)
    (i32.store (local.get $at) (i32.xor (i32.load (local.get $at)) (local.get $crc)))
    (local.set $window (i32.sub (local.get $at) (i32.const ${restBytes})))
    (local.set $rest (i32.sub (local.get $end) (i32.const ${restBytes})))
    (loop $next
      (v128.store offset=${restBytes} (local.get $window)
        ${sum("v128.xor", [`(v128.load offset=${restBytes} (local.get $window))`, ...folded])})
      (local.set $window (i32.add (local.get $window) (i32.const ${stepBytes})))
      (br_if $next (i32.lt_u (i32.add (local.get $window) (i32.const ${restBytes})) (local.get $rest))))
    ;; The tail is not folded further: move it after the input, zero its old position, and accumulate there.
    (memory.copy (local.get $end) (local.get $rest) (i32.const ${restBytes}))
    (memory.fill (local.get $rest) (i32.const 0) (i32.const ${restBytes}))
    (local.set $rest (local.get $end))
    (local.set $restEnd (i32.add (local.get $end) (i32.const ${restBytes})))
    (loop $next
      (v128.store (local.get $rest) ${sum("v128.xor", ["(v128.load (local.get $rest))", ...folded])})
      (local.set $window (i32.add (local.get $window) (i32.const ${stepBytes})))
      (br_if $next (i32.lt_u (local.tee $rest (i32.add (local.get $rest) (i32.const ${stepBytes}))) (local.get $restEnd))))
    (call $update (i32.const 0) (local.get $end) (local.get $restEnd))))`;

const wabt = await loadWabt();
const features = { simd: true, bulk_memory: true };
const { buffer } = wabt.parseWat("crc32c.wat", source, features).toBinary({});
const lines = Buffer.from(buffer)
  .toString("base64")
  .match(/.{1,120}/g)!
  .map((line) => `  ${JSON.stringify(line)}`);
writeFileSync(
  join(root, "src", "base", "crc32c-code.ts"),
  `/** Written by scripts/generate-crc32c.ts (\`npm run generate\`). */
/** Bytes that \`fold\` needs before and after its input. The input must be longer than this. */
export const foldRestBytes = ${restBytes};
export const crc32cCode: string =
${lines.join(" +\n")};
`,
);
