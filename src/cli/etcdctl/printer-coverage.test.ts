/**
 * The machine-readable formats and the tables print every field of a response, except those that etcdctl 3.6 omits too.
 * The simple format is a summary, and the transcripts check it.
 */
import { describe, expect, test } from "vitest";
import { missedFields } from "../../../test/support/missed-fields.ts";
import { messageOf } from "../../base/errors.ts";
import * as pb from "../../wire/gen/etcdserverpb/rpc.ts";
import { type OutputFormat, Printer } from "./printer.ts";
import { PrinterOutput } from "./printers/output.ts";
import type { ResponseKind } from "./responses.ts";

/** The result of `endpoint health` is not a message. */
type Kind = Exclude<ResponseKind, "endpointHealth">;

const messages = {
  get: "RangeResponse",
  put: "PutResponse",
  delete: "DeleteRangeResponse",
  txn: "TxnResponse",
  watch: "WatchResponse",
  leaseGrant: "LeaseGrantResponse",
  leaseRevoke: "LeaseRevokeResponse",
  leaseKeepAlive: "LeaseKeepAliveResponse",
  leaseTimeToLive: "LeaseTimeToLiveResponse",
  leaseList: "LeaseLeasesResponse",
  memberAdd: "MemberAddResponse",
  memberRemove: "MemberRemoveResponse",
  memberUpdate: "MemberUpdateResponse",
  memberPromote: "MemberPromoteResponse",
  memberList: "MemberListResponse",
  endpointStatus: "StatusResponse",
  endpointHash: "HashKVResponse",
  moveLeader: "MoveLeaderResponse",
  downgradeValidate: "DowngradeResponse",
  downgradeEnable: "DowngradeResponse",
  downgradeCancel: "DowngradeResponse",
  alarm: "AlarmResponse",
  roleAdd: "AuthRoleAddResponse",
  roleGet: "AuthRoleGetResponse",
  roleDelete: "AuthRoleDeleteResponse",
  roleList: "AuthRoleListResponse",
  roleGrantPermission: "AuthRoleGrantPermissionResponse",
  roleRevokePermission: "AuthRoleRevokePermissionResponse",
  userAdd: "AuthUserAddResponse",
  userGet: "AuthUserGetResponse",
  userList: "AuthUserListResponse",
  userChangePassword: "AuthUserChangePasswordResponse",
  userGrantRole: "AuthUserGrantRoleResponse",
  userRevokeRole: "AuthUserRevokeRoleResponse",
  userDelete: "AuthUserDeleteResponse",
  authStatus: "AuthStatusResponse",
} as const satisfies Record<Kind, keyof typeof pb>;

const header = ["header.cluster_id", "header.member_id", "header.revision", "header.raft_term"];
/** etcdctl cannot send a nested transaction. */
const txn = ["responses.response_txn"];
const json = { txn, watch: ["watch_id", "fragment"] };

/** The fields that each format omits, in the order of the `.proto` file. */
const omitted: Record<string, { readonly [Each in Kind]?: readonly string[] }> = {
  json,
  "json --hex": { ...json, memberList: ["header.revision", "members.isLearner"] },
  fields: {
    txn,
    watch: ["watch_id", "created", "canceled", "compact_revision", "cancel_reason", "fragment"],
    leaseGrant: ["error"],
    endpointStatus: ["raftTerm"],
    endpointHash: ["compact_revision"],
  },
  protobuf: {
    watch: ["watch_id", "cancel_reason", "fragment"],
    leaseGrant: ["ID", "TTL", "error"],
    leaseKeepAlive: ["ID", "TTL"],
    leaseTimeToLive: ["ID", "TTL", "grantedTTL", "keys"],
    leaseList: ["leases.ID"],
  },
  table: {
    memberList: header,
    endpointStatus: header.filter((field) => field !== "header.member_id"),
    endpointHash: [...header, "compact_revision"],
  },
};

const codecs = { ...pb };
const unsupported = /not supported as output format$/;

/** @returns the output, or the message of the error, which for `lease revoke -w protobuf` contains the response. */
function printed(flags: string, kind: Kind, bytes: Uint8Array): string {
  const parts: Uint8Array[] = [];
  const sink = { write: (part: string | Uint8Array) => parts.push(Buffer.from(part as string)) };
  const [format, hex] = flags.split(" ");
  const printer = new Printer(format as OutputFormat, new PrinterOutput(sink, sink, hex !== undefined));
  printer.matchVersion("3.7.0");
  const message = codecs[messages[kind]].decode(bytes);
  const response = kind.startsWith("endpoint") ? [{ endpoint: "e", status: message, hash: message }] : message;
  try {
    printer.print(kind, { response, withKeys: true } as never);
  } catch (error) {
    return messageOf(error);
  }
  return Buffer.concat(parts).toString("latin1");
}

describe.each(Object.keys(omitted))("-w %s", (flags) => {
  const kinds = (Object.keys(messages) as Kind[]).filter(
    (kind) => !unsupported.test(printed(flags, kind, new Uint8Array())),
  );

  test.each(kinds)("%s prints every field", (kind) => {
    const missed = missedFields(`etcdserverpb.${messages[kind]}`, (bytes) => printed(flags, kind, bytes));
    expect(missed).toEqual(omitted[flags][kind] ?? []);
  });
});
