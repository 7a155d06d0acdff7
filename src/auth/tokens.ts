/** The interface of auth token providers. Simple tokens are stored by every member; JWTs are verified with a key. */
import { EtcdError } from "../wire/errors.ts";
import type { Caller } from "./caller.ts";

const scheme = "Bearer ";

/** Strips one `Bearer ` prefix from a token in gRPC metadata or an HTTP header. */
export function bareToken(text: string): string {
  return text.startsWith(scheme) ? text.slice(scheme.length) : text;
}

export interface TokenAssignment {
  readonly username: string;
  /** The auth revision as of the log entry that assigns the token. */
  readonly revision: number;
  /** Chosen by the member that proposed the entry. */
  readonly prefix: string;
  /** Index of the log entry before the one that assigns the token. */
  readonly index: number;
  /** Whether a client waits for the token on this member. */
  readonly isProposer: boolean;
}

export interface Tokens {
  /** Returns the random prefix for an Authenticate proposal; empty if this kind of token has none. */
  newPrefix(): string;
  /** Applies the entry that assigns a token. @returns the token; empty if no local client waits. @throws {EtcdError} */
  assign(assignment: TokenAssignment): string;
  /** The log index that must be applied before this member can validate the token; 0 if no wait is needed. */
  awaitedIndex(token: string): number;
  /** Returns the token's caller, or undefined if the token is invalid. @param revision - the current auth revision. */
  identify(token: string, revision: number): Caller | undefined;
  /** The user of a valid token. Unlike {@link identify}, it neither renews the token nor logs a rejection. */
  userOf(token: string): string | undefined;
  /** Invalidates the user's tokens. */
  invalidateUser(username: string): void;
  /** Invalidates all tokens, for example when authentication is disabled. */
  invalidateAll(): void;
}

/** `--auth-token=`: password authentication is disabled; users are identified by their certificates. */
export const noTokens: Tokens = {
  newPrefix: () => "",
  assign: () => {
    throw new EtcdError("authFailed");
  },
  awaitedIndex: () => 0,
  identify: () => undefined,
  userOf: () => undefined,
  invalidateUser: () => undefined,
  invalidateAll: () => undefined,
};
