/** The default output format: plain text, one item per line. */
import { hex16 } from "../../../base/hex.ts";
import { AlarmType, type ResponseOp } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType, type KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { Permission_Type, type Permission } from "../../../wire/gen/authpb/auth.ts";
import { equalBytes, isOpenEnded, prefixEnd } from "../../../base/bytes.ts";
import { hex } from "../../shared/go-number.ts";
import type { ResponseKind, Responses } from "../responses.ts";
import { hashRows, memberRows, statusRows, type Rows } from "./rows.ts";
import type { PrinterOutput } from "./output.ts";

type SimpleForms = { readonly [Kind in ResponseKind]: (result: Responses[Kind], out: PrinterOutput) => void };

export const simpleForms: SimpleForms = {
  get: ({ response }, out) => {
    for (const pair of response.kvs) printPair(pair, out);
  },
  put: ({ response }, out) => {
    out.line("OK");
    if (response.prevKv !== undefined) printPair(response.prevKv, out);
  },
  delete: ({ response }, out) => {
    out.line(String(response.deleted));
    for (const pair of response.prevKvs) printPair(pair, out);
  },
  txn: ({ response }, out) => {
    out.line(response.succeeded ? "SUCCESS" : "FAILURE");
    for (const operation of response.responses) {
      out.line("");
      printOperation(operation, out);
    }
  },
  watch: ({ response }, out) => {
    for (const event of response.events) {
      out.line(event.type === Event_EventType.DELETE ? "DELETE" : "PUT");
      if (event.prevKv !== undefined) printPair(event.prevKv, out);
      if (event.kv !== undefined) printPair(event.kv, out);
    }
  },
  leaseGrant: ({ response }, out) => out.line(`lease ${hex16(response.ID)} granted with TTL(${response.TTL}s)`),
  leaseRevoke: ({ leaseId }, out) => out.line(`lease ${hex16(leaseId)} revoked`),
  leaseKeepAlive: ({ response }, out) => out.line(`lease ${hex16(response.ID)} keepalived with TTL(${response.TTL})`),
  leaseTimeToLive: ({ response, withKeys }, out) => {
    const lease = `lease ${hex16(response.ID)}`;
    if (response.grantedTTL === 0n && response.TTL === -1n) {
      out.line(`${lease} already expired`);
      return;
    }
    out.text(`${lease} granted with TTL(${response.grantedTTL}s), remaining(${response.TTL}s)`);
    if (withKeys) {
      out.text(", attached keys([");
      response.keys.forEach((key, index) => {
        if (index > 0) out.text(" ");
        out.bytes(key);
      });
      out.text("])");
    }
    out.line("");
  },
  leaseList: ({ response }, out) => {
    out.line(`found ${response.leases.length} leases`);
    for (const lease of response.leases) out.line(hex16(lease.ID));
  },
  memberAdd: ({ response }, out) => {
    const role = response.member?.isLearner === true ? " as learner " : " ";
    out.line(`Member ${hexWide(response.member?.ID)} added${role}to cluster ${hexWide(response.header?.clusterId)}`);
  },
  memberRemove: (result, out) => printMemberChange("removed from", result, out),
  memberUpdate: (result, out) => printMemberChange("updated in", result, out),
  memberPromote: (result, out) => printMemberChange("promoted in", result, out),
  memberList: ({ response }, out) => printRows(memberRows(response), out),
  endpointHealth: ({ response }, out) => {
    for (const { endpoint, took, error } of response) {
      if (error === "") out.line(`${endpoint} is healthy: successfully committed proposal: took = ${took}`);
      else out.errorLine(`${endpoint} is unhealthy: failed to commit proposal: ${error}`);
    }
  },
  endpointStatus: ({ response }, out) => printRows(statusRows(response), out),
  endpointHash: ({ response }, out) => printRows(hashRows(response), out),
  moveLeader: ({ from, to }, out) => out.line(`Leadership transferred from ${hex(from)} to ${hex(to)}`),
  downgradeValidate: ({ response }, out) => out.line(`Downgrade validate success, cluster version ${response.version}`),
  downgradeEnable: ({ response }, out) => out.line(`Downgrade enable success, cluster version ${response.version}`),
  downgradeCancel: ({ response }, out) => out.line(`Downgrade cancel success, cluster version ${response.version}`),
  alarm: ({ response }, out) => {
    for (const { memberID, alarm } of response.alarms) {
      const member = memberID === 0n ? "" : `memberID:${memberID} `;
      out.line(alarm === AlarmType.NONE ? member : `${member}alarm:${alarmName(alarm)} `);
    }
  },
  roleAdd: ({ role }, out) => out.line(`Role ${role} created`),
  roleGet: ({ role, response }, out) => {
    out.line(`Role ${role}`);
    printPermissions("KV Read:", role, response.perm, Permission_Type.READ, out);
    printPermissions("KV Write:", role, response.perm, Permission_Type.WRITE, out);
  },
  roleDelete: ({ role }, out) => out.line(`Role ${role} deleted`),
  roleList: ({ response }, out) => {
    for (const role of response.roles) out.line(role);
  },
  roleGrantPermission: ({ role }, out) => out.line(`Role ${role} updated`),
  roleRevokePermission: ({ role, key, rangeEnd }, out) => {
    if (rangeEnd.length === 0) out.line(`Permission of key ${key} is revoked from role ${role}`);
    else if (isOpenEnded(rangeEnd)) out.line(`Permission of range [${key}, <open ended> is revoked from role ${role}`);
    else {
      out.text(`Permission of range [${key}, `);
      out.bytes(rangeEnd);
      out.line(`) is revoked from role ${role}`);
    }
  },
  userAdd: ({ user }, out) => out.line(`User ${user} created`),
  userGet: ({ user, response }, out) => {
    out.line(`User: ${user}`);
    out.line(`Roles:${response.roles.map((role) => ` ${role}`).join("")}`);
  },
  userList: ({ response }, out) => {
    for (const user of response.users) out.line(user);
  },
  userChangePassword: (_, out) => out.line("Password updated"),
  userGrantRole: ({ user, role }, out) => out.line(`Role ${role} is granted to user ${user}`),
  userRevokeRole: ({ user, role }, out) => out.line(`Role ${role} is revoked from user ${user}`),
  userDelete: ({ user }, out) => out.line(`User ${user} deleted`),
  authStatus: ({ response }, out) => {
    out.line(`Authentication Status: ${response.enabled}`);
    out.line(`AuthRevision: ${response.authRevision}`);
  },
};

export function alarmName(alarm: AlarmType): string {
  if (alarm === AlarmType.NONE) return "NONE";
  if (alarm === AlarmType.NOSPACE) return "NOSPACE";
  return alarm === AlarmType.CORRUPT ? "CORRUPT" : String(alarm);
}

function printPair(pair: KeyValue, out: PrinterOutput): void {
  if (!out.valuesOnly) printValue(pair.key, out);
  printValue(pair.value, out);
}

function printValue(bytes: Uint8Array, out: PrinterOutput): void {
  if (out.hex) out.bytes(hexEscaped(bytes));
  else out.bytes(bytes);
  out.line("");
}

const hexDigits = Buffer.from("0123456789abcdef");

/** `\xNN` for every byte. */
function hexEscaped(bytes: Uint8Array): Uint8Array {
  const text = Buffer.allocUnsafe(4 * bytes.length).fill("\\x00");
  for (let index = 0; index < bytes.length; index++) {
    text[4 * index + 2] = hexDigits[bytes[index] >>> 4];
    text[4 * index + 3] = hexDigits[bytes[index] & 15];
  }
  return text;
}

function printOperation(operation: ResponseOp, out: PrinterOutput): void {
  if (operation.responseRange !== undefined) simpleForms.get({ response: operation.responseRange }, out);
  else if (operation.responsePut !== undefined) simpleForms.put({ response: operation.responsePut }, out);
  else if (operation.responseDeleteRange !== undefined)
    simpleForms.delete({ response: operation.responseDeleteRange }, out);
}

function printRows({ rows }: Rows, out: PrinterOutput): void {
  for (const row of rows) out.line(row.join(", "));
}

function printMemberChange(change: string, result: Responses["memberRemove"], out: PrinterOutput): void {
  out.line(`Member ${hexWide(result.memberId)} ${change} cluster ${hexWide(result.response.header?.clusterId)}`);
}

/** Go's `%16x`: padded with spaces on the left. */
function hexWide(id: bigint | undefined): string {
  return hex(id ?? 0n).padStart(16);
}

function printPermissions(
  title: string,
  role: string,
  permissions: readonly Permission[],
  wanted: Permission_Type,
  out: PrinterOutput,
): void {
  out.line(title);
  // The root role has no stored permissions: it may do everything.
  if (role === "root" && permissions.length === 0) out.line("\t[, <open ended>");
  for (const { permType, key, rangeEnd } of permissions) {
    if (permType !== wanted && permType !== Permission_Type.READWRITE) continue;
    out.text("\t");
    if (rangeEnd.length > 0) out.text("[");
    out.bytes(key);
    if (isOpenEnded(rangeEnd)) out.text(", <open ended>");
    else if (rangeEnd.length > 0) {
      out.text(", ");
      out.bytes(rangeEnd);
      out.text(")");
    }
    if (rangeEnd.length > 0 && key.length > 0 && equalBytes(prefixEnd(key), rangeEnd)) {
      out.text(" (prefix ");
      out.bytes(key);
      out.text(")");
    }
    out.line("");
  }
}
