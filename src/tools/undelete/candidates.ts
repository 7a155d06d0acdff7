/** Reads the keys of a scope at the chosen revision. Only the values of keys that no longer exist are kept. */
import { humanSize } from "../../base/human-size.ts";
import type { History } from "../history/history.ts";
import { inspectObject, type ObjectFacts } from "./object-facts.ts";
import { keyText, type Scope } from "./scope.ts";
import { pinnedUids } from "./uids.ts";

export interface Candidate {
  readonly key: string;
  /** Undefined if the key exists. */
  readonly value: Uint8Array | undefined;
  readonly lease: bigint;
  /** Undefined unless it is a Kubernetes object. */
  readonly facts: ObjectFacts | undefined;
  readonly pinnedUids: ReadonlySet<string>;
}

/** The plan is held in memory. */
const valueBytesMax = 2 ** 30;
const deletedKeysMax = 1_000_000;
const none: ReadonlySet<string> = new Set();

/** Leaves out keys that have existed without interruption since the revision. @throws {Error} if the rest is too large. */
export async function readCandidates(
  scope: Scope,
  past: History,
  revision: bigint,
  cluster: History,
): Promise<Candidate[]> {
  const { range, filter, etcdPrefix } = scope;
  const createRevisions = new Map<string, bigint>();
  for await (const kv of cluster.read(range, cluster.newest, { filter, keysOnly: true })) {
    createRevisions.set(keyText(kv.key), kv.createRevision);
  }
  const candidates: Candidate[] = [];
  let bytes = 0;
  for await (const kv of past.read(range, revision, { filter })) {
    const key = keyText(kv.key);
    if (createRevisions.get(key) === kv.createRevision) continue;
    const isDeleted = !createRevisions.has(key);
    if (isDeleted) bytes += kv.value.length;
    if (bytes > valueBytesMax || candidates.length >= deletedKeysMax) {
      throw new Error(
        `more than ${deletedKeysMax} keys or ${humanSize(valueBytesMax)} were deleted; ` +
          `undelete narrower prefixes with --rev ${revision}, or use "quorate restore"`,
      );
    }
    const inspected = inspectObject(key, kv.value, etcdPrefix);
    candidates.push({
      key,
      value: isDeleted ? new Uint8Array(kv.value) : undefined,
      lease: kv.lease,
      facts: inspected?.facts,
      pinnedUids: isDeleted && inspected !== undefined ? pinnedUids(kv.value, inspected.object) : none,
    });
  }
  return candidates;
}
