/**
 * JSON Web Tokens: signed by the member that receives Authenticate, verified by any member with the key. The claims are the
 * user name, the auth revision and the expiry time; a token with an older revision is invalid.
 *
 *     base64url({"alg":"RS256","typ":"JWT"}) . base64url({"exp":…,"revision":…,"username":…}) . base64url(signature)
 *
 * Verified tokens are cached, so that a client pays for the signature once, not with every request. Source: RFC 7519;
 * etcd server/auth/jwt.go.
 */
import { constants, createHmac, type KeyObject, sign, timingSafeEqual, verify } from "node:crypto";
import type { Caller } from "../../auth/caller.ts";
import type { TokenAssignment, Tokens } from "../../auth/tokens.ts";
import { EtcdError } from "../../wire/errors.ts";

/** Size of the cache of verified tokens. The oldest entry is evicted first. */
const cacheSizeMax = 4_096;
/** A longer token cannot be valid: the claims are a name and two numbers. */
const tokenLengthMax = 16 * 1024;

/** A parsed signing method name, such as `RS256`. */
export interface SignMethod {
  readonly name: string;
  readonly family: "RS" | "PS" | "ES" | "HS" | "EdDSA";
  /** Empty for EdDSA. */
  readonly hash: string;
}

/** @returns undefined for an unknown method. */
export function signMethod(name: string): SignMethod | undefined {
  if (name === "EdDSA") return { name, family: "EdDSA", hash: "" };
  const [, family, bits] = /^(RS|PS|ES|HS)(256|384|512)$/.exec(name) ?? [];
  return family === undefined ? undefined : { name, family: family as SignMethod["family"], hash: `sha${bits}` };
}

export interface JwtTokensOptions {
  readonly method: SignMethod;
  /** The secret for HS, otherwise a private key. Undefined if this member can only verify. */
  readonly signingKey: KeyObject | undefined;
  /** The secret for HS, otherwise the public key. */
  readonly verifyingKey: KeyObject;
  readonly ttlMs: number;
  /** Milliseconds since 1970. */
  readonly now: () => number;
  /** Receives etcd's message for a rejected token, which helps to find members with different keys or clocks. */
  readonly onRejected: (reason: string) => void;
}

interface Verified extends Caller {
  /** Unix time; Infinity if the token has no expiry. */
  readonly expiresMs: number;
}

export class JwtTokens implements Tokens {
  readonly #options: JwtTokensOptions;
  readonly #header: string;
  readonly #verified = new Map<string, Verified>();

  constructor(options: JwtTokensOptions) {
    this.#options = options;
    this.#header = encode({ alg: options.method.name, typ: "JWT" });
  }

  newPrefix(): string {
    return "";
  }

  assign({ username, revision, isProposer }: TokenAssignment): string {
    // Every member applies the entry, but only the proposer has a client waiting for the token.
    if (!isProposer) return "";
    const { signingKey, ttlMs, now } = this.#options;
    if (signingKey === undefined) throw new EtcdError("verifyOnlyKey");
    const exp = Math.floor((now() + ttlMs) / 1000);
    const text = `${this.#header}.${encode({ exp, revision, username })}`;
    return `${text}.${this.#sign(text, signingKey).toString("base64url")}`;
  }

  awaitedIndex(): number {
    return 0;
  }

  identify(token: string): Caller | undefined {
    const result = this.#verified.get(token) ?? this.#verify(token);
    const isVerified = typeof result !== "string";
    if (isVerified && result.expiresMs > this.#options.now()) return result;
    this.#options.onRejected(isVerified ? "token has invalid claims: token is expired" : result);
    return undefined;
  }

  userOf(token: string): string | undefined {
    const result = this.#verified.get(token) ?? this.#verify(token);
    return typeof result !== "string" && result.expiresMs > this.#options.now() ? result.username : undefined;
  }

  /** A no-op: changing a user changes the auth revision, which invalidates the token. */
  invalidateUser(): void {
    return undefined;
  }

  invalidateAll(): void {
    this.#verified.clear();
  }

  /** @returns the reason if the token is rejected. */
  #verify(token: string): Verified | string {
    if (token.length > tokenLengthMax) return "token is malformed: it is too long";
    const [header, claims, signature, ...rest] = token.split(".");
    if (signature === undefined || rest.length > 0) {
      return "token is malformed: token contains an invalid number of segments";
    }
    if (![header, claims, signature].every((part) => /^[\w-]*$/.test(part))) {
      return "token is malformed: illegal base64 data";
    }
    if (decode(header)?.["alg"] !== this.#options.method.name) {
      return "token is unverifiable: error while executing keyfunc: invalid signing method";
    }
    if (!this.#hasValidSignature(`${header}.${claims}`, Buffer.from(signature, "base64url"))) {
      return "token signature is invalid: signature is invalid";
    }
    const verified = readClaims(decode(claims), this.#options.now());
    if (typeof verified === "string") return `token has invalid claims: ${verified}`;
    if (this.#verified.size >= cacheSizeMax) this.#verified.delete(this.#verified.keys().next().value ?? "");
    this.#verified.set(token, verified);
    return verified;
  }

  #sign(text: string, key: KeyObject): Buffer {
    const { family, hash } = this.#options.method;
    const data = Buffer.from(text);
    switch (family) {
      case "HS":
        return createHmac(hash, key).update(data).digest();
      case "PS":
        return sign(hash, data, { key, ...pss, saltLength: constants.RSA_PSS_SALTLEN_DIGEST });
      case "ES":
        return sign(hash, data, { key, dsaEncoding: "ieee-p1363" });
      case "EdDSA":
        return sign(null, data, key);
      default:
        return sign(hash, data, key);
    }
  }

  #hasValidSignature(text: string, signature: Buffer): boolean {
    const { verifyingKey: key, method } = this.#options;
    const data = Buffer.from(text);
    switch (method.family) {
      case "HS": {
        const expected = createHmac(method.hash, key).update(data).digest();
        return expected.length === signature.length && timingSafeEqual(expected, signature);
      }
      case "PS":
        return verify(method.hash, data, { key, ...pss, saltLength: constants.RSA_PSS_SALTLEN_AUTO }, signature);
      case "ES":
        return verify(method.hash, data, { key, dsaEncoding: "ieee-p1363" }, signature);
      case "EdDSA":
        return verify(null, data, key, signature);
      default:
        return verify(method.hash, data, key, signature);
    }
  }
}

const pss = { padding: constants.RSA_PKCS1_PSS_PADDING };

function encode(part: object): string {
  return Buffer.from(JSON.stringify(part)).toString("base64url");
}

function decode(part: string): Readonly<Record<string, unknown>> | undefined {
  try {
    const value: unknown = JSON.parse(Buffer.from(part, "base64url").toString());
    return typeof value === "object" && value !== null ? (value as Record<string, unknown>) : undefined;
  } catch {
    // The input is untrusted and may be anything.
    return undefined;
  }
}

/** @returns the reason if the claims are invalid or expired. */
function readClaims(claims: Readonly<Record<string, unknown>> | undefined, nowMs: number): Verified | string {
  const { username, revision, exp, nbf } = claims ?? {};
  const expiresMs = exp === undefined ? Infinity : toMs(exp);
  const startsMs = nbf === undefined ? -Infinity : toMs(nbf);
  if (expiresMs === undefined) return "invalid type for claim: exp is invalid";
  if (startsMs === undefined) return "invalid type for claim: nbf is invalid";
  if (startsMs > nowMs) return "token is not valid yet";
  if (typeof username !== "string") return "no username";
  const isRevision = typeof revision === "number" && revision >= 0 && revision <= Number.MAX_SAFE_INTEGER;
  return isRevision ? { username, revision: Math.trunc(revision), expiresMs } : "no revision";
}

function toMs(seconds: unknown): number | undefined {
  return typeof seconds === "number" && Number.isFinite(seconds) ? seconds * 1000 : undefined;
}
