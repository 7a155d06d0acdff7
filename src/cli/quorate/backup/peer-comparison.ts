/** The source of `backup save` hashes the file that it sent, so only its peers can reveal corruption on its disk. */
import type { InconclusiveComparison } from "../../../backup/snapshot-pipeline.ts";
import { memberVerdict, sufficientWitnesses } from "../../../base/corruption-verdicts.ts";
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { hashAtRevision } from "../../../client/tools/hash-kv.ts";
import { ClientError } from "../../../client/client-error.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import type { Logger } from "../../../platform/logger.ts";
import { reasons } from "../../../wire/errors.ts";
import type { Member } from "../../../wire/gen/etcdserverpb/rpc.ts";

export interface RemoteMember {
  readonly client: Client;
  readonly endpoint: string;
  /** Connects to another member of the cluster. */
  readonly connect: (endpoints: readonly string[]) => Promise<Client>;
  /** The timeout of short requests. */
  readonly timeoutMs: number;
}

interface Outcome {
  /** The revision at which a majority has another hash. */
  readonly corruptAt?: number;
  /** A compaction ended the comparison before any hash had a majority. */
  readonly isInterrupted?: boolean;
  /** A peer has another hash, and no hash has a majority. */
  readonly isDisputed?: boolean;
}

const advice = "compare `etcdctl endpoint hashkv --cluster`";

/** Unreachable peers are skipped. @throws {Error} if a majority has another hash. */
export async function compareWithPeers(
  log: Logger,
  source: RemoteMember,
  copy: KeyValueHash,
): Promise<InconclusiveComparison | void> {
  const first = await compare(log, source, copy);
  const last = first.isInterrupted ? await compareAgain(log, source, copy.revision) : first;
  if (last.corruptAt !== undefined)
    throw new Error(
      `${source.endpoint} is corrupt: its HashKV at revision ${last.corruptAt} differs from that of a majority; back up another member, and ${advice}`,
    );
  // The second comparison cannot clear the copy: the compaction may have removed the corrupt value from the source.
  if (first.isDisputed || last.isDisputed) return "disputed";
  if (!last.isInterrupted) return;
  log.warn("a compaction prevented the comparison of the backup with the peers", { revision: copy.revision });
  return "interrupted";
}

/** The copy equals its source, which can still be compared after a compaction. */
async function compareAgain(log: Logger, source: RemoteMember, revision: number): Promise<Outcome> {
  const own = await hashUnlessCompacted(source.client, revision)
    .then((hash) => hash ?? currentHash(source))
    .catch((error: unknown) => log.warn("cannot hash the source of the backup again", { error }));
  if (own === undefined) return { isInterrupted: true };
  const outcome = await compare(log, source, own);
  if (outcome.corruptAt === undefined) return outcome;
  // Without live keys, upstream's hash changes with the progress of a compaction.
  const later = await hashUnlessCompacted(source.client, own.revision);
  return later?.compactRevision === own.compactRevision && later.hash !== own.hash ? { isInterrupted: true } : outcome;
}

export async function hashUnlessCompacted(client: Client, revision: number): Promise<KeyValueHash | undefined> {
  try {
    const { hash, compactRevision } = await hashAtRevision(client, revision);
    return { hash, revision, compactRevision: Number(compactRevision) };
  } catch (error) {
    if (error instanceof ClientError && error.description === reasons.compacted.message) return undefined;
    throw error;
  }
}

async function currentHash({ client, timeoutMs }: RemoteMember): Promise<KeyValueHash | undefined> {
  const { header } = await client.call(methods.status, {}, { timeoutMs });
  return hashUnlessCompacted(client, Number(header?.revision));
}

async function compare(log: Logger, source: RemoteMember, own: KeyValueHash): Promise<Outcome> {
  const { client, timeoutMs } = source;
  const { header, members } = await client.call(methods.memberList, {}, { timeoutMs });
  const peers = members.filter(
    ({ ID, isLearner, clientURLs }) => ID !== header?.memberId && !isLearner && clientURLs.length > 0,
  );
  const responses: number[] = [];
  const votesFor = (hash: number): number => responses.filter((each) => each === hash).length;
  let wasCompacted = false;
  // One at a time, because upstream etcd applies no entry while it hashes.
  for (const peer of peers) {
    try {
      const response = await hashOfPeer(source, peer, own);
      if (response === "compacted") wasCompacted = true;
      else responses.push(response);
    } catch (error) {
      log.warn("cannot compare the backup with a peer", { peer: peer.name, error });
    }
    if (wasCompacted || votesFor(own.hash) >= sufficientWitnesses(peers.length)) break;
  }
  const differing = [...new Set(responses)].filter((hash) => hash !== own.hash).map(votesFor);
  const verdict = memberVerdict({
    agreeing: votesFor(own.hash),
    differing,
    members: peers.length + 1,
    isVerified: true,
  });
  if (verdict === "peers") return { corruptAt: own.revision };
  if (differing.length > 0) log.warn("the members' data differs", { revision: own.revision, advice });
  return verdict === "local" ? {} : { isInterrupted: wasCompacted, isDisputed: differing.length > 0 };
}

async function hashOfPeer(
  { connect, timeoutMs }: RemoteMember,
  { ID, clientURLs }: Member,
  own: KeyValueHash,
): Promise<number | "compacted"> {
  const client = await connect(clientURLs);
  try {
    const { header } = await client.call(methods.status, {}, { timeoutMs });
    if (header?.memberId !== ID) throw new Error("its client URL leads to another member");
    const theirs = await hashUnlessCompacted(client, own.revision);
    if (theirs === undefined || theirs.compactRevision > own.compactRevision) return "compacted";
    if (theirs.compactRevision < own.compactRevision) throw new Error("its compact revision differs");
    return theirs.hash;
  } finally {
    client.close();
  }
}
