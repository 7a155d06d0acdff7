/** What the cluster holds now, as far as it decides whether and how a key can be restored. */
import type { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import { type History } from "../history/history.ts";
import { isOfOtherServer, placeOf } from "../kubernetes/layout.ts";
import { type ApiServers, type DeletedObjects, readApiServers } from "./api-servers.ts";
import { type Bitmap, decodeBitmap } from "./allocation-bitmap.ts";
import type { Candidate } from "./candidates.ts";
import { inspectObject, isDisposable, type ObjectFacts, type Reading } from "./object-facts.ts";
import { keyText, objectsRange } from "../history/scope.ts";
import { uidsIn } from "./uids.ts";

export class LiveState {
  /** By key: cluster-scoped objects, Services, the objects in the candidates' namespaces, and whatever `add` was given. */
  readonly objects = new Map<string, ObjectFacts | undefined>();
  /** UIDs of candidates that these objects refer to. */
  readonly referencedUids = new Set<string>();
  /** Leases of candidates that have not expired. */
  readonly leases = new Set<bigint>();
  /** The create revision of each Namespace, by name. */
  readonly namespaces = new Map<string, bigint>();
  /** By name below `ranges/`; undefined if the value cannot be decoded. */
  readonly bitmaps = new Map<string, Bitmap | undefined>();
  readonly etcdPrefix: string;
  /** The revision at which the state was read. */
  readonly revision: bigint;
  readonly servers: ApiServers;
  readonly reading: Reading;
  readonly #candidateUids: ReadonlySet<string | undefined>;

  constructor(candidates: readonly Candidate[], reading: Reading, revision: bigint, servers: ApiServers) {
    this.revision = revision;
    this.etcdPrefix = reading.etcdPrefix;
    this.reading = reading;
    this.servers = servers;
    this.#candidateUids = new Set(candidates.map(({ facts }) => facts?.uid));
  }

  add(kv: Pick<KeyValue, "key" | "value" | "createRevision" | "modRevision">): void {
    const { value, createRevision } = kv;
    const key = keyText(kv.key);
    const location = placeOf(key, this.reading);
    if (location?.resource === "ranges") this.bitmaps.set(location.name, decodeBitmap(value));
    if (location?.resource === "namespaces") this.namespaces.set(location.name, createRevision);
    const facts = inspectObject(kv, this.reading)?.facts;
    this.objects.set(key, facts);
    if (facts === undefined) return;
    for (const uid of uidsIn(value)) if (this.#candidateUids.has(uid)) this.referencedUids.add(uid);
  }
}

export async function readLiveState(
  objects: DeletedObjects,
  reading: Reading,
  { client, cluster, timeoutMs }: { readonly client: Client; readonly cluster: History; readonly timeoutMs: number },
): Promise<LiveState> {
  const { candidates } = objects;
  const live = new LiveState(candidates, reading, cluster.newest, await readApiServers(cluster, reading, objects));
  const deleted = candidates.filter(({ value, facts }) => value !== undefined && !(facts && isDisposable(facts)));
  for (const ID of new Set(deleted.map(({ lease }) => lease))) {
    if (ID !== 0n && (await client.call(methods.leaseTimeToLive, { ID }, { timeoutMs })).TTL > 0n) live.leases.add(ID);
  }
  const namespaces = new Set(deleted.flatMap(({ facts }) => facts?.namespace ?? []));
  if (namespaces.size === 0) return live;
  const ownerNames = new Set(deleted.flatMap(({ facts }) => facts?.owners.map(({ name }) => name) ?? []));
  const filter = (key: Uint8Array): boolean => {
    const location = placeOf(keyText(key), reading);
    if (location === undefined) return false;
    if (isOfOtherServer(location))
      return ownerNames.has(location.name) || (location.namespace !== "" && namespaces.has(location.namespace));
    if (isDisposable(location)) return location.resource === "ranges";
    return location.namespace === "" || location.resource === "services/specs" || namespaces.has(location.namespace);
  };
  for await (const kv of cluster.read(objectsRange(reading), cluster.newest, {
    filter,
  })) {
    live.add(kv);
  }
  return live;
}
