/**
 * Parses `--auth-token`: `simple`, `jwt,sign-method=RS256,pub-key=FILE,priv-key=FILE,ttl=5m`, or empty for no tokens.
 * Source: etcd server/auth/{store,options}.go; messages are etcd's where it has one.
 */
import { createPrivateKey, createPublicKey, createSecretKey, type KeyObject } from "node:crypto";
import { fileBytesMax, FileTooLargeError } from "../../base/file-limits.ts";
import { SimpleTokens } from "../../auth/simple-tokens.ts";
import { noTokens, type Tokens } from "../../auth/tokens.ts";
import { parseDuration } from "../../base/duration.ts";
import { pemText } from "../../base/user-text.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Platform } from "../../platform/platform.ts";
import { reasons, type ReasonName } from "../../wire/errors.ts";
import { StartError } from "../contract/start-error.ts";
import { JwtTokens, signMethod, type SignMethod } from "./jwt-tokens.ts";

const jwtTtlMsDefault = 300_000;
const knownOptions: ReadonlySet<string> = new Set(["sign-method", "pub-key", "priv-key", "ttl"]);
/** OpenSSL's names of the curves of ES256, ES384 and ES512. */
const curves: Readonly<Record<string, string>> = { sha256: "prime256v1", sha384: "secp384r1", sha512: "secp521r1" };

/** @throws {StartError} when the text or a key file is not usable. */
export function createTokens(text: string, ttlSeconds: number, platform: Platform): Tokens {
  const log = platform.log.withCaller("server/auth/token-options.ts");
  try {
    return tokensOf(text, ttlSeconds, platform, log);
  } catch (error) {
    log.warn("failed to create token provider", { error });
    throw error;
  }
}

function tokensOf(text: string, ttlSeconds: number, platform: Platform, log: Logger): Tokens {
  const [type, ...pairs] = text.split(",");
  const options = parseOptions(pairs);
  switch (type) {
    case "":
      return noTokens;
    case "simple":
      log.warn("simple token is not cryptographically signed");
      return new SimpleTokens({
        ttlMs: ttlSeconds * 1000,
        now: () => platform.clock.monotonic(),
        randomBytes: (length) => platform.random.bytes(length),
      });
    case "jwt":
      return createJwt(options, platform, log);
    default: {
      const error = optionError("internalInvalidAuthOptions");
      log.warn("unknown token type", { type, error });
      throw error;
    }
  }
}

/** @throws {StartError} */
function parseOptions(pairs: readonly string[]): ReadonlyMap<string, string> {
  const options = new Map<string, string>();
  for (const pair of pairs) {
    const [name, value, ...rest] = pair.split("=");
    if (value === undefined || rest.length > 0 || options.has(name)) throw optionError("internalInvalidAuthOptions");
    options.set(name, value);
  }
  return options;
}

function createJwt(options: ReadonlyMap<string, string>, platform: Platform, log: Logger): JwtTokens {
  const unknown = [...options.keys()].filter((name) => !knownOptions.has(name));
  if (unknown.length > 0) log.warn("unknown JWT options", { keys: unknown });
  const method = signMethod(options.get("sign-method") ?? "");
  let ttlMs: number;
  let privatePem: Uint8Array | undefined;
  let publicPem: Uint8Array | undefined;
  try {
    ttlMs = options.get("ttl") ? parseDuration(options.get("ttl") ?? "") : jwtTtlMsDefault;
    publicPem = readKey(platform, options.get("pub-key"));
    privatePem = readKey(platform, options.get("priv-key"));
    if (method === undefined) throw optionError("internalInvalidAuthMethod");
  } catch (error) {
    log.error("problem loading JWT options", { error });
    throw optionError("internalInvalidAuthOptions", error);
  }
  const { clock } = platform;
  const keys = chooseKeys(method, privatePem, publicPem);
  const tokens = new JwtTokens({
    method,
    ttlMs,
    now: () => clock.now(),
    onRejected: (reason) => log.warn("failed to parse a JWT token", { error: reason }),
    ...keys,
  });
  if (keys.signingKey !== undefined) trySigning(tokens, method);
  return tokens;
}

/** A key too short for its method (RSA of 1024 bits and PS512) is rejected at startup, not at the first login. */
function trySigning(tokens: JwtTokens, { name }: SignMethod): void {
  try {
    tokens.assign({ username: "", revision: 0, prefix: "", index: 0, isProposer: true });
  } catch (cause) {
    throw new StartError(`the key in --auth-token cannot sign with ${name}`, { cause });
  }
}

function readKey(platform: Platform, path: string | undefined): Uint8Array | undefined {
  if (path === undefined || path === "") return undefined;
  const bytes = platform.readUserBytes?.(path, fileBytesMax.pem) ?? readFromDisk(platform, path);
  return bytes.length === 0 ? undefined : bytes;
}

function readFromDisk({ disk }: Platform, path: string): Uint8Array {
  const file = disk.open(path, "read");
  try {
    if (file.size() > fileBytesMax.pem) throw new FileTooLargeError(path, fileBytesMax.pem);
    const bytes = new Uint8Array(file.size());
    file.readSync(bytes, 0);
    return bytes;
  } finally {
    file.close();
  }
}

interface Keys {
  readonly signingKey: KeyObject | undefined;
  readonly verifyingKey: KeyObject;
}

/** @throws {StartError} */
function chooseKeys(method: SignMethod, privatePem: Uint8Array | undefined, publicPem: Uint8Array | undefined): Keys {
  if (method.family === "HS") {
    if (privatePem === undefined) throw optionError("internalMissingKey");
    const secret = createSecretKey(privatePem);
    return { signingKey: secret, verifyingKey: secret };
  }
  const signingKey = privatePem && parsePem(() => createPrivateKey(pemText(privatePem)), method);
  const given = publicPem && parsePem(() => createPublicKey(pemText(publicPem)), method);
  const derived = signingKey && createPublicKey(signingKey);
  if (given !== undefined && derived !== undefined && !derived.equals(given)) throw optionError("internalKeyMismatch");
  const verifyingKey = derived ?? given;
  if (verifyingKey === undefined) throw optionError("internalMissingKey");
  return { signingKey, verifyingKey };
}

function parsePem(parse: () => KeyObject, method: SignMethod): KeyObject {
  let key: KeyObject;
  try {
    key = parse();
  } catch (cause) {
    throw new StartError(`the key for ${method.name} in --auth-token is not a PEM key`, { cause });
  }
  if (!matchesMethod(key, method)) throw new StartError(`the key in --auth-token is not valid for ${method.name}`);
  return key;
}

/** With a key of another type or curve, the member would start and then fail every request. */
function matchesMethod({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject, { family, hash }: SignMethod): boolean {
  switch (family) {
    case "ES":
      return asymmetricKeyType === "ec" && asymmetricKeyDetails?.namedCurve === curves[hash];
    case "EdDSA":
      return asymmetricKeyType === "ed25519";
    default:
      return asymmetricKeyType === "rsa";
  }
}

function optionError(reason: ReasonName, cause?: unknown): StartError {
  return new StartError(reasons[reason].message, { cause });
}
