/**
 * Decides whether the running API servers can read a deleted object. One value that they cannot read fails every list and watch
 * of its resource, and the API does not delete it. The evidence is in the live store; see `api-servers.ts`.
 */
import { decodeStored } from "../kubernetes/decode.ts";
import type { Decryptor, StoredPair } from "../kubernetes/encryption-config.ts";
import { messageNamed } from "../kubernetes/schema.ts";
import { keyBytes } from "../history/scope.ts";
import type { ApiServers, Usage } from "./api-servers.ts";
import type { Candidate } from "./candidates.ts";
import { instancesPath, isCustom, type ObjectFacts } from "./object-facts.ts";
import { type Definition, encryptionText, type StoredForm, unencrypted } from "./stored-form.ts";

export type Unreadable =
  | "undecodable"
  | "key-retired"
  | "version-dropped"
  | "version-removed"
  | "kind-changed"
  | "definition-gone";

export type Doubt = "key-unconfirmed" | "version-unconfirmed" | "version-not-stored" | "encoding-unconfirmed";

/** `detail` names the key or the version. With `encryptLike`, the value is readable under the key of that live value. */
export type Verdict =
  | { readonly reason: Unreadable; readonly detail: string }
  | { readonly doubt: Doubt; readonly detail: string }
  | { readonly encryptLike: StoredPair };

export interface Evidence {
  readonly servers: ApiServers;
  /** The file that the user says the API servers run with. */
  readonly decryptor: Decryptor | undefined;
  /** The CustomResourceDefinition of a custom resource, if it exists or is restored too. */
  definitionFor(facts: ObjectFacts): ObjectFacts | undefined;
}

/** @returns nothing for a readable value. */
export function judgeReadability(candidate: Candidate, evidence: Evidence): Verdict[] {
  const { facts, place } = candidate;
  const usage = evidence.servers.usage.get(place?.resource ?? "");
  if (usage === undefined) return [];
  if (facts === undefined) {
    const isServed = !isCustom(place!) || usage.some(({ form }) => form.kind !== "" || form.encryption !== unencrypted);
    return isServed ? [{ reason: "undecodable", detail: "it is not a Kubernetes object" }] : [];
  }
  const { form } = facts;
  const ofContent = facts.isOpaque
    ? [opaqueVersionVerdict(facts, evidence)]
    : [
        kindVerdict(form, usage),
        versionVerdict(facts, usage, evidence),
        encodingVerdict(form, usage, evidence.servers),
      ];
  return [
    keyVerdict(candidate, facts, usage, evidence),
    ...ofContent,
    instancesVerdict(facts, evidence.servers),
  ].filter((verdict) => verdict !== undefined);
}

/** Whether live values show that the API servers read compressed ones. */
export function readsCompressed({ usage }: ApiServers): boolean {
  return usage.values().some((forms) => forms.some(({ form }) => form.isCompressed));
}

function keyVerdict(
  { key, value, modRevision }: Candidate,
  { form: { encryption }, resource }: ObjectFacts,
  usage: readonly Usage[],
  { servers, decryptor }: Evidence,
): Verdict | undefined {
  const retired = (why: string): Verdict => ({ reason: "key-retired", detail: `${encryption}; ${why}` });
  const same = usage.filter(({ form }) => form.encryption === encryption);
  const isPlain = encryption === unencrypted;
  // A later value with the same key name may have another secret.
  if (same.some(({ oldest }) => isPlain || oldest <= servers.revision)) return undefined;
  const doubt = { doubt: "key-unconfirmed", detail: encryption } as const;
  const configured = decryptor?.encryptionsFor(resource)?.map(encryptionText);
  if (configured !== undefined) {
    const decoded = decodeStored({ key: keyBytes(key), value: value! }, decryptor);
    if (decoded.format === "encrypted" && decoded.problem !== undefined) return retired(decoded.problem);
    // An outdated file would not read the live values, or would not have written the latest one.
    const isRead = ({ form }: Usage): boolean =>
      configured.includes(form.encryption) && (form.kind !== "" || isKms(form.encryption));
    const latest = usage
      .filter(({ newest }) => newest.modRevision > modRevision)
      .toSorted((a, b) => Number(b.newest.modRevision - a.newest.modRevision))
      .at(0);
    if (!usage.every(isRead) || (latest !== undefined && latest.form.encryption !== configured[0]))
      return retired("the encryption configuration is not the one with which the live values were written");
    // The file may be a copy with a retired key, or newer than the API servers. Only a live value proves a key.
    if (latest !== undefined && decoded.format !== "encrypted") {
      if (!isKms(latest.form.encryption)) return { encryptLike: latest.newest };
      if (same.length === 0) return retired(`later values have ${latest.form.encryption}, and no live one has this`);
    }
    if (!configured.includes(encryption)) return retired("the encryption configuration lacks it");
    if (same.length > 0) return undefined;
    if (configured[0] === encryption) return isPlain ? undefined : doubt;
    return decoded.format === "encrypted"
      ? doubt
      : retired("no later value shows the current key; create any object of the resource, and repeat");
  }
  const later = usage.find(({ form, newest }) => form.encryption !== encryption && newest.modRevision > modRevision);
  if (later !== undefined && same.length === 0)
    return retired(`later values have ${later.form.encryption}, and no live one has this`);
  if (servers.hasRestarted === true && !isPlain)
    return retired("no live value from before the deletion has it, and an API server has restarted since");
  if (same.length > 0 && servers.hasRestarted === false && later === undefined) return undefined;
  // An API server can also reload its keys without a restart.
  return !isPlain || servers.hasRestarted === true ? doubt : undefined;
}

const isKms = (encryption: string): boolean => encryption.startsWith("kms");

function kindVerdict({ kind }: StoredForm, usage: readonly Usage[]): Verdict | undefined {
  const kinds = new Set(usage.flatMap(({ form }) => form.kind || []));
  if (kinds.size === 0 || kinds.has(kind)) return undefined;
  return { reason: "kind-changed", detail: `${kind}; the live objects are ${[...kinds].join(", ")}` };
}

function versionVerdict(facts: ObjectFacts, usage: readonly Usage[], evidence: Evidence): Verdict | undefined {
  const { served, hasRestarted } = evidence.servers;
  const { apiVersion, kind, encoding } = facts.form;
  const definition = isCustom(facts) ? evidence.definitionFor(facts) : undefined;
  if (definition?.definition !== undefined) return definitionVerdict(facts, definition.definition);
  if (usage.some(({ form }) => form.apiVersion === apiVersion) && (!isCustom(facts) || definition !== undefined))
    return undefined;
  const doubt = { doubt: "version-unconfirmed", detail: apiVersion } as const;
  if (definition !== undefined) return doubt;
  if (served === undefined) return undefined;
  const isGroupServed = served.values().some((each) => each.replace(/\/?[^/]*$/, "") === facts.group);
  // An aggregated API server has no definitions, but its objects may have the same keys.
  if (isCustom(facts)) {
    return evidence.servers.aggregated.has(apiVersion) ? undefined : { reason: "definition-gone", detail: apiVersion };
  }
  const stage = /alpha|beta/.exec(apiVersion.split("/").at(-1)!)?.[0];
  if (served.has(apiVersion) && stage !== "alpha") return undefined;
  // Their stored version is not served, and has never changed.
  if (["CustomResourceDefinition", "APIService"].includes(kind)) return undefined;
  // Kubernetes still decodes a beta version that it no longer serves, but makes no such promise for an alpha version.
  const isKnown = encoding !== "protobuf" || messageNamed(`${apiVersion}.${kind}`) !== undefined;
  const mayDecode = served.has(apiVersion) || (stage === "beta" && isGroupServed && isKnown);
  if (!mayDecode) return { reason: "version-removed", detail: apiVersion };
  return hasRestarted === false ? undefined : doubt;
}

function definitionVerdict({ form, namespace }: ObjectFacts, definition: Definition): Verdict | undefined {
  const { apiVersion, kind } = form;
  if (!definition.versions.includes(apiVersion)) {
    return { reason: "version-dropped", detail: `${apiVersion}; the definition has ${definition.versions.join(", ")}` };
  }
  if (definition.kind !== "" && definition.kind !== kind)
    return { reason: "kind-changed", detail: `${kind}; the definition has ${definition.kind}` };
  if (definition.isNamespaced !== (namespace !== ""))
    return {
      reason: "kind-changed",
      detail: `the definition is ${namespace === "" ? "namespaced" : "cluster-scoped"}`,
    };
  const isProtected = definition.storedVersions.length === 0 || definition.storedVersions.includes(apiVersion);
  return isProtected ? undefined : { doubt: "version-not-stored", detail: apiVersion };
}

/** The version of an encrypted custom resource is unknown, but it was one of those that the definition had then. */
function opaqueVersionVerdict(facts: ObjectFacts, evidence: Evidence): Verdict | undefined {
  if (!isCustom(facts) || evidence.servers.served === undefined) return undefined;
  const definition = evidence.definitionFor(facts);
  if (definition === undefined) return { reason: "definition-gone", detail: facts.resource };
  if (definition.revision <= evidence.servers.revision) return undefined;
  return {
    reason: "version-dropped",
    detail: "the definition has changed, and the object's version is unknown without --encryption-config",
  };
}

function encodingVerdict(form: StoredForm, usage: readonly Usage[], servers: ApiServers): Verdict | undefined {
  const isInUse = (test: (other: StoredForm) => boolean): boolean => usage.some((each) => test(each.form));
  if (servers.hasRestarted === false) return undefined;
  if (form.encoding === "cbor" && !isInUse(({ encoding }) => encoding === "cbor"))
    return { doubt: "encoding-unconfirmed", detail: "CBOR" };
  // An unencrypted value is decompressed before it is written.
  if (form.isCompressed && form.encryption !== unencrypted && !readsCompressed(servers))
    return { doubt: "encoding-unconfirmed", detail: "compressed" };
  return undefined;
}

/** A definition must accept the custom resources that exist without it. */
function instancesVerdict(facts: ObjectFacts, { usage }: ApiServers): Verdict | undefined {
  const { versions = [] } = facts.definition ?? {};
  const live = versions.length === 0 ? [] : (usage.get(instancesPath(facts)) ?? []);
  const other = live.find(({ form }) => form.apiVersion !== "" && !versions.includes(form.apiVersion));
  return other && { reason: "version-dropped", detail: `it lacks ${other.form.apiVersion}, which live objects have` };
}
