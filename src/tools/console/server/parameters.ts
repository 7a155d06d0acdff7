/** The JSON body of an API request, read field by field. Every method throws {@link ApiError} for a wrong type. */
import type { ByteString } from "../api.ts";
import { ApiError } from "./api-error.ts";

export class Parameters {
  readonly #fields: Readonly<Record<string, unknown>>;

  constructor(body: Uint8Array) {
    let parsed: unknown;
    try {
      parsed = JSON.parse(new TextDecoder("utf-8", { fatal: true }).decode(body));
    } catch {
      throw new ApiError("invalid", "The request body is not JSON in UTF-8.");
    }
    if (typeof parsed !== "object" || parsed === null || Array.isArray(parsed)) {
      throw new ApiError("invalid", "The request body must be a JSON object.");
    }
    this.#fields = parsed as Record<string, unknown>;
  }

  text(name: string, fallback?: string): string {
    const value = this.#fields[name] ?? fallback;
    if (typeof value !== "string") throw invalid(name, "a string");
    return value;
  }

  bytes(name: string, fallback?: ByteString): ByteString {
    const value = this.text(name, fallback);
    if (/[\u0100-\uffff]/.test(value)) throw invalid(name, "a string with one character, up to U+00FF, per byte");
    return value;
  }

  key(): ByteString {
    const key = this.bytes("key");
    if (key === "") throw invalid("key", "at least one byte long");
    return key;
  }

  keys(name: string): ByteString[] {
    const value = this.#fields[name];
    if (Array.isArray(value) && value.every((key) => typeof key === "string" && /^[^\u0100-\uffff]+$/.test(key)))
      return value as ByteString[];
    throw invalid(name, "an array of keys");
  }

  count(name: string, fallback?: number): number {
    const value = this.#fields[name] ?? fallback;
    if (typeof value !== "number" || !Number.isSafeInteger(value) || value < 0) {
      throw invalid(name, "a non-negative integer");
    }
    return value;
  }

  flag(name: string): boolean {
    const value = this.#fields[name] ?? false;
    if (typeof value !== "boolean") throw invalid(name, "true or false");
    return value;
  }

  choice<const Choice extends string>(name: string, choices: readonly Choice[]): Choice {
    const choice = choices.find((each) => each === this.#fields[name]);
    if (choice === undefined) throw invalid(name, `one of ${choices.join(", ")}`);
    return choice;
  }
}

function invalid(name: string, expected: string): ApiError {
  return new ApiError("invalid", `"${name}" must be ${expected}.`);
}
