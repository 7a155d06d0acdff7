/** The source of `backup save` hashes the file that it sent, so only its peers can reveal corruption on its disk. */
import type { PeerVerdict, SnapshotCopy } from "../../../backup/snapshot-pipeline.ts";
import { memberVerdict, sufficientWitnesses } from "../../../base/corruption-verdicts.ts";
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { compareCachedHashes } from "../../../hashes/cached-hashes.ts";
import { ClientTarget } from "../../../hashes/client-target.ts";
import { HashCollector, hasReason, ScanOmitted } from "../../../hashes/collector.ts";
import { compareMembers } from "../../../hashes/compare-members.ts";
import { Comparison, decisive } from "../../../hashes/comparison.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import type { RestoreHost } from "../../../offline/restore/restore.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { Member } from "../../../wire/gen/etcdserverpb/rpc.ts";

/** A majority of independent members has other data than the source. */
export class CorruptSourceError extends Error {}

export interface RemoteMember {
  readonly client: Client;
  readonly endpoint: string;
  /** Connects to another member of the cluster. */
  readonly connect: (endpoints: readonly string[]) => Promise<Client>;
  readonly httpGet: (endpoint: string, path: string) => Promise<{ readonly body: Uint8Array }>;
  /** The timeout of short requests. */
  readonly timeoutMs: number;
  /** `--scan-upstream`. */
  readonly scansUpstream: boolean;
}

/** How far a backup was compared. */
export interface Coverage {
  /** The revision up to which the source was compared with a peer. */
  comparedRevision?: number | undefined;
  /** The source is a large upstream member, which did not hash its current data. */
  omitsSource?: boolean;
  /** The same for a peer. */
  omitsPeers?: boolean;
}

interface Peers {
  readonly source: ClientTarget;
  readonly reachable: readonly ClientTarget[];
  readonly count: number;
}

const advice = "compare `etcdctl endpoint hashkv --cluster`";

export class BackupComparison {
  readonly coverage: Coverage = {};
  readonly #log: Logger;
  readonly #source: RemoteMember;
  readonly #collector: HashCollector;
  #mayScan: boolean;

  constructor({ log, clock }: RestoreHost, source: RemoteMember) {
    this.#log = log;
    this.#source = source;
    this.#mayScan = source.scansUpstream;
    this.#collector = new HashCollector(clock);
  }

  /** The hash of the source that is comparable with one at these revisions. */
  async hashSource({ revision, compactRevision }: Omit<KeyValueHash, "hash">): Promise<SnapshotCopy["original"]> {
    const source = await this.#sourceTarget();
    this.#mayScan ||= source.hasCorruptAlarm;
    const request = { revision, bypassesCache: compactRevision === revision, mayScan: this.#mayScan };
    const [{ hash, error }] = await this.#collector.collect([source], request);
    if (hash !== undefined) return { ...hash, revision };
    if (hasReason(error, "compacted")) return undefined;
    if (!(error instanceof ScanOmitted)) throw error;
    this.coverage.omitsSource = true;
    return "omitted";
  }

  /** Unreachable peers are skipped. @throws {Error} if a majority has another hash. */
  async withPeers(copy: KeyValueHash): Promise<PeerVerdict> {
    const clients: Client[] = [];
    try {
      return await this.#compare(await this.#connectPeers(clients), copy);
    } finally {
      for (const client of clients) client.close();
    }
  }

  async #compare(peers: Peers, copy: KeyValueHash): Promise<PeerVerdict> {
    const { source, reachable, count } = peers;
    const members = [source, ...reachable];
    const hasPeer = ({ hashes }: Comparison): boolean => hashes.has(source.id) && hashes.size > 1;
    const scanned = await this.#compareCopy(peers, copy);
    this.coverage.omitsPeers = scanned.absent("omitted").length > 0;
    const cached = this.coverage.omitsPeers ? await compareCachedHashes(this.#collector, members) : [];
    const first = decisive([scanned, ...cached.filter(hasPeer)]);
    // The copy equals its source, which can still be compared after a compaction. That cannot clear the copy, because the
    // compaction may have removed the corrupt value from the source.
    const isInterrupted = scanned.absent("compacted").length > 0 && verdictOf(peers, first) === "none";
    const later = isInterrupted ? await compareMembers(this.#collector, members, { mayScan: this.#mayScan }) : [];
    const results = [first, ...later].filter(hasPeer);
    let isDisputed = false;
    for (const found of results.filter(({ differs }) => differs)) {
      const verdict = verdictOf(peers, found, await possibleCopies(members));
      isDisputed ||= verdict === "none";
      if (verdictOf(peers, found) === "peers") {
        const difference = `its HashKV at revision ${found.revision} differs from that of a majority`;
        const { endpoint } = this.#source;
        if (verdict === "peers")
          throw new CorruptSourceError(`${endpoint} is corrupt: ${difference}; back up another member, and ${advice}`);
        throw new Error(
          `${endpoint} may be corrupt: ${difference}, which includes an unverified copy; run \`quorate doctor\``,
        );
      }
      this.#log.warn("the members' data differs", { revision: found.revision, advice });
    }
    if (isInterrupted && !hasPeer(scanned))
      this.#log.warn("a compaction prevented the comparison of the backup with the peers", { revision: copy.revision });
    const current = [scanned, ...later].find((found) => hasPeer(found) && !found.isCached);
    this.coverage.comparedRevision = (current ?? results.at(-1))?.revision;
    const isWitnessed = hasPeer(scanned);
    return {
      isDisputed,
      isInconclusive: isInterrupted ? !later.some(hasPeer) : count > 0 && results.length === 0,
      isCompared: count === 0 || isWitnessed,
      isWitnessed,
      comparedRevision: this.coverage.comparedRevision,
    };
  }

  /** Asks the peers in turn, until enough of them agree or a compaction has passed the copy. */
  async #compareCopy({ source, reachable, count }: Peers, copy: KeyValueHash): Promise<Comparison> {
    const own = { ...copy, id: source.id };
    const isEnough = (found: Comparison): boolean =>
      found.absent("compacted").length > 0 || found.against(source.id).agreeing.length >= sufficientWitnesses(count);
    const responses = await this.#collector.collect(reachable, {
      revision: own.revision,
      bypassesCache: own.compactRevision === own.revision,
      mayScan: this.#mayScan,
      isEnough: (received) => isEnough(new Comparison(own, received)),
    });
    const found = new Comparison(own, responses);
    const failed = found.absent("lagging", "corrupt", "failed");
    for (const { target, error = "its compact revision differs" } of responses)
      if (failed.includes(target.id))
        this.#log.warn("cannot compare the backup with a peer", { peer: target.name, error });
    return found;
  }

  /** @param clients - collects the clients, which the caller closes. */
  async #connectPeers(clients: Client[]): Promise<Peers> {
    const { client, connect, timeoutMs } = this.#source;
    const source = await this.#sourceTarget();
    const { members } = await client.call(methods.memberList, {}, { timeoutMs });
    const peers = members.filter(
      ({ ID, isLearner, clientURLs }) => ID !== source.id && !isLearner && clientURLs.length > 0,
    );
    const open = async ({ ID, name, clientURLs }: Member): Promise<ClientTarget[]> => {
      try {
        const peer = await connect(clientURLs);
        clients.push(peer);
        const target = await this.#targetOf(peer, name);
        if (target.id !== ID) throw new Error("its client URL leads to another member");
        // An unverified copy would repeat the vote of its source.
        return (await target.isUnverified()) ? [] : [target];
      } catch (error) {
        this.#log.warn("cannot compare the backup with a peer", { peer: name, error });
        return [];
      }
    };
    return { source, reachable: (await Promise.all(peers.map(open))).flat(), count: peers.length };
  }

  #sourceTarget(): Promise<ClientTarget> {
    return this.#targetOf(this.#source.client, this.#source.endpoint);
  }

  async #targetOf(client: Client, name: string): Promise<ClientTarget> {
    const { httpGet, timeoutMs } = this.#source;
    return new ClientTarget({
      name,
      status: await client.call(methods.status, {}, { timeoutMs }),
      call: (method, fields, options) => client.call(method, fields, options),
      scrape: async () => (await Promise.any(client.endpoints.map((endpoint) => httpGet(endpoint, "/metrics")))).body,
      requestTimeoutMs: timeoutMs,
      mayBeProxy: client === this.#source.client,
    });
  }
}

async function possibleCopies(members: readonly ClientTarget[]): Promise<bigint[]> {
  const areCopies = await Promise.all(members.map((member) => member.mayBeCopy().catch(() => false)));
  return members.filter((_, at) => areCopies[at]).map(({ id }) => id);
}

function verdictOf(
  { source, count }: Peers,
  found: Comparison,
  copies: readonly bigint[] = [],
): ReturnType<typeof memberVerdict> {
  const isIndependent = (id: bigint): boolean => !copies.includes(id);
  const { agreeing, differing } = found.against(source.id);
  return memberVerdict({
    members: count + 1,
    isVerified: isIndependent(source.id),
    agreeing: agreeing.filter(isIndependent).length,
    differing: differing.map((ids) => ids.filter(isIndependent).length),
  });
}
