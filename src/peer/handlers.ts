/**
 * The peer HTTP endpoints other than Raft: members, versions, forwarded lease requests, hashes and learner promotion.
 * Source: etcd server/etcdserver/api/etcdhttp/peer.go, lease/leasehttp/http.go, etcdserver/{corrupt,server}.go.
 */
import { formatId, memberToJson, type ClusterMember } from "../membership/member.ts";
import type { Logger } from "../platform/logger.ts";
import type { Slicer } from "../platform/slicer.ts";
import { EtcdError } from "../wire/errors.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse, ResponseHeader } from "../wire/gen/etcdserverpb/rpc.ts";
import { LeaseInternalRequest } from "../wire/gen/leasepb/lease.ts";
import { encodeInternalTimeToLive } from "../wire/lease-time-to-live.ts";
import { decodeRequest } from "../wire/wire-error.ts";
import type { Exchange, HeaderFields } from "../http1/server-connection.ts";
import { acceptsCopyField, clusterIdMismatchText, copyProperty } from "./peer-headers.ts";
import { hashRequestBytesMax, leaseRequestBytesMax } from "./limits.ts";
import { decodeBatch, encodeBatch, renewalBatchPath } from "./renewal-batch.ts";
import { onlyMethod, readWholeBody, respondError, type PeerServer } from "./server.ts";

/** A lease's state on the leader. */
export interface LeaseRemaining {
  /** Whole seconds left. */
  readonly ttlSeconds: number;
  readonly grantedTtlSeconds: number;
  /** The attached keys; empty unless requested. */
  readonly keys: readonly Uint8Array[];
}

/** The hash of the keys at one revision. */
export interface RevisionHash {
  /** Current revision of the responding member. */
  readonly currentRevision: number;
  readonly hash: number;
  readonly compactRevision: number;
  /** The revision hashed; 0 from members before 3.6. */
  readonly hashRevision: number;
  /** The hash is no independent vote; see {@link acceptsCopyField}. */
  readonly isCopy?: boolean;
}

export interface MemberVersions {
  readonly server: string;
  /** `not_decided` until the members have agreed. */
  readonly cluster: string;
  /** `unknown` if the database has no storage version; empty from members before 3.6. */
  readonly storage: string;
}

/**
 * The operations that the member provides to its peers. They reject with `EtcdError`; the reasons that map to an HTTP
 * status are listed.
 */
export interface PeerServices {
  readonly slicer: Slicer;
  readonly clusterId: bigint;
  readonly log: Logger;
  members(): readonly ClusterMember[];
  versions(): MemberVersions;
  /**
   * Promotes a learner on this member, which must be the leader.
   *
   * @param token - the caller's auth token.
   * @throws `memberNotFound`, `memberNotLearner`, `learnerNotReady`.
   */
  promoteMember(memberId: bigint, token: string | undefined): Promise<readonly ClusterMember[]>;
  /**
   * Waits up to one second for committed entries to be applied, then renews the lease.
   *
   * @returns the TTL in seconds.
   * @throws `leaseNotFound`, `timeoutWaitAppliedIndex`; anything else becomes status 400.
   */
  renewLease(leaseId: bigint): Promise<number>;
  /** @returns the results that renewal-batch.ts describes. @throws an error that becomes status 500. */
  renewLeases(leaseIds: readonly bigint[]): Promise<number[]>;
  /**
   * Waits for applied entries in the same way.
   *
   * @throws `leaseNotFound`, `timeoutWaitAppliedIndex`; anything else (such as lost leadership) becomes status 500.
   */
  leaseTimeToLive(leaseId: bigint, withKeys: boolean): Promise<LeaseRemaining>;
  /** @param revision - 0 means the current revision. @throws `compacted`, `futureRevision`. */
  hashKv(revision: number, acceptsCopy: boolean): Promise<RevisionHash>;
  /** Performs a linearizable read first. */
  downgradeEnabled(): Promise<boolean>;
}

/** Error texts that peers match on. These are etcd's internal messages, which differ from those that clients see. */
export const peerTexts = {
  memberNotFound: "membership: ID not found",
  memberNotLearner: "membership: can only promote a learner member",
  learnerNotReady: "etcdserver: can only promote a learner member which is in sync with leader",
  leaseNotFound: "lease not found",
  leaseTimeout: "waiting for node to catch up its applied index has timed out",
  notPrimary: "not a primary lessor",
  compacted: "mvcc: required revision has been compacted",
  futureRevision: "mvcc: required revision is a future revision",
} as const;

const json: readonly [string, string] = ["Content-Type", "application/json"];

export function registerHandlers(server: PeerServer, services: PeerServices): void {
  const endpoints = new Endpoints(services);
  server.route("/version", (exchange) => endpoints.version(exchange));
  server.route("/members", (exchange) => endpoints.members(exchange));
  server.route("/members/promote/", (exchange) => endpoints.promote(exchange));
  server.route("/leases", (exchange) => endpoints.leases(exchange, renew));
  server.route(renewalBatchPath, (exchange) => endpoints.leases(exchange, renewBatch));
  server.route("/leases/internal", (exchange) => endpoints.leases(exchange, timeToLive));
  server.route("/members/hashkv", (exchange) => endpoints.hashKv(exchange));
  server.route("/downgrade/enabled", (exchange) => endpoints.downgradeEnabled(exchange));
}

class Endpoints {
  readonly #services: PeerServices;
  readonly #clusterField: readonly [string, string];

  constructor(services: PeerServices) {
    this.#services = services;
    this.#clusterField = ["X-Etcd-Cluster-Id", formatId(services.clusterId)];
  }

  version(exchange: Exchange): void {
    if (!onlyMethod(exchange, "GET")) return;
    const { server, cluster, storage } = this.#services.versions();
    respondText(exchange, [json], JSON.stringify({ etcdserver: server, etcdcluster: cluster, storage }));
  }

  members(exchange: Exchange): void {
    if (!onlyMethod(exchange, "GET")) return;
    respondText(exchange, [this.#clusterField, json], membersToJson(this.#services.members()));
  }

  promote(exchange: Exchange): void {
    if (!onlyMethod(exchange, "POST")) return;
    const fields = [this.#clusterField];
    const text = exchange.path.slice("/members/promote/".length);
    const id = /^\d{1,20}$/.test(text) ? BigInt(text) : undefined;
    if (id === undefined || id > 0xffff_ffff_ffff_ffffn) {
      return respondError(exchange, 404, `member ${text} not found in cluster`, fields);
    }
    this.#services.promoteMember(id, exchange.field("authorization")).then(
      (members) => respondText(exchange, [...fields, json], membersToJson(members)),
      (error: unknown) => {
        const reason = reasonOf(error);
        if (reason === "memberNotFound") respondError(exchange, 404, peerTexts.memberNotFound, fields);
        else if (reason === "memberNotLearner") respondError(exchange, 412, peerTexts.memberNotLearner, fields);
        else if (reason === "learnerNotReady") respondError(exchange, 412, peerTexts.learnerNotReady, fields);
        else exchange.respond(500, [...fields, json], Buffer.from('{"message":"Internal Server Error"}'));
        this.#services.log.warn("failed to promote a member", { "member-id": formatId(id), error });
      },
    );
  }

  /** Reads the body of a forwarded lease request and responds with the result of `handle`. */
  leases(exchange: Exchange, handle: LeaseHandler): void {
    if (exchange.method !== "POST") return respondError(exchange, 405, "Method Not Allowed");
    readWholeBody(exchange, leaseRequestBytesMax, (body, tooLarge) => {
      if (tooLarge) return respondError(exchange, 413, "request body too large");
      if (body === undefined) return respondError(exchange, 400, "error reading body");
      let result: Promise<Uint8Array>;
      try {
        result = handle(this.#services, body);
      } catch (error) {
        if (reasonOf(error) !== "unmarshalling") throw error;
        return respondError(exchange, 400, "error unmarshalling request");
      }
      result.then(
        (bytes) => exchange.respond(200, [["Content-Type", "application/protobuf"]], bytes),
        (error: unknown) => leaseError(exchange, error, handle === renew ? 400 : 500),
      );
    });
  }

  hashKv(exchange: Exchange): void {
    if (!onlyMethod(exchange, "GET")) return;
    const clusterId = exchange.field("x-etcd-cluster-id") ?? "";
    if (clusterId !== "" && clusterId !== this.#clusterField[1]) {
      return respondError(exchange, 412, clusterIdMismatchText);
    }
    readWholeBody(exchange, hashRequestBytesMax, (body, tooLarge) => {
      if (tooLarge) return respondError(exchange, 413, "request body too large");
      if (body === undefined) return respondError(exchange, 400, "error reading body");
      const revision = requestedRevision(body);
      if (revision === undefined) {
        this.#services.log.warn("failed to unmarshal request");
        return respondError(exchange, 400, "error unmarshalling request");
      }
      this.#services.hashKv(revision, exchange.field(acceptsCopyField.toLowerCase()) === "true").then(
        (hash) => respondText(exchange, [this.#clusterField, json], hashToJson(hash)),
        (error: unknown) => {
          this.#services.log.warn("failed to get hashKV", { "requested-revision": revision, error });
          const reason = reasonOf(error);
          const isKnown = reason === "compacted" || reason === "futureRevision";
          respondError(exchange, 400, isKnown ? peerTexts[reason] : (error as Error).message);
        },
      );
    });
  }

  downgradeEnabled(exchange: Exchange): void {
    if (!onlyMethod(exchange, "GET")) return;
    this.#services.downgradeEnabled().then(
      (isEnabled) => respondText(exchange, [this.#clusterField, ["Content-Type", "text/plain"]], String(isEnabled)),
      (error: unknown) => {
        const text = `failed linearized read: ${(error as Error).message}`;
        respondError(exchange, 500, text, [this.#clusterField]);
      },
    );
  }
}

/** @throws {EtcdError} `unmarshalling`, synchronously, if the body is malformed. */
type LeaseHandler = (services: PeerServices, body: Uint8Array) => Promise<Uint8Array>;

const renew: LeaseHandler = (services, body) => {
  const { ID } = decodeRequest((bytes) => LeaseKeepAliveRequest.decode(bytes), body);
  return services
    .renewLease(ID)
    .then((ttl) => LeaseKeepAliveResponse.encode({ header: undefined, ID, TTL: BigInt(ttl) }).finish());
};

const renewBatch: LeaseHandler = (services, body) => services.renewLeases(decodeBatch(body)).then(encodeBatch);

const timeToLive: LeaseHandler = (services, body) => {
  const { LeaseTimeToLiveRequest: request } = decodeRequest((bytes) => LeaseInternalRequest.decode(bytes), body);
  const ID = request?.ID ?? 0n;
  return services.leaseTimeToLive(ID, request?.keys === true).then((lease) => {
    // etcd sends an empty header.
    const header = ResponseHeader.create();
    const response = {
      header,
      ID,
      TTL: BigInt(lease.ttlSeconds),
      grantedTTL: BigInt(lease.grantedTtlSeconds),
      keys: lease.keys,
    };
    return services.slicer.run("lease keys", encodeInternalTimeToLive(response, services.slicer.meter));
  });
};

function leaseError(exchange: Exchange, error: unknown, fallbackStatus: 400 | 500): void {
  const reason = reasonOf(error);
  if (reason === "timeoutWaitAppliedIndex") respondError(exchange, 408, peerTexts.leaseTimeout);
  else if (reason === "leaseNotFound") respondError(exchange, 404, peerTexts.leaseNotFound);
  else respondError(exchange, fallbackStatus, peerTexts.notPrimary);
}

function reasonOf(error: unknown): string {
  return error instanceof EtcdError ? error.reason : "";
}

/** `{"revision":24}`; undefined for anything that upstream would reject. */
function requestedRevision(body: Uint8Array): number | undefined {
  try {
    const parsed: unknown = JSON.parse(Buffer.from(body).toString("utf8"));
    if (typeof parsed !== "object" || Array.isArray(parsed)) return undefined;
    const revision = (parsed !== null && "revision" in parsed ? parsed.revision : null) ?? 0;
    return Number.isSafeInteger(revision) ? (revision as number) : undefined;
  } catch {
    return undefined; // not JSON
  }
}

/** Upstream omits zero values. */
function hashToJson({ currentRevision, hash, compactRevision, hashRevision, isCopy }: RevisionHash): string {
  const unlessZero = (name: string, value: number): Record<string, number> => (value === 0 ? {} : { [name]: value });
  return JSON.stringify({
    header: unlessZero("revision", currentRevision),
    ...unlessZero("hash", hash),
    ...unlessZero("compact_revision", compactRevision),
    ...unlessZero("hash_revision", hashRevision),
    ...(isCopy === true && { [copyProperty]: true }),
  });
}

function membersToJson(members: readonly ClusterMember[]): string {
  return `[${members.map(memberToJson).join(",")}]\n`;
}

function respondText(exchange: Exchange, fields: HeaderFields, text: string): void {
  exchange.respond(200, fields, Buffer.from(text));
}
