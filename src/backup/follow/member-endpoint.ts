/** The follower's calls to its member, and to its witnesses. None is proposed to Raft, and only `Snapshot` reads the whole database. */
import type { Client } from "../../client/tools/client.ts";
import { isClientError } from "../../client/client-error.ts";
import { methods } from "../../client/methods.ts";
import { downloadSnapshot } from "../../client/tools/snapshot-download.ts";
import { ClientTarget } from "../../hashes/client-target.ts";
import { HashCollector, hasReason } from "../../hashes/collector.ts";
import { formatMinor, parseVersion } from "../../membership/version.ts";
import type { RevisionHash } from "../../peer/handlers.ts";
import type { Platform } from "../../platform/platform.ts";
import { mute } from "../../platform/quiet-logger.ts";
import { reasons } from "../../wire/errors.ts";
import type { Member, StatusResponse } from "../../wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";

/** A later minor version may change the WAL, or apply entries differently. */
const testedVersions = ["3.5", "3.6", "3.7"];
const callOptions = { timeoutMs: 2_000, isDiagnostic: true };
/** etcd 3.5 does not report its quota. */
const defaultQuotaBytes = 2 ** 31;
/** No cluster reaches it, so a request for its hash only checks the caller's permission. */
const unreachableRevision = 2n ** 62n;

export interface MemberIdentity {
  readonly memberId: bigint;
  readonly clusterId: bigint;
}

export interface MemberStatus extends MemberIdentity {
  readonly leaderId: bigint;
  readonly appliedIndex: number;
  readonly commitIndex: number;
  /** etcd reads it before the indexes, so the entries up to `commitIndex` lead at least to this revision. */
  readonly revision: number;
  readonly databaseBytes: number;
  /** A CORRUPT alarm names this member, or the whole cluster. */
  readonly corruptAlarm: "member" | "cluster" | undefined;
}

export interface KeyRead {
  /** Undefined if the key did not exist. */
  readonly pair: KeyValue | undefined;
  readonly currentRevision: number;
}

export class MemberEndpoint {
  readonly url: string;
  /** The member's `--quota-backend-bytes`, as of its last response. Negative if it has none. */
  quotaBytes = defaultQuotaBytes;
  readonly #platform: Platform;
  readonly #client: Client;
  readonly #collector: HashCollector;

  /** @param client - has one endpoint. */
  constructor(platform: Platform, client: Client) {
    this.url = client.endpoints[0];
    this.#platform = platform;
    this.#client = client;
    this.#collector = new HashCollector(platform.clock);
  }

  /** @throws {Error} also for a member that cannot be followed. */
  async status(): Promise<MemberStatus> {
    const { header, version, isLearner, leader, raftIndex, raftAppliedIndex, dbSize, errors } = await this.#status();
    const parsed = parseVersion(version);
    if (parsed === undefined || !testedVersions.includes(formatMinor(parsed))) {
      const tested = testedVersions.join(", ");
      throw new Error(`${this.url} runs etcd ${JSON.stringify(version)}; this release can follow only ${tested}`);
    }
    if (isLearner) throw new Error(`${this.url} is a learner, and can be followed only after its promotion`);
    // The text of an alarm omits the ID 0.
    const alarmed = errors.flatMap((error) =>
      /alarm:\s*CORRUPT/.test(error) ? BigInt(/memberID:\s*(\d+)/.exec(error)?.[1] ?? 0) : [],
    );
    return {
      corruptAlarm: alarmed.includes(header?.memberId ?? -1n) ? "member" : alarmed.includes(0n) ? "cluster" : undefined,
      memberId: header?.memberId ?? 0n,
      clusterId: header?.clusterId ?? 0n,
      leaderId: leader,
      appliedIndex: Number(raftAppliedIndex),
      commitIndex: Number(raftIndex),
      revision: Number(header?.revision),
      databaseBytes: Number(dbSize),
    };
  }

  /** @throws {Error} if authentication is enabled, and the caller lacks the root role. */
  async requireRoot(): Promise<void> {
    try {
      await this.#client.call(methods.hashKv, { revision: unreachableRevision }, callOptions);
    } catch (cause) {
      if (isClientError(cause, reasons.futureRevision.message)) return;
      if (!isClientError(cause, reasons.permissionDenied.message)) throw cause;
      throw new Error(`${this.url} denies permission: a backup needs a user with the root role`, { cause });
    }
  }

  /** After a linearizable call, `term` is at least that of every entry that was applied before the call. */
  async members(linearizable: boolean): Promise<{ readonly members: readonly Member[]; readonly term: number }> {
    const { header, members } = await this.#client.call(methods.memberList, { linearizable }, callOptions);
    return { members, term: Number(header?.raftTerm) };
  }

  async readKey(key: Uint8Array, revision: number): Promise<KeyRead | "compacted" | "futureRevision"> {
    try {
      const request = { key, revision: BigInt(revision), serializable: true };
      const { header, kvs } = await this.#client.call(methods.range, request, callOptions);
      return { pair: kvs.at(0), currentRevision: Number(header?.revision) };
    } catch (error) {
      for (const reason of ["compacted", "futureRevision"] as const)
        if (isClientError(error, reasons[reason].message)) return reason;
      throw error;
    }
  }

  /**
   * The hash that a compaction cached; undefined if the member does not have it.
   *
   * @param revision - must be before the member's compact revision. For a later one, etcd would scan its database.
   */
  async cachedHash(revision: number): Promise<RevisionHash | undefined> {
    const target = new ClientTarget({
      name: this.url,
      status: await this.#status(),
      call: (method, fields, options) => this.#client.call(method, fields, options),
      scrape: () => Promise.resolve(undefined),
      requestTimeoutMs: callOptions.timeoutMs,
      hashTimeoutMs: callOptions.timeoutMs,
    });
    const [{ hash, error }] = await this.#collector.collect([target], { revision, mayScan: true });
    if (hash === undefined && !hasReason(error, "compacted")) throw error;
    return hash;
  }

  /** Writes a snapshot and its SHA-256 to a new file, and fsyncs it. */
  async download(path: string, signal: AbortSignal): Promise<void> {
    const file = await this.#platform.disk.openAsync(path, "createNew", 0o600);
    try {
      await downloadSnapshot(this.#client, file, {
        endpoint: this.url,
        log: mute,
        clientLog: mute,
        options: { signal },
      });
      await file.sync();
    } finally {
      await file.closeAsync();
    }
  }

  async #status(): Promise<StatusResponse> {
    // The caller paces its attempts, and the backoff would grow to minutes while the member is down.
    this.#client.channel.resetBackoff();
    const status = await this.#client.call(methods.status, {}, callOptions);
    this.quotaBytes = Number(status.dbSizeQuota) || defaultQuotaBytes;
    return status;
  }
}
