/** The source of `backup save` hashes the file that it sent, so only its peers can reveal corruption on its disk. */
import type { InconclusiveComparison, SnapshotCopy } from "../../../backup/snapshot-pipeline.ts";
import { memberVerdict, sufficientWitnesses } from "../../../base/corruption-verdicts.ts";
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { compareCachedHashes } from "../../../hashes/cached-hashes.ts";
import { ClientTarget } from "../../../hashes/client-target.ts";
import { HashCollector, type HashResponse, hasReason, PRESENT, ScanOmitted } from "../../../hashes/collector.ts";
import { differs, hashIn } from "../../../hashes/hash-groups.ts";
import { decisiveTally, type Tally, tally } from "../../../hashes/tally.ts";
import type { KeyValueHash } from "../../../mvcc/hash.ts";
import type { RestoreHost } from "../../../offline/restore/restore.ts";
import type { Logger } from "../../../platform/logger.ts";
import type { Member } from "../../../wire/gen/etcdserverpb/rpc.ts";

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
  comparedRevision?: number;
  /** The source is a large upstream member, which did not hash its current data. */
  omitsSource?: boolean;
  /** The same for a peer. */
  omitsPeers?: boolean;
}

interface Outcome {
  /** The revision at which a majority has another hash. */
  readonly corruptAt?: number;
  /** A compaction ended the comparison before any hash had a majority. */
  readonly isInterrupted?: boolean;
  /** A peer has another hash, and no hash has a majority. */
  readonly isDisputed?: boolean;
}

interface Peers {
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
    if (hash !== undefined) return { ...hash, revision: revision || hash.hashRevision || hash.currentRevision };
    if (hasReason(error, "compacted")) return undefined;
    if (!(error instanceof ScanOmitted)) throw error;
    this.coverage.omitsSource = true;
    return "omitted";
  }

  /** Unreachable peers are skipped. @throws {Error} if a majority has another hash. */
  async withPeers(copy: KeyValueHash): Promise<InconclusiveComparison | void> {
    const clients: Client[] = [];
    try {
      const peers = await this.#connectPeers(clients);
      const first = await this.#compare(peers, copy);
      const last = first.isInterrupted ? await this.#compareAgain(peers) : first;
      if (last.corruptAt !== undefined)
        throw new Error(
          `${this.#source.endpoint} is corrupt: its HashKV at revision ${last.corruptAt} differs from that of a majority; back up another member, and ${advice}`,
        );
      // The second comparison cannot clear the copy: the compaction may have removed the corrupt value from the source.
      if (first.isDisputed || last.isDisputed) return "disputed";
      const isUncompared = peers.count > 0 && this.coverage.comparedRevision === undefined;
      if (!last.isInterrupted) return isUncompared ? "uncompared" : undefined;
      this.#log.warn("a compaction prevented the comparison of the backup with the peers", { revision: copy.revision });
      return "interrupted";
    } finally {
      for (const client of clients) client.close();
    }
  }

  /** The copy equals its source, which can still be compared after a compaction. */
  async #compareAgain(peers: Peers): Promise<Outcome> {
    const own = await this.hashSource({ revision: PRESENT, compactRevision: -1 }).catch((error: unknown) =>
      this.#log.warn("cannot hash the source of the backup again", { error }),
    );
    if (own === undefined) return { isInterrupted: true };
    if (own === "omitted") {
      const cached = await this.#compareCached(peers);
      return cached === undefined ? {} : this.#judge(peers, cached);
    }
    const outcome = await this.#compare(peers, own);
    if (outcome.corruptAt === undefined) return outcome;
    // Without live keys, upstream's hash changes with the progress of a compaction.
    const later = await this.hashSource(own);
    const hasChanged = later !== "omitted" && later?.compactRevision === own.compactRevision && later.hash !== own.hash;
    return hasChanged ? { isInterrupted: true } : outcome;
  }

  async #compare(peers: Peers, own: KeyValueHash): Promise<Outcome> {
    const isCompacted = ({ hash, error }: HashResponse): boolean =>
      hash === undefined ? hasReason(error, "compacted") : hash.compactRevision > own.compactRevision;
    const responses = await this.#collector.collect(peers.reachable, {
      revision: own.revision,
      bypassesCache: own.compactRevision === own.revision,
      mayScan: this.#mayScan,
      isEnough: (received) =>
        received.some(isCompacted) || tally(own, received).agreeing.length >= sufficientWitnesses(peers.count),
    });
    for (const response of responses) {
      const { target, hash, error = "its compact revision differs" } = response;
      if (hash?.compactRevision === own.compactRevision || isCompacted(response) || error instanceof ScanOmitted)
        continue;
      this.#log.warn("cannot compare the backup with a peer", { peer: target.name, error });
    }
    const scanned = tally(own, responses);
    this.coverage.omitsPeers = scanned.omitted.length > 0;
    const found = decisiveTally(scanned, this.coverage.omitsPeers ? await this.#compareCached(peers) : undefined);
    return this.#judge(peers, found, responses.some(isCompacted));
  }

  /** Of two compactions, prefers the one that shows a difference, and then the one for which more peers have a hash. */
  async #compareCached({ reachable }: Peers): Promise<Tally | undefined> {
    const source = await this.#sourceTarget();
    const group = (await compareCachedHashes(this.#collector, [source, ...reachable]))
      .filter((each) => hashIn(each, source) !== undefined)
      .toSorted((a, b) => Number(differs(b)) - Number(differs(a)) || b.responses.length - a.responses.length)
      .at(0);
    if (group === undefined) return undefined;
    const others = group.responses.filter(({ target }) => target !== source);
    return tally({ ...hashIn(group, source)!, revision: group.revision }, others);
  }

  #judge(peers: Peers, { revision, agreeing, differing }: Tally, isInterrupted = false): Outcome {
    if (agreeing.length + differing.length > 0) this.coverage.comparedRevision = revision;
    const verdict = memberVerdict({
      agreeing: agreeing.length,
      differing: differing.map(({ length }) => length),
      members: peers.count + 1,
      isVerified: true,
    });
    if (verdict === "peers") return { corruptAt: revision };
    if (differing.length > 0) this.#log.warn("the members' data differs", { revision, advice });
    return verdict === "local" ? {} : { isInterrupted, isDisputed: differing.length > 0 };
  }

  /** @param clients - collects the clients, which the caller closes. */
  async #connectPeers(clients: Client[]): Promise<Peers> {
    const { client, connect, timeoutMs } = this.#source;
    const { header, members } = await client.call(methods.memberList, {}, { timeoutMs });
    const peers = members.filter(
      ({ ID, isLearner, clientURLs }) => ID !== header?.memberId && !isLearner && clientURLs.length > 0,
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
    return { reachable: (await Promise.all(peers.map(open))).flat(), count: peers.length };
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
