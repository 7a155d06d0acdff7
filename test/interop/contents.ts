/** Reads a server's state in a form that must not change when another implementation starts on its data directory. */
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { defaultTimeoutMs } from "../support/process.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };
const everyKey = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0) };

/** How many revisions are hashed, spread over the uncompacted history. */
const hashedRevisions = 7;

export interface Contents {
  readonly revision: number;
  readonly compactRevision: number;
  /** Revision → HashKV. */
  readonly hashes: Readonly<Record<number, number>>;
  readonly keys: readonly string[];
  /** Lease → granted seconds and keys. */
  readonly leases: Readonly<Record<string, string>>;
  /** IDs, names and peer URLs. Client URLs are omitted because every start publishes them again. */
  readonly members: readonly string[];
}

/**
 * @param hashAt - revisions to hash; by default several between the compact revision (exclusive) and the current one.
 * The hash at the compact revision is not stable: a restart drops the tombstones at that revision, in etcd 3.5 and 3.6
 * as in quorate.
 */
export function readContents(endpoint: string, hashAt?: readonly number[]): Promise<Contents> {
  return withClient(endpoint, async (client) => {
    const { kvs, header } = await client.call(methods.range, everyKey, callOptions);
    const revision = Number(header?.revision);
    const { compactRevision } = await client.call(methods.hashKv, {}, callOptions);
    const hashes: Record<number, number> = {};
    for (const at of hashAt ?? spread(Math.max(1, Number(compactRevision) + 1), revision)) {
      hashes[at] = (await client.call(methods.hashKv, { revision: BigInt(at) }, callOptions)).hash;
    }
    const leases: Record<string, string> = {};
    for (const { ID } of (await client.call(methods.leaseList, {}, callOptions)).leases) {
      const { grantedTTL, keys } = await client.call(methods.leaseTimeToLive, { ID, keys: true }, callOptions);
      leases[ID.toString(16)] = `${grantedTTL} s: ${keys.map(text).sort().join(" ")}`;
    }
    const { members } = await client.call(methods.memberList, {}, callOptions);
    return {
      revision,
      compactRevision: Number(compactRevision),
      hashes,
      keys: kvs.map((kv) => [text(kv.key), kv.createRevision, kv.modRevision, kv.version, kv.lease].join(" ")),
      leases: Object.fromEntries(Object.entries(leases).sort(([a], [b]) => (a < b ? -1 : 1))),
      members: members.map(({ ID, name, peerURLs }) => `${ID.toString(16)} ${name} ${peerURLs.join(",")}`),
    };
  });
}

function spread(first: number, last: number): number[] {
  const step = Math.max(1, Math.floor((last - first) / (hashedRevisions - 1)));
  const revisions = new Set([last]);
  for (let at = first; at < last; at += step) revisions.add(at);
  return [...revisions].sort((a, b) => a - b);
}

function text(value: Uint8Array): string {
  return Buffer.from(value).toString("latin1");
}
