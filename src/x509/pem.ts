/**
 * PEM (RFC 7468) as Go finds it in files: text around the blocks, spaces and blocks of other kinds do no harm. Nor does any
 * way in which editors save text; Go loses the first block to a byte-order mark, and all of them to UTF-16.
 *
 *     -----BEGIN CERTIFICATE-----
 *     Name: value                    headers, seldom
 *
 *     base64
 *     -----END CERTIFICATE-----
 */
import { pemText } from "../base/user-text.ts";

export interface PemBlock {
  /** `CERTIFICATE`, `PRIVATE KEY`, ... */
  readonly type: string;
  /** As written; empty without. */
  readonly headers: string;
  readonly bytes: Uint8Array;
}

/** From a line that begins a block to the next that ends one; a line that begins a block without an end is text. */
const block = /^-----BEGIN ([^\n]*?)-----[ \t]*\n((?:(?!-----(?:BEGIN|END) )[^\n]*\n)*)-----END \1-----[ \t]*$/gm;
const headerLines = /^(?:[^\n]*:[^\n]*\n)*/;
const base64 = /^[A-Za-z0-9+/]*={0,2}$/;

export function pemBlocks(file: Uint8Array): PemBlock[] {
  const blocks: PemBlock[] = [];
  for (const [, type, content] of pemText(file).matchAll(block)) {
    const headers = headerLines.exec(content)?.[0] ?? "";
    const written = content.slice(headers.length).replace(/[ \t\n]/g, "");
    if (written.length % 4 === 0 && base64.test(written))
      blocks.push({ type, headers, bytes: Buffer.from(written, "base64") });
  }
  return blocks;
}

/** @param type - default: a certificate. */
export function toPem(bytes: Uint8Array, type = "CERTIFICATE"): string {
  const lines = Buffer.from(bytes)
    .toString("base64")
    .replace(/.{64}(?=.)/g, "$&\n");
  return `-----BEGIN ${type}-----\n${lines}\n-----END ${type}-----\n`;
}
