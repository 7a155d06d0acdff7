/** A growing buffer into which JSON records are encoded without intermediate strings. Its content is printable ASCII. */

const initialBytes = 64 * 1024;
/** The JSON form of `\xNN`. */
const escapedBytesMax = 5;
const [quote, backslash, zero, letterX] = [0x22, 0x5c, 0x30, 0x78];
const hexDigits = ascii("0123456789abcdef");

export function ascii(text: string): Uint8Array {
  return Uint8Array.from(Buffer.from(text, "latin1"));
}

export class RecordBuffer {
  /** May be reduced to discard the end. */
  length = 0;
  #bytes: Uint8Array;

  constructor(capacity = initialBytes) {
    this.#bytes = new Uint8Array(capacity);
  }

  /** A view, valid until the next change. */
  get content(): Uint8Array {
    return this.#bytes.subarray(0, this.length);
  }

  /** Empties the buffer, and releases the memory of an earlier backlog. */
  clear(): void {
    if (this.#bytes.length > 8 * Math.max(initialBytes, this.length)) this.#bytes = new Uint8Array(initialBytes);
    this.length = 0;
  }

  append(fragment: Uint8Array): void {
    this.#reserve(fragment.length).set(fragment, this.length);
    this.length += fragment.length;
  }

  /** @param json - ASCII. */
  text(json: string): void {
    const bytes = this.#reserve(json.length);
    for (let index = 0; index < json.length; index++) bytes[this.length++] = json.charCodeAt(index);
  }

  /** @param value - a non-negative safe integer. */
  integer(value: number): void {
    let digits = 1;
    for (let limit = 10; limit <= value; limit *= 10) digits++;
    const bytes = this.#reserve(digits);
    for (let at = this.length + digits - 1, rest = value; at >= this.length; at--) {
      const next = Math.floor(rest / 10);
      bytes[at] = zero + (rest - next * 10);
      rest = next;
    }
    this.length += digits;
  }

  /**
   * The content of a JSON string. After JSON decoding, a backslash reads `\\`, and a byte that is not printable ASCII
   * reads `\xNN`. The text is therefore reversible, and safe to print in a terminal.
   */
  escaped(source: Uint8Array, bytesMax: number): void {
    const count = Math.min(source.length, bytesMax);
    const bytes = this.#reserve(count * escapedBytesMax);
    let at = this.length;
    for (let index = 0; index < count; index++) {
      const byte = source[index];
      if (byte < 0x20 || byte > 0x7e) {
        bytes[at++] = backslash;
        bytes[at++] = backslash;
        bytes[at++] = letterX;
        bytes[at++] = hexDigits[byte >> 4];
        bytes[at++] = hexDigits[byte & 15];
        continue;
      }
      if (byte === quote) bytes[at++] = backslash;
      else if (byte === backslash) bytes.fill(backslash, at, (at += 3));
      bytes[at++] = byte;
    }
    this.length = at;
    // No content has this form, because its backslashes are doubled.
    if (count < source.length) this.text("\\\\...");
  }

  #reserve(count: number): Uint8Array {
    if (this.length + count > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(this.length + count, 2 * this.#bytes.length));
      larger.set(this.content);
      this.#bytes = larger;
    }
    return this.#bytes;
  }
}

/** Keys and texts are cut at this length. */
export const textBytesMax = 512;

const scratch = new RecordBuffer(0);

/** A JSON string, escaped as by {@link RecordBuffer.escaped}. For use off the hot path. */
export function quoted(value: Uint8Array | string, bytesMax: number = textBytesMax): string {
  scratch.length = 0;
  scratch.escaped(typeof value === "string" ? Buffer.from(value.slice(0, bytesMax + 1)) : value, bytesMax);
  return `"${Buffer.from(scratch.content).toString("latin1")}"`;
}
