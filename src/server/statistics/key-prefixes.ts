/**
 * The prefix under which a request is counted. It depends on the key alone, so all members agree on it.
 *
 *     /registry/pods/default/web          /registry/pods/              two path segments,
 *     /registry/example.com/widgets/a     /registry/example.com/widgets/   or three after an API group
 *     /users/1042/name                    /users/                      a segment with three digits is an ID
 *     session:17:data                     session:                     without a slash: the first separator,
 *     lock42                              lock                         or the text before the first digit
 */
import { finishHash, hashSeed, hashStep, type Label, noLabel } from "./label.ts";

const prefixBytesMax = 96;
const plainPrefixBytesMax = 24;
const idDigitsMin = 3;
const cacheSize = 1024;
const [slash, dot, zero, nine] = Buffer.from("/.09");
const separators = Buffer.from(":|,;#");
const registry = Buffer.from("/registry/");
/** Holds two resources, `specs` and `endpoints`. */
const services = "/registry/services/";

/** Reuses labels, so a request for a known prefix allocates nothing. A label's key is the prefix in Latin-1. */
export class KeyPrefixes {
  readonly #cache = Array.from({ length: cacheSize }, () => noLabel);
  readonly #bytes = Buffer.alloc(prefixBytesMax);

  /** @param key - borrowed. */
  of(key: Uint8Array): Label {
    const length = prefixLength(key);
    let hash = hashSeed;
    for (let index = 0; index < length; index++) hash = hashStep(hash, key[index]);
    hash = finishHash(hash);
    const cached = this.#cache[hash % cacheSize];
    if (cached.hash === hash && equalsLatin1(cached.key, key, length)) return cached;
    for (let index = 0; index < length; index++) this.#bytes[index] = key[index];
    return (this.#cache[hash % cacheSize] = { key: this.#bytes.toString("latin1", 0, length), hash });
  }
}

function prefixLength(key: Uint8Array): number {
  const end = Math.min(key.length, prefixBytesMax);
  let length = 0;
  let segments = 0;
  let digits = 0;
  let hasDot = false;
  for (let index = 1; index < end; index++) {
    const byte = key[index];
    if (byte === slash) {
      if (segments === 1 && digits >= idDigitsMin && !hasDot) return length;
      length = index + 1;
      if (++segments === 3 || (segments === 2 && !hasDot && !equalsLatin1(services, key, length))) return length;
      digits = 0;
      hasDot = false;
    } else if (byte === dot) hasDot = true;
    else if (byte >= zero && byte <= nine) digits++;
  }
  if (length === 0) return plainPrefixLength(key);
  // Kubernetes reads the key of a resource itself, without the final slash, to learn the current revision.
  return end === key.length && isInRegistry(key) ? end : length;
}

/** Whether a single-key read is the API server asking for the current revision. @param prefix - the prefix of `key`. */
export function isRevisionProbe(key: Uint8Array, prefix: Label): boolean {
  return key.length === prefix.key.length && isInRegistry(key) && prefix.key !== "/registry/health";
}

function isInRegistry(key: Uint8Array): boolean {
  for (let index = 0; index < registry.length; index++) if (key[index] !== registry[index]) return false;
  return true;
}

function plainPrefixLength(key: Uint8Array): number {
  const end = Math.min(key.length, plainPrefixBytesMax);
  for (let index = 0; index < end; index++) {
    const byte = key[index];
    if (byte <= 0x20 || byte >= 0x7f || (byte >= zero && byte <= nine)) return Math.max(index, 1);
    if (isSeparator(byte)) return index + 1;
  }
  return end;
}

function isSeparator(byte: number): boolean {
  for (let index = 0; index < separators.length; index++) if (separators[index] === byte) return true;
  return false;
}

function equalsLatin1(text: string, bytes: Uint8Array, length: number): boolean {
  if (text.length !== length) return false;
  for (let index = 0; index < length; index++) if (text.charCodeAt(index) !== bytes[index]) return false;
  return true;
}
