/** Reads the tokens of a well-formed JSON text, and reports errors with protojson's positions. */
import type { Steps, WorkMeter } from "../../base/steps.ts";

/** The JSON value does not match the message type. The error message is protojson's. */
export class JsonValueError extends Error {
  override readonly name = "JsonValueError";
}

export interface Token {
  readonly kind: "{" | "}" | "[" | "]" | "," | ":" | "string" | "number" | "null" | "bool";
  /** The token's source text. */
  readonly raw: string;
  readonly start: number;
}

export class JsonReader {
  readonly #json: Uint8Array;
  #position = 0;

  constructor(json: Uint8Array) {
    this.#json = json;
  }

  token(): Token {
    this.#skipSpace();
    const start = this.#position;
    const json = this.#json;
    const first = json[start];
    switch (first) {
      case 0x7b:
      case 0x7d:
      case 0x5b:
      case 0x5d:
      case 0x2c:
      case 0x3a: {
        this.#position++;
        const raw = String.fromCharCode(first);
        return { kind: raw as Token["kind"], raw, start };
      }
      case 0x22:
        this.#position = this.#endOfString(start);
        return { kind: "string", raw: this.#slice(start), start };
      default: {
        while (this.#position < json.length && !isDelimiter(json[this.#position])) this.#position++;
        const raw = this.#slice(start);
        if (raw === "null") return { kind: "null", raw, start };
        return { kind: raw === "true" || raw === "false" ? "bool" : "number", raw, start };
      }
    }
  }

  /** Unescapes a string token. @throws {JsonValueError} if it is not valid Unicode. */
  text(token: Token): string {
    const { raw } = token;
    if (raw.includes("\ufffd") && !isUtf8(this.#json.subarray(token.start))) {
      throw this.syntaxError(token, "invalid UTF-8 in string");
    }
    if (!raw.includes("\\")) return raw.slice(1, -1);
    const text = JSON.parse(raw) as string;
    const lone = /[\ud800-\udfff]/u.exec(text);
    if (lone !== null) {
      const code = lone[0].charCodeAt(0).toString(16);
      throw this.syntaxError(token, `invalid escape code "\\u${code}" in string`);
    }
    return text;
  }

  /** Consumes the token if it comes next. */
  skip(kind: "]" | "}" | ","): boolean {
    this.#skipSpace();
    if (this.#json[this.#position] !== kind.charCodeAt(0)) return false;
    this.#position++;
    return true;
  }

  skipNull(): boolean {
    this.#skipSpace();
    if (this.#json[this.#position] !== 0x6e) return false;
    this.#position += 4;
    return true;
  }

  /** Skips a value of any depth. */
  *skipValue(meter: WorkMeter): Steps<void> {
    let depth = 0;
    do {
      const { kind, raw } = this.token();
      if (kind === "{" || kind === "[") depth++;
      else if (kind === "}" || kind === "]") depth--;
      if (meter.spendBytes(raw.length)) yield;
    } while (depth > 0);
  }

  error({ start }: Token, text: string): JsonValueError {
    return new JsonValueError(`proto: (${this.#lineAndColumn(start)}): ${text}`);
  }

  syntaxError({ start }: Token, text: string): JsonValueError {
    return new JsonValueError(`proto: syntax error (${this.#lineAndColumn(start)}): ${text}`);
  }

  #lineAndColumn(position: number): string {
    let line = 1;
    let column = 1;
    for (let index = 0; index < position; index++) {
      const byte = this.#json[index];
      if (byte === 0x0a) {
        line++;
        column = 1;
      } else if ((byte & 0xc0) !== 0x80) {
        column++; // columns count code points
      }
    }
    return `line ${line}:${column}`;
  }

  #slice(start: number): string {
    const bytes = this.#json.subarray(start, this.#position);
    return Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length).toString();
  }

  #endOfString(start: number): number {
    for (let position = start + 1; ; position++) {
      const byte = this.#json[position];
      if (byte === 0x5c) position++;
      else if (byte === 0x22) return position + 1;
    }
  }

  #skipSpace(): void {
    while (this.#json[this.#position] <= 0x20) this.#position++;
  }
}

function isDelimiter(byte: number): boolean {
  return byte <= 0x20 || byte === 0x2c || byte === 0x7d || byte === 0x5d;
}

/** Whether the JSON string at the start of `bytes` is valid UTF-8, up to its closing quote. */
function isUtf8(bytes: Uint8Array): boolean {
  let end = 1;
  while (bytes[end] !== 0x22) end += bytes[end] === 0x5c ? 2 : 1;
  try {
    new TextDecoder("utf-8", { fatal: true }).decode(bytes.subarray(0, end));
    return true;
  } catch {
    return false;
  }
}
