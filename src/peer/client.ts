/**
 * The client for the peer endpoints in `handlers.ts`. Each call goes to one URL; the caller iterates over several,
 * because the meaning of a failure differs by request. It needs no transport, so a joining member can use it.
 *
 * Source: etcd server/etcdserver/{cluster_util,corrupt}.go, lease/leasehttp/http.go.
 */
import { asObject, asString, parseJson } from "../membership/json.ts";
import { formatId, parseId, parseMember, type ClusterMember } from "../membership/member.ts";
import type { Platform } from "../platform/platform.ts";
import { type Slicer, slicerOf } from "../platform/slicer.ts";
import { EtcdError } from "../wire/errors.ts";
import { LeaseKeepAliveRequest, LeaseKeepAliveResponse } from "../wire/gen/etcdserverpb/rpc.ts";
import { LeaseInternalRequest } from "../wire/gen/leasepb/lease.ts";
import { HttpDialer } from "../http1/client.ts";
import { fetchWhole, type HttpResponse } from "../http1/fetch.ts";
import { decodeInternalTimeToLive } from "../wire/lease-time-to-live.ts";
import { historyPath, type HistoryReport, parseHistory } from "./history-handler.ts";
import { acceptsCopyField, clusterIdMismatchText, copyProperty } from "./peer-headers.ts";
import { leaseResponseBytesMax, smallBodyBytesMax } from "./limits.ts";
import { peerTexts, type LeaseRemaining, type MemberVersions, type RevisionHash } from "./handlers.ts";
import type { Dial } from "../http1/client.ts";
import { decodeBatch, encodeBatch, renewalBatchPath } from "./renewal-batch.ts";
import { peerUrlOf } from "./url-picker.ts";
import {
  encodeWaiterRequest,
  type WaiterOutcome,
  waiterPath,
  type WaiterRequest,
  waiterStatuses,
} from "./waiter-handler.ts";

/** A peer sent a malformed or unexpected response. */
export class PeerResponseError extends Error {
  override readonly name = "PeerResponseError";
}

export interface PeerClientOptions {
  readonly platform: Platform;
  readonly dialTimeoutMs: number;
  readonly dial?: Dial | undefined;
}

/** The cluster ID and member list that a running member reports. */
export interface ClusterMembers {
  readonly clusterId: bigint;
  readonly members: readonly ClusterMember[];
}

/**
 * All methods take a peer URL and a timeout, and reject with a `NetworkError` when the peer cannot be reached, a
 * {@link PeerResponseError} when its response is malformed, and the errors that each method documents.
 */
export class PeerClient {
  readonly #dialer: HttpDialer;
  readonly #slicer: Slicer;

  constructor(options: PeerClientOptions) {
    this.#dialer = new HttpDialer(options);
    this.#slicer = slicerOf(options.platform.clock);
  }

  /** Aborts in-flight requests and closes the connections. */
  close(): void {
    this.#dialer.close();
  }

  async members(url: string, timeoutMs: number, { isFrequent = false } = {}): Promise<ClusterMembers> {
    const response = await this.#get(url, "/members", timeoutMs, { isFrequent });
    const members = parseResponse(() => parseMembers(response.body));
    const clusterId = parseResponse(() => parseId(response.head.fields.get("x-etcd-cluster-id") ?? ""));
    return { clusterId, members };
  }

  /** @returns undefined if the peer lacks this endpoint, as upstream etcd does. */
  async history(url: string, index: number, timeoutMs: number): Promise<HistoryReport | undefined> {
    const { head, body } = await this.#get(url, `${historyPath}?index=${index}`, timeoutMs, { isFrequent: true });
    return head.status === 404 ? undefined : parseResponse(() => parseHistory(textOf(body)));
  }

  async versions(url: string, timeoutMs: number): Promise<MemberVersions> {
    // The leader polls every four seconds, and a TLS handshake occupies both event loops for milliseconds.
    const { body } = await this.#get(url, "/version", timeoutMs, { isFrequent: true });
    return parseResponse(() => {
      const fields = asObject(JSON.parse(textOf(body)));
      return {
        server: asString(fields["etcdserver"]),
        cluster: asString(fields["etcdcluster"]),
        storage: asString(fields["storage"]),
      };
    });
  }

  async downgradeEnabled(url: string, timeoutMs: number): Promise<boolean> {
    const { head, body } = await this.#get(url, "/downgrade/enabled", timeoutMs);
    const text = textOf(body);
    if (head.status !== 200 || (text !== "true" && text !== "false")) {
      throw new PeerResponseError(`cannot read ${JSON.stringify(text.slice(0, 100))} as true or false`);
    }
    return text === "true";
  }

  /** @throws {EtcdError} `memberNotFound`, `memberNotLearner`, `learnerNotReady`, `timeout`. */
  async promoteMember(
    url: string,
    memberId: bigint,
    token: string | undefined,
    timeoutMs: number,
  ): Promise<readonly ClusterMember[]> {
    const response = await fetchWhole(
      this.#dialer,
      {
        method: "POST",
        base: peerUrlOf(url),
        path: `/members/promote/${memberId}`,
        fields: token === undefined ? [] : [["Authorization", token]],
      },
      { timeoutMs, bodyBytesMax: smallBodyBytesMax },
    );
    const { status } = response.head;
    const text = textOf(response.body);
    if (status === 408) throw new EtcdError("timeout");
    if (status === 404) throw new EtcdError("memberNotFound");
    if (status === 412 && text.includes(peerTexts.learnerNotReady)) throw new EtcdError("learnerNotReady");
    if (status === 412 && text.includes(peerTexts.memberNotLearner)) throw new EtcdError("memberNotLearner");
    if (status !== 200) throw new PeerResponseError(`member promote: unknown error(${text})`);
    return parseResponse(() => parseMembers(response.body));
  }

  /** @returns the TTL in seconds. @throws {EtcdError} `leaseNotFound`, `timeoutWaitAppliedIndex`. */
  async renewLease(url: string, leaseId: bigint, timeoutMs: number): Promise<number> {
    const body = LeaseKeepAliveRequest.encode({ ID: leaseId }).finish();
    const responseBody = await this.#postLease(url, "/leases", body, timeoutMs);
    const response = parseResponse(() => LeaseKeepAliveResponse.decode(responseBody));
    if (response.ID !== leaseId) throw new PeerResponseError("lease: renew id mismatch");
    return Number(response.TTL);
  }

  /** @returns the results that renewal-batch.ts describes; undefined if the peer, or a proxy before it, lacks this endpoint. */
  async renewLeases(url: string, leaseIds: readonly bigint[], timeoutMs: number): Promise<number[] | undefined> {
    const { head, body } = await fetchWhole(
      this.#dialer,
      {
        method: "POST",
        base: peerUrlOf(url),
        path: renewalBatchPath,
        fields: [],
        body: encodeBatch(leaseIds),
        isFrequent: true,
      },
      { timeoutMs, bodyBytesMax: smallBodyBytesMax },
    );
    if (head.status >= 500) throw new PeerResponseError(`lease: unknown error(${textOf(body)})`);
    if (head.status !== 200) return undefined;
    const ttls = parseResponse(() => decodeBatch(body));
    if (ttls.length !== leaseIds.length) throw new PeerResponseError("lease: renew count mismatch");
    return ttls.map(Number);
  }

  /** @throws {EtcdError} `leaseNotFound`, `timeoutWaitAppliedIndex`. */
  async leaseTimeToLive(url: string, leaseId: bigint, withKeys: boolean, timeoutMs: number): Promise<LeaseRemaining> {
    const request = { LeaseTimeToLiveRequest: { ID: leaseId, keys: withKeys } };
    const body = LeaseInternalRequest.encode(request).finish();
    const responseBody = await this.#postLease(url, "/leases/internal", body, timeoutMs);
    const decoding = decodeInternalTimeToLive(responseBody, this.#slicer.meter);
    const response = await this.#slicer.run("lease keys", decoding).catch(throwMalformed);
    if (response?.ID !== leaseId) throw new PeerResponseError("lease: TTL id mismatch");
    return {
      ttlSeconds: Number(response.TTL),
      grantedTtlSeconds: Number(response.grantedTTL),
      keys: response.keys,
    };
  }

  /** @returns `unsupported` if the peer, or a proxy before it, lacks this endpoint. */
  async deleteWaiter(url: string, clusterId: bigint, waiter: WaiterRequest, timeoutMs: number): Promise<WaiterOutcome> {
    const fields = [["X-Etcd-Cluster-Id", formatId(clusterId)]] as const;
    const body = encodeWaiterRequest(waiter);
    // An open connection could hold a request during a partition, and deliver it when it is no longer recent.
    const isFrequent = !waiter.isRecent;
    const request = { method: "POST", base: peerUrlOf(url), path: waiterPath, fields, body, isFrequent } as const;
    const { status } = (await fetchWhole(this.#dialer, request, { timeoutMs, bodyBytesMax: smallBodyBytesMax })).head;
    if (status >= 500) throw new PeerResponseError(`waiter: status ${status}`);
    if (status === waiterStatuses.done) return "done";
    return status === waiterStatuses.again ? "again" : "unsupported";
  }

  /** @throws {EtcdError} `compacted`, `futureRevision`. */
  async hashKv(
    url: string,
    clusterId: bigint,
    revision: number,
    timeoutMs: number,
    acceptsCopy = false,
  ): Promise<RevisionHash> {
    const { head, body } = await fetchWhole(
      this.#dialer,
      {
        method: "GET",
        base: peerUrlOf(url),
        path: "/members/hashkv",
        fields: [
          ["Content-Type", "application/json"],
          ["X-Etcd-Cluster-Id", formatId(clusterId)],
          ...(acceptsCopy ? [[acceptsCopyField, "true"] as const] : []),
        ],
        body: Buffer.from(JSON.stringify(revision === 0 ? {} : { revision })),
      },
      { timeoutMs, bodyBytesMax: smallBodyBytesMax },
    );
    const text = textOf(body);
    if (head.status === 400 && text.includes(peerTexts.compacted)) throw new EtcdError("compacted");
    if (head.status === 400 && text.includes(peerTexts.futureRevision)) throw new EtcdError("futureRevision");
    if (head.status === 412 && text.includes(clusterIdMismatchText)) throw new PeerResponseError(clusterIdMismatchText);
    if (head.status !== 200) throw new PeerResponseError(`unknown error: ${text}`);
    return parseResponse(() => parseHash(text));
  }

  #get(url: string, path: string, timeoutMs: number, { isFrequent = false } = {}): Promise<HttpResponse> {
    const request = { method: "GET", base: peerUrlOf(url), path, fields: [], isFrequent } as const;
    return fetchWhole(this.#dialer, request, { timeoutMs, bodyBytesMax: smallBodyBytesMax });
  }

  async #postLease(url: string, path: string, body: Uint8Array, timeoutMs: number): Promise<Uint8Array> {
    const fields = [["Content-Type", "application/protobuf"]] as const;
    const request = { method: "POST", base: peerUrlOf(url), path, fields, body, isFrequent: true } as const;
    const response = await fetchWhole(this.#dialer, request, { timeoutMs, bodyBytesMax: leaseResponseBytesMax });
    const { status } = response.head;
    if (status === 408) throw new EtcdError("timeoutWaitAppliedIndex");
    if (status === 404) throw new EtcdError("leaseNotFound");
    if (status !== 200) throw new PeerResponseError(`lease: unknown error(${textOf(response.body)})`);
    return response.body;
  }
}

function parseMembers(body: Uint8Array): ClusterMember[] {
  const list = parseJson(textOf(body));
  if (!Array.isArray(list)) throw new SyntaxError("not a list of members");
  // `parseJson` has turned 64-bit IDs into decimal strings, which `parseMember` also accepts.
  return list.map((item) => parseMember(Buffer.from(JSON.stringify(asObject(item)))));
}

function parseHash(text: string): RevisionHash {
  const fields = asObject(JSON.parse(text));
  const header = asObject(fields["header"] ?? {});
  return {
    currentRevision: countOf(header["revision"]),
    hash: countOf(fields["hash"]),
    compactRevision: countOf(fields["compact_revision"]),
    hashRevision: countOf(fields["hash_revision"]),
    ...(fields[copyProperty] === true && { isCopy: true }),
  };
}

function countOf(value: unknown): number {
  if (value === undefined) return 0;
  if (typeof value !== "number" || !Number.isSafeInteger(value)) throw new SyntaxError("not a count");
  return value;
}

function textOf(body: Uint8Array): string {
  return Buffer.from(body).toString("utf8");
}

/** A peer's response is untrusted input, so any failure to parse it is an operational error. */
function parseResponse<T>(parse: () => T): T {
  try {
    return parse();
  } catch (cause) {
    return throwMalformed(cause);
  }
}

function throwMalformed(cause: unknown): never {
  throw new PeerResponseError(`cannot parse the response of a peer: ${(cause as Error).message}`, { cause });
}
