/**
 * Simple tokens have the form `<16 random letters>.<log index>`, where the index is that of the entry before the
 * Authenticate entry. Every member applies that entry and keeps the token in memory. A token expires one TTL after its
 * last use and does not survive a restart.
 *
 * Every use moves a token to the end of a linked list, so the oldest come first and expiry needs no timer: each lookup or
 * addition removes expired tokens. A Map's own order would make a use cost time in proportion to the number of tokens,
 * because V8 steps over deleted entries until it rehashes. Source: etcd server/auth/simple_token.go.
 */
import { ShardedMap } from "../base/sharded-map.ts";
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
  readonly token: string;
  readonly username: string;
  expiresMs: number;
  older: TokenEntry | undefined;
  newer: TokenEntry | undefined;
}

export class SimpleTokens implements Tokens {
  readonly #options: SimpleTokensOptions;
  readonly #ttlMs: number;
  #entries = new ShardedMap<string, TokenEntry>();
  /** The ends of the list of all entries. Invariant: it is ascending by expiry. */
  #oldest: TokenEntry | undefined;
  #newest: TokenEntry | undefined;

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
    const replaced = this.#entries.get(token);
    if (replaced !== undefined) this.#unlink(replaced);
    const entry = { token, username, expiresMs: nowMs + this.#ttlMs, older: undefined, newer: undefined };
    this.#entries.set(token, entry);
    this.#append(entry);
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
    this.#unlink(entry);
    this.#append(entry);
    return { username: entry.username, revision };
  }

  userOf(token: string): string | undefined {
    const entry = this.#entries.get(token);
    return entry !== undefined && entry.expiresMs > this.#options.now() ? entry.username : undefined;
  }

  invalidateUser(username: string): void {
    for (const entry of this.#entries.values()) if (entry.username === username) this.#remove(entry);
  }

  invalidateAll(): void {
    this.#entries = new ShardedMap();
    this.#oldest = undefined;
    this.#newest = undefined;
  }

  #dropExpired(nowMs: number): void {
    while (this.#oldest !== undefined && this.#oldest.expiresMs <= nowMs) this.#remove(this.#oldest);
  }

  #remove(entry: TokenEntry): void {
    this.#entries.delete(entry.token);
    this.#unlink(entry);
  }

  #unlink({ older, newer }: TokenEntry): void {
    if (older === undefined) this.#oldest = newer;
    else older.newer = newer;
    if (newer === undefined) this.#newest = older;
    else newer.older = older;
  }

  #append(entry: TokenEntry): void {
    entry.older = this.#newest;
    entry.newer = undefined;
    if (this.#newest === undefined) this.#oldest = entry;
    else this.#newest.newer = entry;
    this.#newest = entry;
  }
}

/** Returns the log index in a token, or 0 if the token is malformed. */
function indexOf(token: string): number {
  const dot = token.indexOf(".");
  const digits = token.slice(dot + 1);
  if (dot < 0 || digits.length > 15 || !/^\d+$/.test(digits)) return 0;
  return Number(digits);
}
