/**
 * Infers the field manager of a write from `metadata.managedFields`. The API server gives the writer's entry every field that
 * the write adds or modifies, and the time in whole seconds. It records nothing for a deletion, or for an update that only
 * removes fields, and no time for the scale subresource. See apimachinery's pkg/util/managedfields.
 */
import { isDeepStrictEqual } from "node:util";
import { arrayAt, fieldAt, isObject, type Json, parseJson, stringAt } from "./json.ts";

/** Entries that the API server and kubectl make up. */
const syntheticManagers = new Set(["ancient-changes", "before-first-apply", "kubectl-last-applied"]);
/** The API server's request timeout. An object that is older when it is stored was restored, with its old entries. */
const creationDelayMsMax = 60_000;

/**
 * @param before - the decoded object that the write replaced; undefined only if the write created the key.
 * @param after - undefined for a deletion.
 * @param timeMs - when the write was stored, if that is known.
 * @returns undefined if the manager cannot be known.
 */
export function managerOf(before: Json | undefined, after: Json | undefined, timeMs?: number): string | undefined {
  const entries = entriesOf(after);
  if (stringAt(after, "metadata", "deletionTimestamp") !== stringAt(before, "metadata", "deletionTimestamp"))
    return undefined;
  if (before === undefined) {
    const ageMs = (timeMs ?? NaN) - Date.parse(stringAt(after, "metadata", "creationTimestamp"));
    return entries.length === 1 && !(ageMs > creationDelayMsMax) ? soleManager(entries) : undefined;
  }
  const earlier = new Map(entriesOf(before).map((entry) => [identityOf(entry), entry]));
  const newest = [...earlier.values()].map(timeOf).sort().at(-1) ?? "";
  const stamped = entries.filter((entry) => {
    const previous = earlier.get(identityOf(entry));
    return previous === undefined || timeOf(entry) > timeOf(previous);
  });
  if (stamped.length > 0) return soleManager(stamped);
  // A second write within one second leaves the time as it is, but only the writer can own a field that has a new value.
  const isSameOwnership = isDeepStrictEqual(entries, entriesOf(before));
  return soleManager(
    entries.filter(
      (entry) =>
        [newest, ""].includes(timeOf(entry)) &&
        ownsNewValue(fieldAt(entry, "fieldsV1"), before, after, isSameOwnership),
    ),
  );
}

/** The managers that own fields of an object, other than through its status. */
export function managersOf(object: Json | undefined): string[] {
  const entries = entriesOf(object).filter((entry) => stringAt(entry, "subresource") !== "status");
  return entries.map((entry) => stringAt(entry, "manager"));
}

function entriesOf(object: Json | undefined): Json[] {
  const entries = arrayAt(object, "metadata", "managedFields");
  return entries.filter((entry) => !syntheticManagers.has(stringAt(entry, "manager")));
}

/** RFC 3339 in UTC, so that times compare as strings. */
const timeOf = (entry: Json): string => stringAt(entry, "time");

function identityOf(entry: Json): string {
  const version = stringAt(entry, "operation") === "Apply" ? "" : stringAt(entry, "apiVersion");
  return [version, stringAt(entry, "subresource"), stringAt(entry, "manager")].join(" ");
}

function soleManager(entries: readonly Json[]): string | undefined {
  const names = new Set(entries.map((entry) => stringAt(entry, "manager")));
  return names.size === 1 ? [...names][0] || undefined : undefined;
}

/**
 * @param fields - a node of a FieldsV1 tree.
 * @param isSameOwnership - otherwise a list or map without children in the tree may have lost another manager's item.
 */
function ownsNewValue(
  fields: Json | undefined,
  before: Json | undefined,
  after: Json | undefined,
  isSameOwnership: boolean,
): boolean {
  if (!isObject(fields) || after === undefined || isDeepStrictEqual(before, after)) return false;
  const children = Object.entries(fields).filter(([step]) => step !== ".");
  if (children.length === 0) return typeof after !== "object" || before === undefined || isSameOwnership;
  return children.some(([step, child]) =>
    ownsNewValue(child, childAt(before, step), childAt(after, step), isSameOwnership),
  );
}

/** @param step - `f:NAME` for a field, `k:{KEYS}` for an item of a keyed list, `v:VALUE` for an item of a set. */
function childAt(parent: Json | undefined, step: string): Json | undefined {
  if (step.startsWith("f:")) return fieldAt(parent, step.slice(2));
  let wanted: Json;
  try {
    wanted = parseJson(step.slice(2));
  } catch {
    return undefined;
  }
  if (step.startsWith("v:")) return arrayAt(parent).find((item) => isDeepStrictEqual(item, wanted));
  if (!step.startsWith("k:") || !isObject(wanted)) return undefined;
  const keys = Object.entries(wanted);
  return arrayAt(parent).find((item) => keys.every(([name, value]) => fieldAt(item, name) === value));
}
