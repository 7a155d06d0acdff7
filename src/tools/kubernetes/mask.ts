/** Withholds the contents of Kubernetes Secrets. */
import { fieldAt, isObject, type Json, type JsonObject, jsonText, stringAt } from "./json.ts";

export const mask = "***";

const publicFields = new Set(["apiVersion", "kind", "type", "immutable"]);
/**
 * kubectl copies the whole Secret into `last-applied-configuration`, and other deployment tools do the same under their own
 * names. So every annotation is masked unless it is known to be harmless.
 */
const publicAnnotation = /^(kubernetes\.io\/service-account\.|meta\.helm\.sh\/|cert-manager\.io\/)/;

export function isSecret(object: Json | undefined): object is JsonObject {
  return stringAt(object, "kind") === "Secret" && stringAt(object, "apiVersion") === "v1";
}

/** Whether a key has the form `PREFIX/secrets/NAMESPACE/NAME`. Decides for values that cannot be decoded. */
export function isSecretKey(key: string): boolean {
  return /\/secrets\/[^/]+\/[^/]+$/.test(key);
}

/** The other side of a diff. A masked value that differs from it gets the suffix, as in `kubectl diff`. */
export interface Counterpart {
  readonly object: Json | undefined;
  readonly suffix: string;
}

export function maskSecret(secret: JsonObject, counterpart?: Counterpart): JsonObject {
  const masked = (...path: string[]): string => {
    const other = fieldAt(counterpart?.object, ...path);
    const isChanged = other !== undefined && jsonText(other) !== jsonText(fieldAt(secret, ...path) ?? null);
    return isChanged ? `${mask} (${counterpart?.suffix})` : mask;
  };
  return mapFields(secret, (name, value) => {
    if (publicFields.has(name)) return value;
    if (!isObject(value)) return masked(name);
    if (name !== "metadata") return mapFields(value, (key) => masked(name, key));
    return mapFields(value, (field, content) => {
      if (field !== "annotations") return content;
      if (!isObject(content)) return masked(name, field);
      return mapFields(content, (key, text) => (publicAnnotation.test(key) ? text : masked(name, field, key)));
    });
  });
}

function mapFields(object: JsonObject, map: (name: string, value: Json | undefined) => Json | undefined): JsonObject {
  return Object.fromEntries(Object.entries(object).map(([name, value]) => [name, map(name, value)]));
}
