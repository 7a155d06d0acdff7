/** The API server stores some kinds in an older version than it serves, and converts them when it reads them. */
import { arrayAt, fieldAt, isObject, type Json, type JsonObject, stringAt } from "./json.ts";
import { type Field, messageNamed } from "./schema.ts";

/** The object in a version that clients can send. @throws {Error} if it has data that the schema table cannot name. */
export function inServedVersion(object: JsonObject): JsonObject {
  const [stored, kind] = [stringAt(object, "apiVersion"), stringAt(object, "kind")];
  if (stored === "apiextensions.k8s.io/v1beta1") return definitionInV1(object);
  if (stored === "apiregistration.k8s.io/v1beta1") return { ...object, apiVersion: "apiregistration.k8s.io/v1" };
  if (messageNamed(`${stored}.${kind}`) === undefined) {
    if (Object.keys(object).some(isNumbered))
      throw new Error(`this release of quorate cannot decode ${stored} ${kind}`);
    return object;
  }
  // A kind is stored in its previous version for one more release. Its managers name the versions that were served.
  const used = arrayAt(object, "metadata", "managedFields").map((entry) => stringAt(entry, "apiVersion"));
  const newer = /alpha|beta/.test(stored) ? used.filter((version) => rankOf(version) > rankOf(stored)) : [];
  let unknown: string[] = [];
  for (const apiVersion of [...newer.toSorted((a, b) => rankOf(b) - rankOf(a)), stored]) {
    const { apiVersion: _, kind: __, ...fields } = object;
    const known = knownFields(fields, `${apiVersion}.${kind}`, "", (unknown = []));
    if (unknown.length === 0) return { ...(known as JsonObject), apiVersion, kind };
  }
  throw new Error(`this release of quorate does not know the field ${unknown[0]} of ${stored} ${kind}`);
}

/** Orders versions by stability, then by number. */
function rankOf(apiVersion: string): number {
  const [, major = 0, stage, minor = 0] = /v(\d+)(?:(alpha|beta)(\d+))?$/.exec(apiVersion) ?? [];
  return (stage === undefined ? 2 : stage === "beta" ? 1 : 0) * 10_000 + Number(major) * 100 + Number(minor);
}

/** protobuf.ts names a field by number if the schema lacks it. */
function isNumbered(name: string): boolean {
  return /^#\d+$/.test(name);
}

/** Drops nulls, and the zero values that Go writes for a newer release's fields. @param unknown - receives other fields. */
function knownFields(value: Json, type: string, path: string, unknown: string[]): Json {
  if (Array.isArray(value)) return (value as readonly Json[]).map((item) => knownFields(item, type, path, unknown));
  if (!isObject(value) || type.startsWith("@")) return value;
  const fields = fieldsByName(type);
  const entries = Object.entries(value).flatMap(([name, content]): [string, Json][] => {
    const field = fields.get(name);
    // kubectl's validation takes a null for a missing field.
    if (content === null && field?.shape === "[]") return [[name, []]];
    if (content === undefined || content === null) return [];
    // A value that is stored as JSON has these in embedded objects too.
    if (field === undefined && (name === "apiVersion" || name === "kind")) return [[name, content]];
    if (field === undefined) {
      // The status is not part of a manifest.
      if (content !== "" && content !== 0 && !path.startsWith("status.")) unknown.push(path + name);
      return [];
    }
    const known = (item: Json): Json => knownFields(item, field.type, `${path}${name}.`, unknown);
    if (field.shape !== "{}") return [[name, known(content)]];
    return [[name, Object.fromEntries(Object.entries(content).map(([key, item]) => [key, known(item as Json)]))]];
  });
  return Object.fromEntries(entries);
}

function fieldsByName(type: string): Map<string, Field> {
  const fields = [...(messageNamed(type)?.values() ?? [])];
  return new Map(
    fields.flatMap((field) => (field.name === "" ? [...fieldsByName(field.type)] : [[field.name, field]])),
  );
}

/** In v1beta1, what all versions share is stored once. @see k8s.io/apiextensions-apiserver: pkg/apis/apiextensions/v1/conversion.go */
function definitionInV1(definition: JsonObject): JsonObject {
  const objectAt = (parent: Json | undefined, name: string): JsonObject => {
    const found = fieldAt(parent, name);
    return isObject(found) ? found : {};
  };
  const { version, validation, subresources, additionalPrinterColumns, selectableFields, ...spec } = objectAt(
    definition,
    "spec",
  );
  const shared = { schema: validation, subresources, additionalPrinterColumns, selectableFields };
  const listed = arrayAt(spec, "versions").filter(isObject);
  const versions = (listed.length > 0 ? listed : [{ name: version, served: true, storage: true }]).map((own) => {
    const merged = present({ ...shared, ...own });
    const columns = arrayAt(merged, "additionalPrinterColumns").filter(isObject);
    const renamed = columns.map(({ JSONPath: jsonPath, ...column }) => ({ ...column, jsonPath }));
    return renamed.length === 0 ? merged : { ...merged, additionalPrinterColumns: renamed };
  });
  const {
    strategy = "None",
    webhookClientConfig: clientConfig,
    conversionReviewVersions,
  } = objectAt(spec, "conversion");
  const webhook = strategy === "Webhook" ? { clientConfig, conversionReviewVersions } : undefined;
  return {
    ...definition,
    apiVersion: "apiextensions.k8s.io/v1",
    spec: present({
      ...spec,
      versions,
      conversion: present({ strategy, webhook }),
      preserveUnknownFields: spec["preserveUnknownFields"] === true || undefined,
    }),
  };
}

function present(object: JsonObject): JsonObject {
  return Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));
}
