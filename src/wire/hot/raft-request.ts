/**
 * Codec for InternalRaftRequest, the payload of a Raft entry. It has exactly one request field, and a header with the
 * request ID on which the proposer waits. The request's bytes are embedded unchanged. Fields are in ascending order, so
 * the header (100) follows the requests numbered below 100 and precedes those from 1000 up.
 */
import { bufferPool } from "../../base/buffer-pool.ts";
import { Slab } from "../../base/slab.ts";
import { Request as OldRequest } from "../gen/etcdserverpb/etcdserver.ts";
import * as rpc from "../gen/etcdserverpb/rpc.ts";
import * as membership from "../gen/membershippb/membership.ts";
import { readDeleteRangeRequest, readPutRequest, readRangeRequest } from "./kv-requests.ts";
import { entryTxnDepthMax, readTxnRequest } from "./txn-request.ts";
import type { DeleteRangeRequest, PutRequest, RangeRequest, TxnRequest } from "./types.ts";
import { WireReader, WireType } from "./wire-reader.ts";
import { sizeOfBigField, sizeOfVarint, writeBigField, writeVarint } from "./wire-writer.ts";
import { EtcdError } from "../errors.ts";
import { NameCache } from "../exact-names.ts";
import { decodeLeniently } from "../lenient-decode.ts";
import { WireError } from "../wire-error.ts";

/** Field numbers of the requests. */
const fields = {
  range: 3,
  put: 4,
  deleteRange: 5,
  txn: 6,
  compaction: 7,
  leaseGrant: 8,
  leaseRevoke: 9,
  alarm: 10,
  leaseCheckpoint: 11,
  authEnable: 1000,
  authDisable: 1011,
  authenticate: 1012,
  authStatus: 1013,
  authUserAdd: 1100,
  authUserDelete: 1101,
  authUserGet: 1102,
  authUserChangePassword: 1103,
  authUserGrantRole: 1104,
  authUserRevokeRole: 1105,
  authUserList: 1106,
  authRoleList: 1107,
  authRoleAdd: 1200,
  authRoleDelete: 1201,
  authRoleGet: 1202,
  authRoleGrantPermission: 1203,
  authRoleRevokePermission: 1204,
  clusterVersionSet: 1300,
  clusterMemberAttrSet: 1301,
  downgradeInfoSet: 1302,
  downgradeVersionTest: 9900,
} as const;

export type RequestKind = keyof typeof fields;

/** The auth requests, whose payload is decoded when they are applied. */
type AuthKind = Extract<RequestKind, `auth${string}`>;

export interface RaftRequestHeader {
  readonly id: bigint;
  /** Empty without authentication. */
  readonly username: string;
  readonly authRevision: bigint;
}

interface RequestIdentity {
  /** The request ID on which the proposer waits: the header's, or the top-level ID of etcd versions that wrote no header. */
  readonly id: bigint;
  readonly username: string;
  readonly authRevision: bigint;
}

/** Bytes are views of the entry. The kind is `none` for a request type that is unknown to this version. */
export type RaftRequest = RequestIdentity & Body;

type Body =
  | { readonly kind: "none" }
  | { readonly kind: "v2"; readonly v2: OldRequest }
  | { readonly kind: "range"; readonly range: RangeRequest }
  | { readonly kind: "put"; readonly put: PutRequest }
  | { readonly kind: "deleteRange"; readonly deleteRange: DeleteRangeRequest }
  | { readonly kind: "txn"; readonly txn: TxnRequest }
  | { readonly kind: "compaction"; readonly compaction: rpc.CompactionRequest }
  | { readonly kind: "leaseGrant"; readonly leaseGrant: rpc.LeaseGrantRequest }
  | { readonly kind: "leaseRevoke"; readonly leaseRevoke: rpc.LeaseRevokeRequest }
  | { readonly kind: "alarm"; readonly alarm: rpc.AlarmRequest }
  | { readonly kind: "leaseCheckpoint"; readonly leaseCheckpoint: rpc.LeaseCheckpointRequest }
  | { readonly kind: "clusterVersionSet"; readonly clusterVersionSet: membership.ClusterVersionSetRequest }
  | { readonly kind: "clusterMemberAttrSet"; readonly clusterMemberAttrSet: membership.ClusterMemberAttrSetRequest }
  | { readonly kind: "downgradeInfoSet"; readonly downgradeInfoSet: membership.DowngradeInfoSetRequest }
  | { readonly kind: "downgradeVersionTest"; readonly downgradeVersionTest: rpc.DowngradeVersionTestRequest }
  | { readonly kind: AuthKind; readonly payload: Uint8Array };

const headerFields = [undefined, "ID", "Username", "AuthRevision"];
/** Only the fields before the header. A later field with a wrong wire type is skipped as unknown. */
const requestFields = [
  undefined,
  "ID",
  "V2",
  "Range",
  "Put",
  "DeleteRange",
  "Txn",
  "Compaction",
  "LeaseGrant",
  "LeaseRevoke",
  "Alarm",
  "LeaseCheckpoint",
];

const headerTag = (100 << 3) | WireType.Bytes;
/** A slab suits entries, because they leave the Raft log in the order in which they were allocated. */
const entries = new Slab();
/** With client certificates every entry names a user, usually the same one. */
const usernames = new NameCache();

/**
 * Returns a buffer of exactly the encoded size.
 *
 * @param request - the request message's canonical bytes (see `canonicalPutRequest`); copied.
 */
export function encodeRaftRequest(kind: RequestKind, request: Uint8Array, header: RaftRequestHeader): Uint8Array {
  const field = fields[kind];
  const tag = field * 8 + WireType.Bytes;
  const username = header.username === "" ? undefined : usernames.encode(header.username);
  const userSize = username === undefined ? 0 : 1 + sizeOfVarint(username.length) + username.length;
  const headerSize = sizeOfBigField(header.id) + userSize + sizeOfBigField(header.authRevision);
  const requestSize = sizeOfVarint(tag) + sizeOfVarint(request.length) + request.length;
  const size = requestSize + sizeOfVarint(headerTag) + sizeOfVarint(headerSize) + headerSize;
  // When many large requests complete at once, each entry takes the buffer of an earlier request.
  const target = bufferPool.takeSurplus(size) ?? entries.allocate(size);
  let at = field < 100 ? writeRequest(target, 0, tag, request) : 0;
  at = writeVarint(target, at, headerTag);
  at = writeVarint(target, at, headerSize);
  at = writeBigField(target, at, 0x08, header.id);
  if (username !== undefined) {
    target[at] = 0x12;
    at = writeVarint(target, at + 1, username.length);
    target.set(username, at);
    at += username.length;
  }
  at = writeBigField(target, at, 0x18, header.authRevision);
  if (field >= 100) writeRequest(target, at, tag, request);
  return target;
}

function writeRequest(target: Uint8Array, offset: number, tag: number, request: Uint8Array): number {
  const at = writeVarint(target, writeVarint(target, offset, tag), request.length);
  target.set(request, at);
  return at + request.length;
}

/** Whether an entry holds a lease grant, which is then its first field. */
export function isLeaseGrant(entry: Uint8Array): boolean {
  return entry[0] === fields.leaseGrant * 8 + WireType.Bytes;
}

/** Whether an entry holds a request for keys, leases, alarms or auth. @throws {WireError} if its header is truncated. */
export function isDataRequest(entry: Uint8Array): boolean {
  const reader = new WireReader(entry);
  let tag = reader.tag();
  if (tag === headerTag) {
    reader.view();
    tag = reader.hasMore ? reader.tag() : 0;
  }
  const field = tag >>> 3;
  return (tag & 7) === WireType.Bytes && field >= fields.range && field < fields.clusterVersionSet;
}

export type TxnReader = typeof readTxnRequest;

/** @throws {WireError} if the bytes are not an InternalRaftRequest. */
export function decodeRaftRequest(bytes: Uint8Array, readTxn: TxnReader = readTxnRequest): RaftRequest {
  try {
    return readRaftRequest(bytes, readTxn);
  } catch (cause) {
    if (cause instanceof WireError || cause instanceof EtcdError || !(cause instanceof Error)) throw cause;
    // The generated codecs throw plain errors.
    throw new WireError(cause.message, { cause });
  }
}

function readRaftRequest(bytes: Uint8Array, readTxn: TxnReader): RaftRequest {
  const reader = new WireReader(bytes);
  let topLevelId = 0n;
  let headerId = 0n;
  let username = "";
  let authRevision = 0n;
  let body: Body = { kind: "none" };
  while (reader.hasMore) {
    const tag = reader.tag();
    if (tag === 0x08) {
      topLevelId = reader.bigUint64();
    } else if (tag === headerTag) {
      const outer = reader.enter();
      while (reader.hasMore) {
        const inner = reader.tag();
        if (inner === 0x08) headerId = reader.bigUint64();
        else if (inner === 0x12) username = usernames.decode(reader.view());
        else if (inner === 0x18) authRevision = reader.bigUint64();
        else reader.unknown(inner, headerFields);
      }
      reader.leave(outer);
    } else if ((tag & 7) === WireType.Bytes) {
      const outer = reader.enter();
      // Only the request holds a client's unknown fields. Wrong wire types around it identify a v2 request.
      reader.isLenient = true;
      body = readBody(reader, tag >>> 3, readTxn) ?? body;
      reader.isLenient = false;
      reader.leave(outer);
    } else {
      reader.unknown(tag, requestFields);
    }
  }
  return { id: topLevelId === 0n ? headerId : topLevelId, username, authRevision, ...body };
}

const kinds = new Map<number, RequestKind>(
  (Object.entries(fields) as [RequestKind, number][]).map(([kind, field]) => [field, kind]),
);

/** @returns undefined for an unknown field. */
function readBody(reader: WireReader, field: number, readTxn: TxnReader): Body | undefined {
  if (field === 2) return { kind: "v2", v2: OldRequest.decode(rest(reader)) };
  const kind = kinds.get(field);
  switch (kind) {
    case undefined:
      return undefined;
    case "range":
      return { kind, range: readRangeRequest(reader) };
    case "put":
      return { kind, put: readPutRequest(reader) };
    case "deleteRange":
      return { kind, deleteRange: readDeleteRangeRequest(reader) };
    case "txn":
      return { kind, txn: readTxn(reader, entryTxnDepthMax) };
    case "compaction":
      return { kind, compaction: decodeLeniently(rpc.CompactionRequest, rest(reader)) };
    case "leaseGrant":
      return { kind, leaseGrant: decodeLeniently(rpc.LeaseGrantRequest, rest(reader)) };
    case "leaseRevoke":
      return { kind, leaseRevoke: decodeLeniently(rpc.LeaseRevokeRequest, rest(reader)) };
    case "alarm":
      return { kind, alarm: decodeLeniently(rpc.AlarmRequest, rest(reader)) };
    case "leaseCheckpoint":
      return { kind, leaseCheckpoint: rpc.LeaseCheckpointRequest.decode(rest(reader)) };
    case "clusterVersionSet":
    case "clusterMemberAttrSet":
    case "downgradeInfoSet":
    case "downgradeVersionTest":
      return readMembershipBody(kind, rest(reader));
    default:
      return { kind, payload: rest(reader) };
  }
}

function readMembershipBody(
  kind: "clusterVersionSet" | "clusterMemberAttrSet" | "downgradeInfoSet" | "downgradeVersionTest",
  bytes: Uint8Array,
): Body {
  switch (kind) {
    case "clusterVersionSet":
      return { kind, clusterVersionSet: membership.ClusterVersionSetRequest.decode(bytes) };
    case "clusterMemberAttrSet":
      return { kind, clusterMemberAttrSet: membership.ClusterMemberAttrSetRequest.decode(bytes) };
    case "downgradeInfoSet":
      return { kind, downgradeInfoSet: membership.DowngradeInfoSetRequest.decode(bytes) };
    default:
      return { kind, downgradeVersionTest: rpc.DowngradeVersionTestRequest.decode(bytes) };
  }
}

/** Consumes the rest of the embedded message and returns it as a view. */
function rest(reader: WireReader): Uint8Array {
  const view = reader.bytes.subarray(reader.at, reader.end);
  reader.at = reader.end;
  return view;
}
