/**
 * bcrypt of arbitrary bytes, as source text, so that a thread can run it from the sources, a bundle and a single executable alike.
 *
 * bcryptjs takes only text, which it encodes as UTF-8, while etcd up to 3.6 hashes any bytes. So that one step is replaced.
 * The libraries that take bytes are native code, or differ from Go's bcrypt for some passwords with the byte 0xff.
 */
import { readFileSync } from "node:fs";
import { createRequire } from "node:module";
import { assert } from "../../base/assert.ts";

/** @param password - one character for each byte. */
export type Bcrypt = (password: string, salt: string) => string;

/** The source of bcryptjs as a CommonJS module, injected by the bundler. */
declare const bundledBcrypt: string | undefined;

/** An expression whose value is a {@link Bcrypt}. */
export function bcryptExpression(): string {
  const source =
    typeof bundledBcrypt === "string"
      ? bundledBcrypt
      : readFileSync(createRequire(import.meta.url).resolve("bcryptjs"), "utf8");
  const parts = source.split("utf8Array(password)");
  assert(parts.length === 2, "bcryptjs encodes the password in one place");
  const library = parts.join("Array.from(password, (byte) => byte.charCodeAt(0))");
  // The library imports only a source of randomness, which it needs to draw a salt itself.
  return `((module, exports, require) => {\n${library}\n;return module.exports.hashSync; })({ exports: {} }, {}, () => ({}))`;
}
