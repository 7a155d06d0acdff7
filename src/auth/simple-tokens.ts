/**
 * Simple tokens have the form `<16 random letters>.<log index>`, where the index is that of the entry before the
 * Authenticate entry. Every member applies that entry and keeps the token in memory. A token expires one TTL after its
 * last use and does not survive a restart.
 *
 * Every use moves a token to the end of the map, so the oldest come first and expiry needs no timer: each lookup or
 * addition removes expired tokens. Source: etcd server/auth/simple_token.go.
 */
import type { Caller } from "./caller.ts";
import type { TokenAssignment, Tokens } from "./tokens.ts";

const letters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ";
const prefixLength = 16;
/** Random bytes from this value up are discarded to avoid modulo bias. */
const unbiasedByteLimit = 256 - (256 % letters.length);
const defaultTtlMs = 300_000;

export interface SimpleTokensOptions {
  /** `--auth-token-ttl`; 0 means 300 s. */
  readonly ttlMs: number;
  /** Monotonic milliseconds. */
  readonly now: () => number;
  readonly randomBytes: (length: number) => Uint8Array;
}

interface TokenEntry {
  readonly username: string;
  expiresMs: number;
}

export class SimpleTokens implements Tokens {
  readonly #options: SimpleTokensOptions;
  readonly #ttlMs: number;
  /** Invariant: ascending by expiry. */
  readonly #entries = new Map<string, TokenEntry>();

  constructor(options: SimpleTokensOptions) {
    this.#options = options;
    this.#ttlMs = options.ttlMs > 0 ? options.ttlMs : defaultTtlMs;
  }

  get count(): number {
    return this.#entries.size;
  }

  newPrefix(): string {
    let prefix = "";
    while (prefix.length < prefixLength) {
      for (const byte of this.#options.randomBytes(prefixLength - prefix.length)) {
        if (byte < unbiasedByteLimit) prefix += letters[byte % letters.length];
      }
    }
    return prefix;
  }

  assign({ username, prefix, index }: TokenAssignment): string {
    const nowMs = this.#options.now();
    this.#dropExpired(nowMs);
    const token = `${prefix}.${index}`;
    this.#entries.set(token, { username, expiresMs: nowMs + this.#ttlMs });
    return token;
  }

  awaitedIndex(token: string): number {
    if (this.#entries.has(token)) return 0;
    const index = indexOf(token);
    return index === 0 ? 0 : index + 1;
  }

  identify(token: string, revision: number): Caller | undefined {
    const nowMs = this.#options.now();
    this.#dropExpired(nowMs);
    const entry = this.#entries.get(token);
    if (entry === undefined) return undefined;
    entry.expiresMs = nowMs + this.#ttlMs;
    this.#entries.delete(token);
    this.#entries.set(token, entry);
    return { username: entry.username, revision };
  }

  userOf(token: string): string | undefined {
    const entry = this.#entries.get(token);
    return entry !== undefined && entry.expiresMs > this.#options.now() ? entry.username : undefined;
  }

  invalidateUser(username: string): void {
    for (const [token, entry] of this.#entries) if (entry.username === username) this.#entries.delete(token);
  }

  invalidateAll(): void {
    this.#entries.clear();
  }

  #dropExpired(nowMs: number): void {
    for (const [token, { expiresMs }] of this.#entries) {
      if (expiresMs > nowMs) return;
      this.#entries.delete(token);
    }
  }
}

/** Returns the log index in a token, or 0 if the token is malformed. */
function indexOf(token: string): number {
  const dot = token.indexOf(".");
  const digits = token.slice(dot + 1);
  if (dot < 0 || digits.length > 15 || !/^\d+$/.test(digits)) return 0;
  return Number(digits);
}
