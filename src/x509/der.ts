/**
 * A DER (X.690) reader. Each element is
 *
 *     tag (1 byte) | length (1 byte below 128; else 0x80 + count, then count bytes) | content
 *
 * It is exactly as strict as Go's (golang.org/x/crypto/cryptobyte): minimal lengths only, and no multi-byte tags. Input
 * that only one of the two parsers accepts could bypass the other's checks.
 */
import { CertificateError } from "./certificate-error.ts";

export const tag = {
  boolean: 0x01,
  integer: 0x02,
  bitString: 0x03,
  octetString: 0x04,
  null: 0x05,
  objectIdentifier: 0x06,
  utcTime: 0x17,
  generalizedTime: 0x18,
  sequence: 0x30,
  set: 0x31,
} as const;

/** The context-specific tag `[number]`. */
export function contextTag(number: number, form: "constructed" | "primitive"): number {
  return (form === "constructed" ? 0xa0 : 0x80) | number;
}

export interface Element {
  readonly tag: number;
  readonly content: Uint8Array;
  /** The complete encoding, including tag and length. */
  readonly whole: Uint8Array;
}

/** Reads consecutive elements. All results are views of the input. */
export class DerReader {
  readonly #bytes: Uint8Array;
  readonly #errorMessage: string;
  #offset = 0;

  /** @param errorMessage - the message of the error thrown for a malformed or unexpected element. */
  constructor(bytes: Uint8Array, errorMessage: string) {
    this.#bytes = bytes;
    this.#errorMessage = errorMessage;
  }

  get isEmpty(): boolean {
    return this.#offset === this.#bytes.length;
  }

  /** Whether the next element has this tag. */
  hasNext(expectedTag: number): boolean {
    return !this.isEmpty && this.#bytes[this.#offset] === expectedTag;
  }

  /** @throws {CertificateError} */
  any(): Element {
    const [bytes, start] = [this.#bytes, this.#offset];
    if (start + 2 > bytes.length || (bytes[start] & 0x1f) === 0x1f) throw this.error();
    let length = bytes[start + 1];
    let offset = start + 2;
    if (length >= 0x80) {
      const count = length & 0x7f;
      if (count === 0 || count > 4 || offset + count > bytes.length || bytes[offset] === 0) throw this.error();
      length = 0;
      for (let index = 0; index < count; index++) length = length * 256 + bytes[offset++];
      if (length < 0x80) throw this.error();
    }
    const end = offset + length;
    if (end > bytes.length) throw this.error();
    this.#offset = end;
    return { tag: bytes[start], content: bytes.subarray(offset, end), whole: bytes.subarray(start, end) };
  }

  /** @throws {CertificateError} if the next element is missing or has another tag. */
  element(expectedTag: number): Element {
    if (!this.hasNext(expectedTag)) throw this.error();
    return this.any();
  }

  content(expectedTag: number): Uint8Array {
    return this.element(expectedTag).content;
  }

  /** A reader for the content of the next element. @param errorMessage - defaults to this reader's. */
  inside(expectedTag: number, errorMessage = this.#errorMessage): DerReader {
    return new DerReader(this.content(expectedTag), errorMessage);
  }

  optional(expectedTag: number): Uint8Array | undefined {
    return this.hasNext(expectedTag) ? this.content(expectedTag) : undefined;
  }

  boolean(): boolean {
    const content = this.content(tag.boolean);
    if (content.length !== 1 || (content[0] !== 0 && content[0] !== 0xff)) throw this.error();
    return content[0] === 0xff;
  }

  /** @param expectedTag - for an implicitly tagged integer. @returns the minimal two's complement encoding. */
  integer(expectedTag: number = tag.integer): Uint8Array {
    const content = this.content(expectedTag);
    const [first, second] = content;
    const isPadded = content.length > 1 && ((first === 0 && second < 0x80) || (first === 0xff && second >= 0x80));
    if (content.length === 0 || isPadded) throw this.error();
    return content;
  }

  /** A signed integer of at most 64 bits. */
  int64(expectedTag?: number): bigint {
    const bytes = this.integer(expectedTag);
    if (bytes.length > 8) throw this.error();
    return BigInt.asIntN(8 * bytes.length, unsigned(bytes));
  }

  /** Dotted decimal. */
  objectIdentifier(): string {
    const content = this.content(tag.objectIdentifier);
    const numbers: number[] = [];
    let value = 0;
    let start = 0;
    for (const [index, byte] of content.entries()) {
      if ((index === start && byte === 0x80) || value >= 2 ** 24) throw this.error();
      value = value * 128 + (byte & 0x7f);
      if (byte >= 0x80) continue;
      numbers.push(value);
      value = 0;
      start = index + 1;
    }
    if (numbers.length === 0 || start !== content.length) throw this.error();
    const [first] = numbers.splice(0, 1);
    const arc = Math.min(2, Math.floor(first / 40));
    return [arc, first - 40 * arc, ...numbers].join(".");
  }

  /** The unused bits at the end must be zero. */
  bitString(): { readonly bytes: Uint8Array; readonly unusedBits: number } {
    const content = this.content(tag.bitString);
    const [unusedBits] = content;
    const bytes = content.subarray(1);
    const last = bytes.at(-1);
    const hasBadPadding = last === undefined ? unusedBits !== 0 : (last & ((1 << unusedBits) - 1)) !== 0;
    if (content.length === 0 || unusedBits > 7 || hasBadPadding) throw this.error();
    return { bytes, unusedBits };
  }

  /** UTCTime or GeneralizedTime, in Unix milliseconds. */
  time(): number {
    const isUtcTime = this.hasNext(tag.utcTime);
    const text = Buffer.from(this.content(isUtcTime ? tag.utcTime : tag.generalizedTime)).toString("latin1");
    const parts = (isUtcTime ? utcTime : generalizedTime).exec(text);
    if (parts === null) throw this.error();
    const [year, month, day, hour, minute, second = 0] = parts
      .slice(1, 7)
      .map((part) => part && Number(part)) as number[];
    const date = new Date(0);
    date.setUTCFullYear(isUtcTime ? year + (year < 50 ? 2000 : 1900) : year, month - 1, day);
    date.setUTCHours(hour, minute, second);
    const isValidDate =
      date.getUTCMonth() === month - 1 && date.getUTCDate() === day && hour < 24 && minute < 60 && second < 60;
    if (!isValidDate) throw this.error();
    return date.getTime() - this.#offsetMs(parts[7]);
  }

  error(): CertificateError {
    return new CertificateError(this.#errorMessage);
  }

  /** @param zone - `Z` or an offset such as `+0130`. A zero offset must be written as `Z`. */
  #offsetMs(zone: string): number {
    if (zone === "Z") return 0;
    const [hours, minutes] = [Number(zone.slice(1, 3)), Number(zone.slice(3))];
    if (hours > 24 || minutes >= 60 || hours + minutes === 0) throw this.error();
    return (zone.startsWith("-") ? -1 : 1) * (hours * 60 + minutes) * 60_000;
  }
}

/** RFC 5280 requires seconds and `Z`, but Go is more lenient for compatibility. */
const utcTime = /^(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)?(Z|[+-]\d{4})$/;
const generalizedTime = /^(\d{4})(\d\d)(\d\d)(\d\d)(\d\d)(\d\d)(Z|[+-]\d{4})$/;

/** @param bytes - big-endian. */
export function unsigned(bytes: Uint8Array): bigint {
  return BigInt(`0x0${Buffer.from(bytes).toString("hex")}`);
}
