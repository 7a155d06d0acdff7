/** What the search for a deletion needs to know about one version of a key. */
import { createHash } from "node:crypto";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { fieldAt, isObject, type Json, jsonText } from "../kubernetes/json.ts";
import { generatedResources, inspectObject, isDisposable, type ObjectFacts, type Reading } from "./object-facts.ts";

export interface Version {
  readonly revision: bigint;
  /** Equal for two versions that differ only in what Kubernetes changes while it deletes objects. */
  readonly content: string;
  /**
   * `routine`: deleted all the time, such as a key with a lease, an Event or a Deployment's Pod. `owned`: any other object with
   * an owner.
   */
  readonly tenure: "lasting" | "owned" | "routine";
  readonly isTerminating: boolean;
  readonly isEncrypted: boolean;
  readonly hasStatus: boolean;
  /** A controller creates the object again as soon as it is deleted. */
  readonly isRecreated: boolean;
  /** A controller rewrites the object, although it has neither an owner nor a status. */
  readonly isRewritten: boolean;
}

const rewrittenResources = new Set(["leases", "services/endpoints"]);
const recreatedObjects = new Set(["serviceaccounts/default", "configmaps/kube-root-ca.crt"]);

const lifecycleFields = new Set([
  "deletionGracePeriodSeconds",
  "deletionTimestamp",
  "finalizers",
  "generation",
  "managedFields",
  "ownerReferences",
]);

export function describeVersion(kv: KeyValue, reading: Reading): Version {
  const { lease, modRevision } = kv;
  const { facts, object = null } = inspectObject(kv, reading) ?? {};
  const { resource = "", name = "", isTerminating = false, isOpaque = false, hasStatus = false } = facts ?? {};
  const isRewritten = rewrittenResources.has(resource);
  return {
    revision: modRevision,
    content: object === null ? String(modRevision) : contentHash(object, resource),
    tenure: lease === 0n ? tenureOf(facts) : "routine",
    isTerminating,
    isEncrypted: isOpaque,
    hasStatus,
    isRecreated: isRewritten || recreatedObjects.has(`${resource}/${name}`),
    isRewritten,
  };
}

function tenureOf(facts: ObjectFacts | undefined): Version["tenure"] {
  if (facts === undefined) return "lasting";
  if (isDisposable(facts)) return "routine";
  if (facts.owners.length === 0) return "lasting";
  return generatedResources.includes(facts.resource) ? "routine" : "owned";
}

function contentHash(object: Json, resource: string): string {
  const entries = (value: Json | undefined): [string, unknown][] => (isObject(value) ? Object.entries(value) : []);
  // A Namespace's spec holds only its finalizers.
  const ignored = ["metadata", "status", ...(resource === "namespaces" ? ["spec"] : [])];
  const content = [
    entries(object).filter(([field]) => !ignored.includes(field)),
    entries(fieldAt(object, "metadata")).filter(([field]) => !lifecycleFields.has(field)),
  ];
  return createHash("sha256").update(jsonText(content)).digest().toString("latin1", 0, 12);
}
