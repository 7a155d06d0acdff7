/**
 * Withholds the credentials in Kubernetes objects: a Secret's contents, the known fields of OpenShift's kinds, private keys in
 * any field, and all fields of a kind without a schema. The same applies to an object inside another, as in a Template.
 */
import { arrayAt, fieldAt, isObject, type Json, type JsonObject, jsonText, stringAt } from "./json.ts";
import { messageNamed } from "./schema.ts";

export const mask = "***";

/** Field names from the top of an object. `*` is any field or array element. */
type Path = readonly string[];

const publicSecretFields = new Set(["apiVersion", "kind", "metadata", "type", "immutable"]);

/** By kind, from github.com/openshift/api. Before OpenShift 3.6, these kinds had no API group. */
const openShiftFields: ReadonlyMap<string, readonly string[]> = new Map([
  ["Route", ["spec.tls.key"]],
  ["OAuthClient", ["secret", "additionalSecrets.*"]],
  ["OAuthAccessToken", ["authorizeToken", "refreshToken"]],
  ["OAuthAuthorizeToken", ["state", "codeChallenge"]],
  ["BuildConfig", ["spec.triggers.*.*.secret"]],
]);

const privateKey = /-----BEGIN [A-Z\d ]{0,20}PRIVATE KEY/;

/**
 * kubectl copies the whole object into `last-applied-configuration`, and other deployment tools do the same under their own
 * names. So every annotation of an object with credentials is masked unless it is known to be harmless.
 */
const publicAnnotation =
  /^(kubernetes\.io\/service-account\.|meta\.helm\.sh\/|cert-manager\.io\/|(haproxy\.)?router\.openshift\.io\/|openshift\.io\/host\.generated$)/;

/** Whether a key is that of a Secret, a Route or an OAuth object. Decides for values that are not objects. */
export function isSecretKey(key: string): boolean {
  return /\/secrets\/[^/]+\/[^/]+$|[/.]openshift\.io\/(routes|oauth)\//.test(key);
}

/** The other side of a diff. A masked value that differs from it gets the suffix, as in `kubectl diff`. */
export interface Counterpart {
  readonly object: Json | undefined;
  readonly suffix: string;
}

/** @returns undefined if the object has nothing to withhold. */
export function maskObject(object: JsonObject, counterpart?: Counterpart): JsonObject | undefined {
  let maskedCount = 0;
  const visit = (value: Json | undefined, other: Json | undefined, paths: readonly Path[]): Json | undefined => {
    if (value === undefined) return value;
    if (paths.some((path) => path.length === 0) || (typeof value === "string" && privateKey.test(value))) {
      maskedCount++;
      return other !== undefined && jsonText(other) !== jsonText(value) ? `${mask} (${counterpart?.suffix})` : mask;
    }
    if (Array.isArray(value)) return arrayAt(value).map((each, at) => visit(each, arrayAt(other)[at], below(paths))!);
    if (!isObject(value)) return value;
    const fields = (all: readonly Path[]): JsonObject =>
      Object.fromEntries(
        Object.entries(value).map(([name, each]) => [name, visit(each, fieldAt(other, name), below(all, name))]),
      );
    // A reference also has a kind, but no metadata or data.
    const isWhole = value === object || ["metadata", "data", "stringData"].some((name) => name in value);
    if (!isWhole || stringAt(value, "kind") === "") return fields(paths);
    const [credentials, countBefore] = [credentialsOf(value), maskedCount];
    const masked = fields([...paths, ...(credentials ?? [])]);
    if (credentials === undefined && maskedCount === countBefore) return masked;
    return { ...masked, ...metadataWithoutCopies(value, other) };
  };
  const metadataWithoutCopies = ({ metadata }: JsonObject, other: Json | undefined): JsonObject =>
    metadata === undefined ? {} : { metadata: visit(metadata, fieldAt(other, "metadata"), copiesIn(metadata)) };
  const masked = visit(object, counterpart?.object, []) as JsonObject;
  return maskedCount > 0 || isSecret(object) ? masked : undefined;
}

function isSecret(object: JsonObject): boolean {
  return stringAt(object, "kind") === "Secret" && stringAt(object, "apiVersion") === "v1";
}

/** Undefined for a kind that has none. */
function credentialsOf(object: JsonObject): Path[] | undefined {
  const names = Object.keys(object);
  if (isSecret(object)) {
    const fields = names.filter((name) => !publicSecretFields.has(name));
    return fields.map((name) => (isObject(object[name]) ? [name, "*"] : [name]));
  }
  const [apiVersion, kind] = [stringAt(object, "apiVersion"), stringAt(object, "kind")];
  // Without a schema, protobuf fields have numbers for names, and any of them may be a credential.
  const hasSchema = messageNamed(`${apiVersion}.${kind}`) !== undefined;
  const numbered = hasSchema ? [] : names.filter((name) => /^#\d+$/.test(name)).map((name) => [name]);
  const known = /^(v1$|\w+\.openshift\.io\/)/.test(apiVersion) ? openShiftFields.get(kind) : undefined;
  if (known === undefined && numbered.length === 0) return undefined;
  return [...numbered, ...(known ?? []).map((path) => path.split("."))];
}

function copiesIn(metadata: Json): Path[] {
  if (!isObject(metadata)) return [[]];
  const { annotations } = metadata;
  if (!isObject(annotations)) return [["annotations"]];
  return Object.keys(annotations).flatMap((name) => (publicAnnotation.test(name) ? [] : [["annotations", name]]));
}

/** The rest of the paths that lead through a field, or through an array element. */
function below(paths: readonly Path[], name?: string): Path[] {
  return paths.filter(([first]) => first === "*" || first === name).map((path) => path.slice(1));
}
