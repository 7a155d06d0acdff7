/** What the cluster holds now, as far as it decides whether and how a key can be restored. */
import type { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";
import { type History, prefixRange } from "../history/history.ts";
import { parseRegistryKey } from "../kubernetes/registry-key.ts";
import type { Candidate } from "./candidates.ts";
import { inspectObject, isDisposable, type ObjectFacts } from "./object-facts.ts";
import { keyBytes, keyText } from "./scope.ts";
import { uidsIn } from "./uids.ts";

export class LiveState {
  /** By key: cluster-scoped objects, Services, the objects in the candidates' namespaces, and whatever `add` was given. */
  readonly objects = new Map<string, ObjectFacts | undefined>();
  /** UIDs of candidates that these objects refer to. */
  readonly referencedUids = new Set<string>();
  /** Leases of candidates that have not expired. */
  readonly leases = new Set<bigint>();
  readonly etcdPrefix: string;
  readonly #candidateUids: ReadonlySet<string | undefined>;

  constructor(candidates: readonly Candidate[], etcdPrefix: string) {
    this.etcdPrefix = etcdPrefix;
    this.#candidateUids = new Set(candidates.map(({ facts }) => facts?.uid));
  }

  add(key: string, value: Uint8Array): void {
    const facts = inspectObject(key, value, this.etcdPrefix)?.facts;
    this.objects.set(key, facts);
    if (facts === undefined) return;
    for (const uid of uidsIn(value)) if (this.#candidateUids.has(uid)) this.referencedUids.add(uid);
  }
}

export async function readLiveState(
  candidates: readonly Candidate[],
  etcdPrefix: string,
  { client, cluster, timeoutMs }: { readonly client: Client; readonly cluster: History; readonly timeoutMs: number },
): Promise<LiveState> {
  const live = new LiveState(candidates, etcdPrefix);
  const deleted = candidates.filter(({ value, facts }) => value !== undefined && !(facts && isDisposable(facts)));
  for (const ID of new Set(deleted.map(({ lease }) => lease))) {
    if (ID !== 0n && (await client.call(methods.leaseTimeToLive, { ID }, { timeoutMs })).TTL > 0n) live.leases.add(ID);
  }
  const namespaces = new Set(deleted.flatMap(({ facts }) => facts?.namespace ?? []));
  if (namespaces.size === 0) return live;
  const filter = (key: Uint8Array): boolean => {
    const location = parseRegistryKey(keyText(key), etcdPrefix);
    if (location === undefined || isDisposable(location)) return false;
    return location.namespace === "" || location.resource === "services/specs" || namespaces.has(location.namespace);
  };
  for await (const { key, value } of cluster.read(prefixRange(keyBytes(`${etcdPrefix}/`)), cluster.newest, {
    filter,
  })) {
    live.add(keyText(key), value);
  }
  return live;
}
