/** The client, method or key prefix of a request, with a hash for the load tables. */
export interface Label {
  /** Equal labels have equal keys. */
  readonly key: string;
  readonly hash: number;
}

export const hashSeed = 0x811c9dc5 | 0;

/** One step of FNV-1a. */
export function hashStep(hash: number, byte: number): number {
  return Math.imul(hash ^ byte, 0x01000193);
}

/** Reduces a hash to 30 well-mixed bits, which V8 stores without allocating. */
export function finishHash(hash: number): number {
  return Math.imul(hash ^ (hash >>> 15), 0x85ebca6b) >>> 2;
}

export function labelOf(key: string): Label {
  let hash = hashSeed;
  for (let index = 0; index < key.length; index++) hash = hashStep(hash, key.charCodeAt(index));
  return { key, hash: finishHash(hash) };
}

/** For a dimension that a table does not group by, and for the prefix of a request without a key. */
export const noLabel: Label = labelOf("");
