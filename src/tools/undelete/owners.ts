/** Resolves owner references the way Kubernetes' garbage collector will, once the plan is carried out. */
import type { Candidate } from "./candidates.ts";
import type { LiveState } from "./live-state.ts";
import {
  generatedResources,
  type ObjectFacts,
  opaqueIdentities,
  opaqueIdentity,
  type OwnerReference,
} from "./object-facts.ts";
import { isUuid } from "./uids.ts";

export type Owner =
  /** It exists. Its UID differs from the reference's if it was recreated, or restored by an earlier run. */
  | { readonly state: "live"; readonly uid: string }
  | { readonly state: "restored"; readonly candidate: Candidate }
  /** `candidate`: the owner, if it was selected and is skipped. */
  | { readonly state: "gone"; readonly candidate: Candidate | undefined }
  | { readonly state: "recreated" };

const identity = (namespace: string, { group, kind, name }: OwnerReference): string =>
  `${namespace}/${group}/${kind}/${name}`;
const identityOf = (facts: ObjectFacts): string =>
  facts.isOpaque ? opaqueIdentity(facts) : identity(facts.namespace, facts);

export class Owners {
  readonly #live = new Map<string, ObjectFacts>();
  readonly #candidates = new Map<string, Candidate>();
  readonly #restored: ReadonlySet<Candidate>;

  /** @param restored - may shrink between calls of `resolve`. */
  constructor(candidates: readonly Candidate[], restored: ReadonlySet<Candidate>, live: LiveState) {
    this.#restored = restored;
    for (const facts of live.objects.values()) {
      if (facts !== undefined && !facts.isTerminating) this.#live.set(identityOf(facts), facts);
    }
    for (const candidate of candidates) {
      const { facts } = candidate;
      if (facts !== undefined) this.#candidates.set(identityOf(facts), candidate);
    }
  }

  resolve(dependent: Candidate, reference: OwnerReference): Owner {
    const { namespace = "", resource = "" } = dependent.facts ?? {};
    const find = <Value>(map: ReadonlyMap<string, Value>, wanted: OwnerReference): Value | undefined =>
      map.get(identity(namespace, wanted)) ?? map.get(identity("", wanted));
    const [live, candidate] = [find(this.#live, reference), find(this.#candidates, reference)];
    const wasOwner = candidate?.facts?.uid === reference.uid;
    if (wasOwner && this.#restored.has(candidate)) return { state: "restored", candidate };
    if (live?.uid === reference.uid) return { state: "live", uid: live.uid };
    if (live !== undefined) {
      const wasRestored = wasOwner && candidate.facts?.created === live.created;
      const canRewrite = isUuid(reference.uid) && isUuid(live.uid) && !dependent.pinnedUids.has(reference.uid);
      const isWanted = wasRestored || !generatedResources.includes(resource);
      return canRewrite && isWanted ? { state: "live", uid: live.uid } : { state: "recreated" };
    }
    // The UID of an encrypted object is unknown. It is taken for the owner if its key fits.
    const encrypted = opaqueIdentities(namespace, reference);
    const encryptedCandidate = encrypted.map((each) => this.#candidates.get(each)).find((each) => each !== undefined);
    if (encryptedCandidate !== undefined && this.#restored.has(encryptedCandidate)) {
      return { state: "restored", candidate: encryptedCandidate };
    }
    if (encrypted.some((each) => this.#live.has(each))) return { state: "live", uid: reference.uid };
    return { state: "gone", candidate: wasOwner ? candidate : undefined };
  }
}
