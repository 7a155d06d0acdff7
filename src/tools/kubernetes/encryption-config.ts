/**
 * The API server's `--encryption-provider-config`, and the ciphers of the values that it encrypts at rest.
 *
 *     "k8s:enc:" PROVIDER ":v1:" KEY-NAME ":" BODY
 *
 *     aescbc      IV (16 bytes), ciphertext with PKCS #7 padding; not authenticated
 *     aesgcm      nonce (12), ciphertext, tag (16); the etcd key is the additional data
 *     secretbox   nonce (24), NaCl's secretbox
 *
 * No message quotes the file, because any part of a malformed one may be a key.
 *
 * @see k8s.io/apiserver: pkg/server/options/encryptionconfig and pkg/storage/value/encrypt
 */
import { isUtf8 } from "node:buffer";
import { createCipheriv, createDecipheriv } from "node:crypto";
import { xsalsa20poly1305 } from "@noble/ciphers/salsa.js";
import { parseDocument } from "yaml";
import { assert } from "../../base/assert.ts";
import { asBuffer } from "../../base/bytes.ts";
import { isCbor } from "./cbor.ts";
import { isCompressed } from "./compression.ts";
import { arrayAt, fieldAt, isObject, type Json, stringAt } from "./json.ts";
import { isProtobuf } from "./protobuf.ts";
import { groupResourceAt } from "./resources.ts";
import { startsWith } from "./text.ts";

/** How a value is stored. */
export interface Encryption {
  /** `aescbc`, `aesgcm`, `secretbox`, `kms v1`, `kms v2`, or `identity` for an unencrypted value. */
  readonly provider: string;
  /** The name of the key or of the KMS plugin; empty for `identity`. */
  readonly keyName: string;
}

/** `isOpaque`: only a KMS can decrypt the value. */
export type Decryption = { readonly value: Uint8Array } | { readonly problem: string; readonly isOpaque: boolean };

/** A key and its value in etcd. */
export interface StoredPair {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

interface Cipher {
  readonly nonceSize: number;
  readonly keySizes: readonly number[];
  /** @throws {Error} for a wrong key. */
  open(secret: Uint8Array, body: Uint8Array, etcdKey: Uint8Array): Uint8Array;
  /** @returns the parts of the body after the nonce. */
  seal(secret: Uint8Array, nonce: Uint8Array, plain: StoredPair): Uint8Array[];
}

interface Key extends Encryption {
  readonly secret?: Uint8Array;
}

interface Rule {
  /** `secrets`, `deployments.apps`, `*.`, `*.apps` or `*.*`. */
  readonly resources: readonly string[];
  readonly keys: readonly Key[];
}

const identity: Encryption = { provider: "identity", keyName: "" };
const header = /^k8s:enc:([a-z]+):(v\d+):([^:]{0,200}):/;
const headerBytesMax = 256;
const problemsMax = 20;

/** Undefined for a value that is not encrypted. */
export function encryptionOf(stored: Uint8Array): Encryption | undefined {
  if (!startsWith(stored, "k8s:enc:")) return undefined;
  const match = header.exec(asBuffer(stored).toString("utf8", 0, headerBytesMax));
  if (match === null) return undefined;
  const [, name, version, keyName] = match;
  return { provider: name === "kms" ? `kms ${version}` : name, keyName };
}

export class Decryptor {
  /** Receives each distinct reason why a value other than a KMS's was not decrypted. */
  onProblem: ((problem: string) => void) | undefined;
  readonly #rules: readonly Rule[];
  readonly #reported = new Set<string>();

  /** @param text - YAML or JSON. @throws {Error} for an invalid file. */
  constructor(text: string) {
    const config = parse(text);
    if (stringAt(config, "kind") !== "EncryptionConfiguration") throw new Error("it is not an EncryptionConfiguration");
    this.#rules = listAt(config, "", "resources").map((rule, index) => readRule(rule, `resources[${index}].`));
  }

  /**
   * The providers and keys with which an API server that has this file reads a resource. It writes with the first.
   *
   * @param path - of the resource below the `--etcd-prefix`, as in `RegistryKey.resource`.
   * @returns undefined if the path's API group is unknown.
   */
  encryptionsFor(path: string): readonly Encryption[] | undefined {
    const resource = groupResourceAt(path);
    if (resource === undefined) return undefined;
    for (const pattern of [`${resource.plural}.${resource.group}`, `*.${resource.group}`, "*.*"]) {
      const keys = this.#rules.flatMap((rule) => (rule.resources.includes(pattern) ? rule.keys : []));
      if (keys.length > 0) return keys.map(({ provider, keyName }) => ({ provider, keyName }));
    }
    return [identity];
  }

  /**
   * Tries every key of the value's provider and name, whichever resource the file lists it for: an old value may predate the
   * file's rules. An unencrypted value is returned unchanged. The result may be compressed. Never throws.
   */
  decrypt(etcdKey: Uint8Array, stored: Uint8Array): Decryption {
    const result = this.#open({ key: etcdKey, value: stored });
    return "problem" in result ? result : { value: result.value };
  }

  /**
   * Returns a pair's value under the secret that decrypts `model`, or unencrypted if the model is. The names and the order of
   * the file's keys do not matter. Both values must be plain or decryptable.
   */
  encryptLike(model: StoredPair, pair: StoredPair, randomBytes: (length: number) => Uint8Array): Uint8Array {
    const [opened, plain] = [this.#open(model), this.#open(pair)];
    assert(!("problem" in opened), "the model of an encryption is decryptable");
    assert(!("problem" in plain), "a value is decrypted before it is encrypted again");
    const { key } = opened;
    if (key?.secret === undefined) return plain.value;
    const cipher = ciphers.get(key.provider)!;
    const nonce = randomBytes(cipher.nonceSize);
    return Buffer.concat([prefixOf(key), nonce, ...cipher.seal(key.secret, nonce, { ...pair, value: plain.value })]);
  }

  #open({ key: etcdKey, value: stored }: StoredPair): Decryption & { readonly key?: Key } {
    const encryption = encryptionOf(stored);
    if (encryption === undefined) return { value: stored };
    const { provider, keyName } = encryption;
    const cipher = ciphers.get(provider);
    if (cipher === undefined) return { problem: `only the API server can decrypt ${provider} values`, isOpaque: true };
    let problem = `the encryption configuration has no ${provider} key named ${keyName}`;
    for (const key of this.#rules.flatMap(({ keys }) => keys)) {
      const prefix = prefixOf(key);
      if (key.secret === undefined || !prefix.equals(stored.subarray(0, prefix.length))) continue;
      try {
        return { value: cipher.open(key.secret, stored.subarray(prefix.length), etcdKey), key };
      } catch {
        problem = `the ${provider} key named ${key.keyName} in the encryption configuration is wrong, or the value is corrupt`;
      }
    }
    if (!this.#reported.has(problem) && this.#reported.size < problemsMax) {
      this.#reported.add(problem);
      this.onProblem?.(problem);
    }
    return { problem, isOpaque: false };
  }
}

const aesKeySizes = [16, 24, 32];
const ciphers = new Map<string, Cipher>([
  ["aescbc", { keySizes: aesKeySizes, nonceSize: 16, open: openCbc, seal: sealCbc }],
  ["aesgcm", { keySizes: aesKeySizes, nonceSize: 12, open: openGcm, seal: sealGcm }],
  ["secretbox", { keySizes: [32], nonceSize: 24, open: openSecretbox, seal: sealSecretbox }],
]);

const prefixOf = ({ provider, keyName }: Key): Buffer => Buffer.from(`k8s:enc:${provider}:v1:${keyName}:`);

function openCbc(secret: Uint8Array, body: Uint8Array): Uint8Array {
  const decipher = createDecipheriv(`aes-${secret.length * 8}-cbc`, secret, body.subarray(0, 16));
  const value = Buffer.concat([decipher.update(body.subarray(16)), decipher.final()]);
  // One wrong key in 256 yields valid padding.
  const isSerialized = isProtobuf(value) || isCompressed(value) || isCbor(value);
  if (!isSerialized && !(startsWith(value, "{") && isUtf8(value))) throw new Error("not a serialized object");
  return value;
}

function openGcm(secret: Uint8Array, body: Uint8Array, etcdKey: Uint8Array): Uint8Array {
  const algorithm = `aes-${secret.length * 8}-gcm` as "aes-256-gcm";
  const decipher = createDecipheriv(algorithm, secret, body.subarray(0, 12), { authTagLength: 16 });
  decipher.setAAD(etcdKey).setAuthTag(body.subarray(-16));
  return Buffer.concat([decipher.update(body.subarray(12, -16)), decipher.final()]);
}

function openSecretbox(secret: Uint8Array, body: Uint8Array): Uint8Array {
  return xsalsa20poly1305(secret, body.subarray(0, 24)).decrypt(body.subarray(24));
}

function sealCbc(secret: Uint8Array, nonce: Uint8Array, { value }: StoredPair): Uint8Array[] {
  const cipher = createCipheriv(`aes-${secret.length * 8}-cbc`, secret, nonce);
  return [cipher.update(value), cipher.final()];
}

function sealGcm(secret: Uint8Array, nonce: Uint8Array, { key, value }: StoredPair): Uint8Array[] {
  const cipher = createCipheriv(`aes-${secret.length * 8}-gcm` as "aes-256-gcm", secret, nonce).setAAD(key);
  return [cipher.update(value), cipher.final(), cipher.getAuthTag()];
}

function sealSecretbox(secret: Uint8Array, nonce: Uint8Array, { value }: StoredPair): Uint8Array[] {
  return [xsalsa20poly1305(secret, nonce).encrypt(value)];
}

/** Every scalar stays a string, so that a key named `1` or `0123` keeps its name. */
function parse(text: string): Json {
  const document = parseDocument(text, { schema: "failsafe", merge: true, logLevel: "silent" });
  // The API server reads only the first document.
  const error = document.errors.find(({ code }) => code !== "MULTIPLE_DOCS");
  if (error !== undefined) throw new Error(`line ${error.linePos?.[0].line ?? 1} is not valid YAML or JSON`);
  try {
    return document.toJS() as Json;
  } catch {
    throw new Error("it has an invalid YAML alias");
  }
}

function listAt(parent: Json | undefined, place: string, name: string): readonly Json[] {
  const items = arrayAt(parent, name);
  if (items.length === 0) throw new Error(`${place}${name} must be a list that is not empty`);
  return items;
}

function readRule(rule: Json, place: string): Rule {
  const resources = listAt(rule, place, "resources").map((name) => {
    if (typeof name !== "string") throw new Error(`${place}resources must list names`);
    return name.includes(".") ? name : `${name}.`;
  });
  const providers = listAt(rule, place, "providers");
  return { resources, keys: providers.flatMap((each, index) => readProvider(each, `${place}providers[${index}]`)) };
}

function readProvider(entry: Json, place: string): Key[] {
  const names = [...ciphers.keys(), "kms", "identity"];
  const [provider, ...others] = names.filter((name) => isObject(fieldAt(entry, name)));
  if (provider === undefined || others.length > 0) throw new Error(`${place} must have one of ${names.join(", ")}`);
  const settings = fieldAt(entry, provider);
  if (provider === "identity") return [identity];
  if (provider === "kms") {
    return [{ provider: `kms ${stringAt(settings, "apiVersion") || "v1"}`, keyName: stringAt(settings, "name") }];
  }
  const sizes = ciphers.get(provider)?.keySizes ?? [];
  return listAt(settings, `${place}.${provider}.`, "keys").map((key, index) => {
    const keyPlace = `${place}.${provider}.keys[${index}]`;
    const [keyName, text] = [stringAt(key, "name"), stringAt(key, "secret").replace(/\s/g, "")];
    if (keyName === "") throw new Error(`${keyPlace} has no name`);
    const secret = Buffer.from(text, "base64");
    if (!/^[A-Za-z0-9+/]*={0,2}$/.test(text) || !sizes.includes(secret.length)) {
      throw new Error(`${keyPlace}.secret must be ${sizes.join(" or ")} bytes in base64`);
    }
    return { provider, keyName, secret };
  });
}
