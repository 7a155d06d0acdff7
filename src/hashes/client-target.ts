/** A member that provides its hashes on the client port. */
import { Metrics } from "../base/metrics-reader.ts";
import { ClientError, isClientError } from "../client/client-error.ts";
import { methods } from "../client/methods.ts";
import type { Client } from "../client/tools/client.ts";
import { formatId } from "../membership/member.ts";
import type { RevisionHash } from "../peer/handlers.ts";
import { probeKey } from "../wire/diagnostic-header.ts";
import { Code, EtcdError, reasons } from "../wire/errors.ts";
import type { StatusResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import { HealthRequest, HealthResponse } from "../wire/gen/quoratepb/statistics.ts";
import type { HashTarget } from "./collector.ts";

/** Enough to hash a large database on a busy member. */
const HASH_TIMEOUT_MS = 600_000;
const health = {
  path: "/quoratepb.Statistics/Health",
  request: HealthRequest,
  response: HealthResponse,
  repeatable: true,
};

export interface ClientTargetOptions {
  readonly name: string;
  readonly status: StatusResponse;
  readonly call: Client["call"];
  /** The body of `/metrics`. */
  readonly scrape: () => Promise<Uint8Array | undefined>;
  readonly requestTimeoutMs: number;
  readonly hashTimeoutMs?: number;
  /** Accepts a hash from any member, because the user may have named a proxy. */
  readonly mayBeProxy?: boolean;
}

export class ClientTarget implements HashTarget {
  readonly id: bigint;
  readonly name: string;
  readonly isLeader: boolean;
  readonly databaseBytes: number;
  readonly timeoutMs: number;
  /** Justifies a scan: the cause may be newer than the cached hashes, and the alarm has stopped the writes anyway. */
  readonly hasCorruptAlarm: boolean;
  readonly #options: ClientTargetOptions;
  #ownMetrics: Promise<Metrics | undefined> | undefined;

  constructor(options: ClientTargetOptions) {
    const { header, leader, dbSize, errors } = options.status;
    this.#options = options;
    this.id = header?.memberId ?? 0n;
    this.name = options.name;
    this.isLeader = leader === this.id;
    this.databaseBytes = Number(dbSize);
    this.hasCorruptAlarm = errors.some((error) => error.includes("CORRUPT"));
    this.timeoutMs = options.hashTimeoutMs ?? HASH_TIMEOUT_MS;
  }

  async isUpstream(): Promise<boolean> {
    return (await this.#statistics()) === undefined;
  }

  /** Whether its database is a copy that no second member has confirmed. Upstream members do not report it. */
  async isUnverified(): Promise<boolean> {
    const metrics = await this.#statistics();
    const gauges = ["quorate_server_database_unverified", "quorate_server_database_verification_deferred"];
    return gauges.some((name) => metrics?.value(name) === 1);
  }

  /** Also true for an upstream member that has received a snapshot since its start. It never verifies one, so ask only if hashes differ. */
  async mayBeCopy(): Promise<boolean> {
    if (!(await this.isUpstream())) return this.isUnverified();
    return ((await this.scrape())?.value("etcd_snap_db_save_total_duration_seconds_count") ?? 0) > 0;
  }

  async hashKv(revision: number): Promise<RevisionHash> {
    // An upstream scan outlasts its connection, so a retry would start a second one.
    const method = { ...methods.hashKv, repeatable: !(await this.isUpstream()) };
    const { header, hash, compactRevision, hashRevision } = await this.#options
      .call(method, { revision: BigInt(revision) }, { timeoutMs: this.timeoutMs })
      .catch((error: unknown) => {
        for (const reason of ["compacted", "futureRevision"] as const)
          if (isClientError(error, reasons[reason].message)) throw new EtcdError(reason);
        throw error;
      });
    // A load balancer or a proxy may have chosen another member.
    if (header?.memberId !== this.id && this.#options.mayBeProxy !== true)
      throw new Error(`another member responded for ${this.name}`);
    const currentRevision = Number(header?.revision);
    return { hash, currentRevision, compactRevision: Number(compactRevision), hashRevision: Number(hashRevision) };
  }

  status(): Promise<StatusResponse> {
    return this.#options.call(methods.status, {}, { timeoutMs: this.#options.requestTimeoutMs });
  }

  /** Whether its compact revision is greater than `revision`. Other failures show in the hash request that follows. */
  isCompacted(revision: number): Promise<boolean> {
    const request = { key: Buffer.from(probeKey), revision: BigInt(revision), serializable: true, countOnly: true };
    return this.#options.call(methods.range, request, { timeoutMs: this.#options.requestTimeoutMs }).then(
      () => false,
      (error: unknown) => isClientError(error, reasons.compacted.message),
    );
  }

  /** The value of a key as a revision; undefined if it is missing, unreadable or something else. */
  async revisionIn(key: string, revision: number): Promise<number | undefined> {
    const { call, requestTimeoutMs: timeoutMs } = this.#options;
    const request = { key: Buffer.from(key), revision: BigInt(revision), serializable: true };
    const response = await call(methods.range, request, { timeoutMs }).catch(() => undefined);
    const text = Buffer.from(response?.kvs.at(0)?.value ?? []).toString();
    return /^[1-9]\d{0,14}$/.test(text) ? Number(text) : undefined;
  }

  /** Undefined unless the client URL serves the metrics of this member. */
  async scrape(): Promise<Metrics | undefined> {
    const body = await this.#options.scrape().catch(() => undefined);
    const metrics = body && new Metrics(Buffer.from(body).toString());
    return metrics?.value("etcd_server_id", { server_id: formatId(this.id) }) === undefined ? undefined : metrics;
  }

  /** Only quorate has this service. Like HashKV, it requires root. */
  #statistics(): Promise<Metrics | undefined> {
    const { call, requestTimeoutMs: timeoutMs } = this.#options;
    return (this.#ownMetrics ??= call(health, {}, { timeoutMs, mayBeMissing: true }).then(
      ({ metrics }) => new Metrics(metrics),
      (error: unknown) => {
        if (error instanceof ClientError && error.code === Code.Unimplemented) return undefined;
        throw error;
      },
    ));
  }
}
