/** The keys that a command selects from a history. Here a key is a string with one character for each byte. */
import { asBuffer, emptyBytes } from "../../base/bytes.ts";
import type { Decryptor } from "../kubernetes/encryption-config.ts";
import { type Layout, locateObject, placeOf } from "../kubernetes/layout.ts";
import { isInRange, type KeyRange, prefixRange } from "./history.ts";

export interface Scope extends Layout {
  readonly range: KeyRange;
  readonly filter: ((key: Uint8Array) => boolean) | undefined;
  /** Decides on a version of a key that has passed the filter. Undefined if all are selected. */
  readonly admits: ((key: string, value: Uint8Array) => boolean) | undefined;
  /** Set when the scope is a namespace. */
  readonly namespace: { readonly name: string; readonly key: string } | undefined;
  /** Set when the user has named each key. */
  readonly keys: ReadonlySet<string> | undefined;
  /** Nothing else may be written, not even the dependents of the selected objects. */
  readonly isExact: boolean;
  /** Lets `undelete` inspect encrypted objects. */
  readonly decryptor?: Decryptor | undefined;
}

export const keyText = (key: Uint8Array): string => asBuffer(key).toString("latin1");
export const keyBytes = (key: string): Uint8Array => Buffer.from(key, "latin1");

const unrestricted = { filter: undefined, admits: undefined, namespace: undefined, keys: undefined, isExact: false };

export function prefixScope(prefix: Uint8Array, layout: Layout): Scope {
  return { ...layout, ...unrestricted, range: prefixRange(prefix) };
}

/** @param names - at least one. */
export function keysScope(names: readonly string[], layout: Layout, { isExact }: Pick<Scope, "isExact">): Scope {
  const keys = new Set(names.toSorted());
  const [first, last] = [[...keys][0], [...keys][keys.size - 1]];
  const range = { key: keyBytes(first), rangeEnd: keys.size === 1 ? emptyBytes : keyBytes(`${last}\0`) };
  const filter = keys.size === 1 ? undefined : (key: Uint8Array): boolean => keys.has(keyText(key));
  return { ...layout, ...unrestricted, range, filter, keys, isExact };
}

/** The Namespace object and every object in it, also those of other API servers. */
export function namespaceScope(name: string, layout: Layout): Scope {
  const namespace = { name, key: `${layout.etcdPrefix}/namespaces/${name}` };
  const filter = (bytes: Uint8Array): boolean => {
    const key = keyText(bytes);
    return key === namespace.key || placeOf(key, layout)?.namespace === name;
  };
  const admits = (key: string, value: Uint8Array): boolean =>
    key === namespace.key || locateObject(key, value, layout)?.namespace === name;
  return { ...layout, ...unrestricted, range: objectsRange(layout), filter, admits, namespace };
}

/** Only the objects of some resources. The result is no longer a whole namespace. @param paths - as in `RegistryKey.resource`. */
export function withResources(scope: Scope, paths: readonly string[]): Scope {
  const starts = paths.map((path) => `${scope.etcdPrefix}/${path}/`).toSorted();
  const filter = (bytes: Uint8Array): boolean =>
    paths.includes(placeOf(keyText(bytes), scope)?.resource ?? "") && scope.filter?.(bytes) !== false;
  const own = { key: keyBytes(starts[0]), rangeEnd: prefixRange(keyBytes(starts.at(-1)!)).rangeEnd };
  const isNarrower = isInRange(scope.range, own.key) && isInRange(scope.range, own.rangeEnd);
  return { ...scope, range: isNarrower ? own : scope.range, filter, namespace: undefined };
}

/** Includes the keys of all objects of the cluster. */
export function objectsRange({ etcdPrefix, foreignPrefixes }: Layout): KeyRange {
  return prefixRange(keyBytes(foreignPrefixes.includes("") ? `${etcdPrefix}/` : "/"));
}
