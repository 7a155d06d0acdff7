/**
 * Finds PEM blocks (RFC 7468) in a file as Go does, ignoring surrounding text, spaces and blocks of other types. It
 * also accepts the encodings in which editors save text, whereas Go misses the first block after a byte-order mark and
 * all blocks in UTF-16.
 *
 *     -----BEGIN CERTIFICATE-----
 *     Name: value                    optional headers
 *
 *     base64
 *     -----END CERTIFICATE-----
 */
import { pemText } from "../base/user-text.ts";

export interface PemBlock {
  /** `CERTIFICATE`, `PRIVATE KEY`, ... */
  readonly type: string;
  /** The raw header lines; empty if there are none. */
  readonly headers: string;
  readonly bytes: Uint8Array;
}

/** Matches from a BEGIN line to the next END line. A BEGIN line without an END line is treated as text. */
const block = /^-----BEGIN ([^\n]*?)-----[ \t]*\n((?:(?!-----(?:BEGIN|END) )[^\n]*\n)*)-----END \1-----[ \t]*$/gm;
const headerLines = /^(?:[^\n]*:[^\n]*\n)*/;
const base64 = /^[A-Za-z0-9+/]*={0,2}$/;

export function pemBlocks(file: Uint8Array): PemBlock[] {
  const blocks: PemBlock[] = [];
  for (const [, type, content] of pemText(file).matchAll(block)) {
    const headers = headerLines.exec(content)?.[0] ?? "";
    const encoded = content.slice(headers.length).replace(/[ \t\n]/g, "");
    if (encoded.length % 4 === 0 && base64.test(encoded))
      blocks.push({ type, headers, bytes: Buffer.from(encoded, "base64") });
  }
  return blocks;
}

export function toPem(bytes: Uint8Array, type = "CERTIFICATE"): string {
  const lines = Buffer.from(bytes)
    .toString("base64")
    .replace(/.{64}(?=.)/g, "$&\n");
  return `-----BEGIN ${type}-----\n${lines}\n-----END ${type}-----\n`;
}
