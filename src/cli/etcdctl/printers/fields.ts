/** `"Name" : value` lines; strings are quoted as Go quotes them, so that any bytes can be read back. */
import { hex16 } from "../../../base/hex.ts";
import type { ResponseHeader, ResponseOp } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { Permission_Type } from "../../../wire/gen/authpb/auth.ts";
import { hex } from "../../shared/go-number.ts";
import { quote, quoteBytes } from "../../../base/quote.ts";
import type { ResponseKind, Responses } from "../responses.ts";
import type { PrinterOutput } from "./output.ts";
import { alarmName } from "./simple.ts";

/** Kinds without an entry do not support the fields format, as upstream. */
type FieldForms = { readonly [Kind in ResponseKind]?: (result: Responses[Kind], out: PrinterOutput) => void };

const headerOnly = ({ response }: { response: { header: ResponseHeader | undefined } }, out: PrinterOutput) =>
  printHeader(response.header, out);

export const fieldForms = {
  get: ({ response }, out) => {
    printHeader(response.header, out);
    for (const pair of response.kvs) printPair("", pair, out);
    out.line(`"More" : ${response.more}`);
    out.line(`"Count" : ${response.count}`);
  },
  put: ({ response }, out) => {
    printHeader(response.header, out);
    if (response.prevKv !== undefined) printPair("Prev", response.prevKv, out);
  },
  delete: ({ response }, out) => {
    printHeader(response.header, out);
    out.line(`"Deleted" : ${response.deleted}`);
    for (const pair of response.prevKvs) printPair("Prev", pair, out);
  },
  txn: ({ response }, out) => {
    printHeader(response.header, out);
    out.line(`"Succeeded" : ${response.succeeded}`);
    for (const operation of response.responses) printOperation(operation, out);
  },
  watch: ({ response }, out) => {
    printHeader(response.header, out);
    for (const event of response.events) {
      out.line(`"Type" : ${event.type === Event_EventType.DELETE ? "DELETE" : "PUT"}`);
      if (event.prevKv !== undefined) printPair("Prev", event.prevKv, out);
      if (event.kv !== undefined) printPair("", event.kv, out);
    }
  },
  leaseGrant: printLease,
  leaseRevoke: headerOnly,
  leaseKeepAlive: printLease,
  leaseTimeToLive: ({ response }, out) => {
    printLease({ response }, out);
    out.line(`"GrantedTTL" : ${response.grantedTTL}`);
    for (const key of response.keys) out.line(`"Key" : ${quoteBytes(key)}`);
  },
  leaseList: ({ response }, out) => {
    printHeader(response.header, out);
    for (const lease of response.leases) out.line(`"ID" : ${leaseText(lease.ID, out)}`);
  },
  memberList: ({ response }, out) => {
    printHeader(response.header, out);
    for (const member of response.members) {
      out.line(`"ID" : ${idText(member.ID, out)}`);
      out.line(`"Name" : ${quote(member.name)}`);
      for (const url of member.peerURLs) out.line(`"PeerURL" : ${quote(url)}`);
      for (const url of member.clientURLs) out.line(`"ClientURL" : ${quote(url)}`);
      out.line(`"IsLearner" : ${member.isLearner}`);
      out.line("");
    }
  },
  endpointHealth: ({ response }, out) => {
    for (const { endpoint, healthy, took, error } of response) {
      out.line(`"Endpoint" : ${quote(endpoint)}`);
      out.line(`"Health" : ${healthy}`);
      out.line(`"Took" : ${took}`);
      out.line(`"Error" : ${error}`);
      out.line("");
    }
  },
  endpointStatus: ({ response }, out) => {
    for (const { endpoint, status } of response) {
      printHeader(status.header, out);
      out.line(`"Version" : ${quote(status.version)}`);
      out.line(`"StorageVersion" : ${quote(status.storageVersion)}`);
      out.line(`"DBSize" : ${status.dbSize}`);
      out.line(`"DBSizeInUse" : ${status.dbSizeInUse}`);
      out.line(`"DBSizeQuota" : ${status.dbSizeQuota}`);
      out.line(`"Leader" : ${status.leader}`);
      out.line(`"IsLearner" : ${status.isLearner}`);
      out.line(`"RaftIndex" : ${status.raftIndex}`);
      out.line(`"RaftAppliedIndex" : ${status.raftAppliedIndex}`);
      out.line(`"Errors" : [${status.errors.join(" ")}]`);
      out.line(`"Endpoint" : ${quote(endpoint)}`);
      out.line(`"DowngradeTargetVersion" : ${quote(status.downgradeInfo?.targetVersion ?? "")}`);
      out.line(`"DowngradeEnabled" : ${status.downgradeInfo?.enabled ?? false}`);
      out.line("");
    }
  },
  endpointHash: ({ response }, out) => {
    for (const { endpoint, hash } of response) {
      printHeader(hash.header, out);
      out.line(`"Endpoint" : ${quote(endpoint)}`);
      out.line(`"Hash" : ${hash.hash}`);
      out.line(`"HashRevision" : ${hash.hashRevision}`);
      out.line("");
    }
  },
  alarm: ({ response }, out) => {
    printHeader(response.header, out);
    for (const { memberID, alarm } of response.alarms) {
      out.line(`"MemberID" : ${idText(memberID, out)}`);
      out.line(`"AlarmType" : ${alarmName(alarm)}`);
      out.line("");
    }
  },
  roleAdd: headerOnly,
  roleGet: ({ response }, out) => {
    printHeader(response.header, out);
    for (const { permType, key, rangeEnd } of response.perm) {
      out.line(`"PermType" :  ${permissionName(permType)}`);
      out.line(`"Key" : ${quoteBytes(key)}`);
      out.line(`"RangeEnd" : ${quoteBytes(rangeEnd)}`);
    }
  },
  roleDelete: headerOnly,
  roleList: ({ response }, out) => {
    printHeader(response.header, out);
    out.line(`"Roles" :${response.roles.map((role) => ` ${quote(role)}`).join("")}`);
  },
  roleGrantPermission: headerOnly,
  roleRevokePermission: headerOnly,
  userAdd: headerOnly,
  userChangePassword: headerOnly,
  userGrantRole: headerOnly,
  userRevokeRole: headerOnly,
  userDelete: headerOnly,
} satisfies FieldForms;

/** Prints nothing for a missing header (`alarm disarm` without an alarm, where upstream crashes). */
function printHeader(header: ResponseHeader | undefined, out: PrinterOutput): void {
  if (header === undefined) return;
  out.line(`"ClusterID" : ${idText(header.clusterId, out)}`);
  out.line(`"MemberID" : ${idText(header.memberId, out)}`);
  if (header.revision > 0n) out.line(`"Revision" : ${header.revision}`);
  out.line(`"RaftTerm" : ${header.raftTerm}`);
}

function printPair(prefix: string, pair: KeyValue, out: PrinterOutput): void {
  out.line(`"${prefix}Key" : ${quoteBytes(pair.key)}`);
  out.line(`"${prefix}CreateRevision" : ${pair.createRevision}`);
  out.line(`"${prefix}ModRevision" : ${pair.modRevision}`);
  out.line(`"${prefix}Version" : ${pair.version}`);
  out.line(`"${prefix}Value" : ${quoteBytes(pair.value)}`);
  out.line(`"${prefix}Lease" : ${leaseText(pair.lease, out)}`);
}

function printOperation(operation: ResponseOp, out: PrinterOutput): void {
  if (operation.responseRange !== undefined) fieldForms.get({ response: operation.responseRange }, out);
  else if (operation.responsePut !== undefined) fieldForms.put({ response: operation.responsePut }, out);
  else if (operation.responseDeleteRange !== undefined)
    fieldForms.delete({ response: operation.responseDeleteRange }, out);
}

function printLease(
  { response }: { response: { header: ResponseHeader | undefined; ID: bigint; TTL: bigint } },
  out: PrinterOutput,
): void {
  printHeader(response.header, out);
  out.line(`"ID" : ${leaseText(response.ID, out)}`);
  out.line(`"TTL" : ${response.TTL}`);
}

function idText(id: bigint, out: PrinterOutput): string {
  return out.hex ? hex(id) : String(id);
}

function leaseText(id: bigint, out: PrinterOutput): string {
  return out.hex ? hex16(id) : String(id);
}

function permissionName(type: Permission_Type): string {
  if (type === Permission_Type.READ) return "READ";
  return type === Permission_Type.WRITE ? "WRITE" : "READWRITE";
}
