/** What the live store shows about the running API servers: the versions that they serve, and the forms that they have stored. */
import { isClientError } from "../../client/client-error.ts";
import { reasons } from "../../wire/errors.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { type History, prefixRange } from "../history/history.ts";
import { keyBytes, keyText } from "../history/scope.ts";
import { decodeStored } from "../kubernetes/decode.ts";
import { stringAt } from "../kubernetes/json.ts";
import { isOfOtherServer } from "../kubernetes/layout.ts";
import { groupResourceAt } from "../kubernetes/resources.ts";
import type { Candidate } from "./candidates.ts";
import { instancesPath, isDisposable, type Reading } from "./object-facts.ts";
import { type StoredForm, storedFormOf } from "./stored-form.ts";

/** The live values of one resource that have one form. */
export interface Usage {
  readonly form: StoredForm;
  /** The lowest revision that wrote one of them. */
  readonly oldest: bigint;
  /** The one that was written last. */
  readonly newest: KeyValue;
}

export interface ApiServers {
  /** Each `apiVersion` for which they have registered an APIService. Undefined if there is none. */
  readonly served: ReadonlySet<string> | undefined;
  /** Those of them that another server serves. */
  readonly aggregated: ReadonlySet<string>;
  /** By resource. It is complete, unless it has the form of every candidate, in a value from before the deletion. */
  readonly usage: ReadonlyMap<string, readonly Usage[]>;
  /** One of them has started since the deletion, possibly as another release or with other keys. Undefined if that is unknown. */
  readonly hasRestarted: boolean | undefined;
  /** The last revision before the deletion. */
  readonly revision: bigint;
}

export interface DeletedObjects {
  readonly candidates: readonly Candidate[];
  readonly revision: bigint;
}

export async function readApiServers(cluster: History, reading: Reading, deleted: DeletedObjects): Promise<ApiServers> {
  const { revision } = deleted;
  const wanted = wantedForms(deleted.candidates);
  const usage = new Map<string, Usage[]>();
  if (wanted.size === 0) return { served: undefined, aggregated: new Set(), usage, hasRestarted: undefined, revision };
  const { served, aggregated } = await readServed(cluster, reading);
  for (const [resource, forms] of wanted) {
    // Without an API server, a key that merely looks like an object's is an application's.
    if (served !== undefined || !forms.has("other"))
      usage.set(resource, await readUsage(cluster, reading, resource, { forms, revision }));
  }
  return { served, aggregated, usage, hasRestarted: await readRestart(cluster, reading, revision), revision };
}

/**
 * An API server deletes and creates its key below `masterleases/` when it starts, unless its endpoint reconciler is off. Its Lease
 * object shows nothing: that keeps its holder.
 */
async function readRestart(cluster: History, { etcdPrefix }: Reading, revision: bigint): Promise<boolean | undefined> {
  const leases = await Array.fromAsync(readBelow(cluster, `${etcdPrefix}/masterleases/`));
  return leases.length === 0 ? undefined : leases.some(({ createRevision }) => createRevision > revision);
}

/** `all`: every form in use is wanted. `other`: a value that is no object. */
type WantedForm = StoredForm | "all" | "other";

function wantedForms(candidates: readonly Candidate[]): Map<string, Set<WantedForm>> {
  const wanted = new Map<string, Set<WantedForm>>();
  const want = (resource: string, form: WantedForm): unknown =>
    wanted.getOrInsertComputed(resource, () => new Set()).add(form);
  for (const { value, facts, place } of candidates) {
    if (value === undefined || place === undefined || isDisposable(place)) continue;
    if (facts?.definition !== undefined) want(instancesPath(facts), "all");
    if (facts !== undefined) want(facts.resource, facts.form);
    else if (!isOfOtherServer(place) && groupResourceAt(place.resource) !== undefined) want(place.resource, "other");
  }
  for (const forms of wanted.values()) if (forms.size > 1) forms.delete("other");
  return wanted;
}

async function readServed(cluster: History, reading: Reading): Promise<Pick<ApiServers, "served" | "aggregated">> {
  const prefix = `${reading.etcdPrefix}/apiregistration.k8s.io/apiservices/`;
  const [served, aggregated] = [new Set<string>(), new Set<string>()];
  for await (const kv of readBelow(cluster, prefix)) {
    const [version, ...group] = keyText(kv.key).slice(prefix.length).split(".");
    const apiVersion = group.join(".") === "" ? version : `${group.join(".")}/${version}`;
    const decoded = decodeStored(kv, reading.decryptor);
    served.add(apiVersion);
    if ("object" in decoded && stringAt(decoded.object, "spec", "service", "name") !== "") aggregated.add(apiVersion);
  }
  // Every API server registers the core group.
  return { served: served.has("v1") ? served : undefined, aggregated };
}

async function readUsage(
  cluster: History,
  { etcdPrefix, decryptor }: Reading,
  resource: string,
  { forms, revision }: { readonly forms: ReadonlySet<WantedForm>; readonly revision: bigint },
): Promise<Usage[]> {
  const usage = new Map<StoredForm, Usage>();
  const unconfirmed = new Set(forms);
  const prefix = resource.startsWith("/") ? `${resource}/` : `${etcdPrefix}/${resource}/`;
  for await (const kv of readBelow(cluster, prefix)) {
    const { modRevision: written } = kv;
    const form = storedFormOf(decodeStored(kv, decryptor));
    const { oldest = written, newest = kv } = usage.get(form) ?? {};
    usage.set(form, {
      form,
      oldest: written < oldest ? written : oldest,
      newest: written > newest.modRevision ? kv : newest,
    });
    unconfirmed.delete("other");
    if (written <= revision) unconfirmed.delete(form);
    if (unconfirmed.size === 0) break;
  }
  return [...usage.values()];
}

/** Yields nothing if the user may not read the keys. */
async function* readBelow(cluster: History, prefix: string): AsyncIterable<KeyValue> {
  try {
    yield* cluster.read(prefixRange(keyBytes(prefix)), cluster.newest);
  } catch (error) {
    if (!isClientError(error, reasons.permissionDenied.message)) throw error;
  }
}
