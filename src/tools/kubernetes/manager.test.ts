import { expect, test } from "vitest";
import type { Json, JsonObject } from "./json.ts";
import { managerOf } from "./manager.ts";

const timeAt = (second: number): string => `2027-01-09T14:00:0${second}Z`;

function entry(manager: string, second: number | undefined, spec: JsonObject, subresource = ""): Json {
  const time = second === undefined ? {} : { time: timeAt(second) };
  return { manager, operation: "Update", apiVersion: "apps/v1", subresource, ...time, fieldsV1: { "f:spec": spec } };
}

function object(spec: JsonObject, ...managedFields: Json[]): JsonObject {
  return { metadata: { creationTimestamp: timeAt(0), managedFields }, spec };
}

const [a, b] = [{ "f:a": {} }, { "f:b": {} }];
const both = object({ a: 1, b: 1 }, entry("helm", 1, a), entry("operator", 1, b));
const image = { "f:containers": { 'k:{"name":"app"}': { ".": {}, "f:image": {} } } };
const containers = (name: string): JsonObject => ({ containers: [{ name: "proxy" }, { name: "app", image: name }] });

test.each<[string, Json | undefined, Json | undefined, string | undefined]>([
  ["a creation", undefined, object({ a: 1 }, entry("helm", 0, a)), "helm"],
  ["a creation with the entries of an earlier object", undefined, both, undefined],
  ["a deletion", both, undefined, undefined],
  ["a later time", both, object({ a: 2, b: 1 }, entry("helm", 2, a), entry("operator", 1, b)), "helm"],
  ["a new entry", both, object({ a: 2, b: 1 }, entry("edit", 1, a), entry("operator", 1, b)), "edit"],
  ["the same second", both, object({ a: 1, b: 2 }, entry("helm", 1, a), entry("operator", 1, b)), "operator"],
  [
    "the same second, in a keyed list",
    object(containers("v1"), entry("helm", 1, image)),
    object(containers("v2"), entry("helm", 1, image)),
    "helm",
  ],
  [
    "the scale subresource, which has no time",
    object({ a: 1, b: 1 }, entry("helm", 1, a), entry("hpa", undefined, b, "scale")),
    object({ a: 1, b: 2 }, entry("helm", 1, a), entry("hpa", undefined, b, "scale")),
    "hpa",
  ],
  ["the removal of a field", both, object({ a: 1 }, entry("helm", 1, a)), undefined],
  [
    "the removal of a field from another manager's map",
    object({ a: { b: 1 } }, entry("helm", 1, a), entry("edit", 1, { "f:a": b })),
    object({ a: {} }, entry("helm", 1, a)),
    undefined,
  ],
  [
    "a write past the API server to a field of an older entry",
    object({ a: 1, b: 1 }, entry("helm", 1, a), entry("operator", 2, b)),
    object({ a: 2, b: 1 }, entry("helm", 1, a), entry("operator", 2, b)),
    undefined,
  ],
  [
    "a first server-side apply",
    object({ a: 1, b: 1 }),
    object({ a: 2, b: 1 }, entry("flux", 1, a), entry("before-first-apply", 1, b)),
    "flux",
  ],
  ["an object without entries", object({ a: 1 }), object({ a: 2 }), undefined],
])("%s", (_, before, after, manager) => {
  expect(managerOf(before, after)).toBe(manager);
});

test("an object that is stored long after its creation was restored, by an unknown manager", () => {
  const created = object({ a: 1 }, entry("helm", 0, a));
  expect(managerOf(undefined, created, Date.parse(timeAt(1)))).toBe("helm");
  expect(managerOf(undefined, created, Date.parse(timeAt(1)) + 3_600_000)).toBeUndefined();
});
