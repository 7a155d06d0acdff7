import { createHmac, createPublicKey, createSecretKey, generateKeyPairSync, type KeyObject } from "node:crypto";
import { describe, expect, test } from "vitest";
import { EtcdError } from "../../wire/errors.ts";
import { JwtTokens, signMethod, type JwtTokensOptions } from "./jwt-tokens.ts";

const names = ["RS256", "RS384", "RS512", "PS256", "PS384", "PS512", "ES256", "ES384", "ES512", "HS256", "EdDSA"];

function keyFor(name: string): KeyObject {
  if (name.startsWith("HS")) return createSecretKey(Buffer.from("a secret"));
  if (name === "EdDSA") return generateKeyPairSync("ed25519").privateKey;
  const curve = { ES256: "prime256v1", ES384: "secp384r1", ES512: "secp521r1" }[name];
  if (curve !== undefined) return generateKeyPairSync("ec", { namedCurve: curve }).privateKey;
  return rsaKeys[nextRsaKey++ % rsaKeys.length];
}

/** Generating RSA keys is slow, so the tests alternate between two. */
const rsaKeys = [1, 2].map(() => generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey);
let nextRsaKey = 0;

function tokensFor(name: string, changes: Partial<JwtTokensOptions> = {}): JwtTokens {
  const signingKey = keyFor(name);
  const verifyingKey = signingKey.type === "secret" ? signingKey : createPublicKey(signingKey);
  const method = signMethod(name)!;
  return new JwtTokens({
    method,
    signingKey,
    verifyingKey,
    ttlMs: 60_000,
    now: () => 1_000_000,
    onRejected() {},
    ...changes,
  });
}

const user = { username: "u", revision: 7, prefix: "", index: 3, isProposer: true };

describe.each(names)("%s", (name) => {
  test("a token verifies, but not with altered claims, an altered signature or another key", () => {
    const tokens = tokensFor(name);
    const token = tokens.assign(user);
    expect(tokens.userOf(token)).toBe("u");
    expect(tokens.userOf(`x${token}`)).toBeUndefined();
    expect(tokens.identify(token)).toMatchObject({ username: "u", revision: 7 });
    const [header, claims, signature] = token.split(".");
    const forged = Buffer.from('{"exp":9999999999,"revision":7,"username":"root"}').toString("base64url");
    expect(tokens.identify(`${header}.${forged}.${signature}`)).toBeUndefined();
    const other = signature.startsWith("A") ? "B" : "A";
    expect(tokens.identify(`${header}.${claims}.${other}${signature.slice(1)}`)).toBeUndefined();
    expect(tokensFor(name === "HS256" ? "HS384" : name).identify(token)).toBeUndefined();
  });
});

/** Signs a token with HS256. */
function signed(header: object, claims: object, secret = "a secret"): string {
  const text = [header, claims].map((part) => Buffer.from(JSON.stringify(part)).toString("base64url")).join(".");
  return `${text}.${createHmac("sha256", secret).update(text).digest("base64url")}`;
}

const header = { alg: "HS256", typ: "JWT" };
const claims = { username: "u", revision: 7, exp: 1001 };

test("the header's alg must be the configured method", () => {
  const tokens = tokensFor("HS256");
  expect(tokens.identify(signed(header, claims))).toMatchObject({ username: "u" });
  for (const alg of ["none", "HS512", "RS256", "hs256", undefined]) {
    expect(tokens.identify(signed({ ...header, alg }, claims))).toBeUndefined();
  }
  const unsigned = signed({ alg: "none" }, claims).replace(/[^.]*$/, "");
  expect(tokens.identify(unsigned)).toBeUndefined();
});

test("a token signed with the public key as an HMAC secret is rejected", () => {
  const key = keyFor("RS256");
  const publicPem = createPublicKey(key).export({ type: "spki", format: "pem" });
  const tokens = tokensFor("RS256", { signingKey: key, verifyingKey: createPublicKey(key) });
  expect(tokens.identify(signed(header, claims, publicPem))).toBeUndefined();
});

test.each([
  ["no user", { username: undefined }],
  ["a non-string user", { username: 5 }],
  ["no revision", { revision: undefined }],
  ["a negative revision", { revision: -1 }],
  ["exp in the past", { exp: 999 }],
  ["exp equal to the current time", { exp: 1000 }],
  ["a non-numeric exp", { exp: "2999" }],
  ["nbf in the future", { nbf: 1001 }],
])("claims with %s are rejected", (_what, changes) => {
  expect(tokensFor("HS256").identify(signed(header, { ...claims, ...changes }))).toBeUndefined();
});

test("the reason for rejecting a token is reported", () => {
  const reasons: string[] = [];
  const tokens = tokensFor("HS256", { onRejected: (reason) => void reasons.push(reason) });
  tokens.identify(signed(header, claims));
  expect(reasons).toEqual([]);
  for (const token of [
    signed(header, claims, "key of another member"),
    signed(header, { ...claims, exp: 999 }),
    "simple.7",
  ]) {
    tokens.identify(token);
  }
  expect(reasons).toEqual([
    "token signature is invalid: signature is invalid",
    "token has invalid claims: token is expired",
    "token is malformed: token contains an invalid number of segments",
  ]);
});

test("a cached token still expires", () => {
  let nowMs = 1_000_000;
  const tokens = tokensFor("HS256", { now: () => nowMs });
  const token = tokens.assign(user);
  expect(tokens.identify(token)).toBeDefined();
  nowMs += 60_000;
  expect(tokens.identify(token)).toBeUndefined();
});

test.each(["", ".", "..", "a.b", "a.b.c.d", "!.!.!", "x".repeat(100_000), ".".repeat(100_000)])(
  "the malformed token %s is rejected",
  (text) => {
    expect(tokensFor("HS256").identify(text)).toBeUndefined();
  },
);

test("a member with only the public key cannot sign tokens", () => {
  const tokens = tokensFor("RS256", { signingKey: undefined });
  let reason = "";
  try {
    tokens.assign(user);
  } catch (error) {
    reason = error instanceof EtcdError ? error.reason : "";
  }
  expect(reason).toBe("verifyOnlyKey");
  expect(tokens.assign({ ...user, isProposer: false })).toBe("");
});
