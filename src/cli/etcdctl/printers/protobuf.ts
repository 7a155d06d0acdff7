/** Writes the encoded response to stdout, without a trailing newline. */
import {
  AlarmResponse,
  AuthRoleGetResponse,
  AuthRoleListResponse,
  AuthStatusResponse,
  AuthUserGetResponse,
  AuthUserListResponse,
  DeleteRangeResponse,
  DowngradeResponse,
  MemberAddResponse,
  MemberListResponse,
  MoveLeaderResponse,
  PutResponse,
  RangeResponse,
  ResponseHeader,
  TxnResponse,
  WatchResponse,
  type MessageFns,
} from "../../../wire/gen/etcdserverpb/rpc.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { ResponseKind, Responses } from "../responses.ts";
import type { EncodedRange } from "../../../client/tools/encoded-range.ts";
import type { PrinterOutput } from "./output.ts";

type Encoder = (response: never) => Uint8Array | Iterable<Uint8Array>;

function encoderOf<Message>(type: MessageFns<Message>): (response: Message) => Uint8Array {
  return (response) => type.encode(response).finish();
}

/** Messages that hold only a header are all encoded alike. */
const headerMessage = encoderOf(MoveLeaderResponse);
const memberList = encoderOf(MemberListResponse);
const downgrade = encoderOf(DowngradeResponse);

/** Upstream prints only the header of a lease response, because its Go type inherits the encoder of the embedded header. */
function leaseHeader({ header }: { header: ResponseHeader | undefined }): Uint8Array {
  return ResponseHeader.encode(header ?? ResponseHeader.create()).finish();
}

/** Encoded messages merge when concatenated, so a long list is encoded one element at a time. */
function* rangeParts({ header, kvs, more, count }: EncodedRange): Iterable<Uint8Array> {
  const empty = RangeResponse.create();
  yield RangeResponse.encode({ ...empty, header }).finish();
  for (const pair of kvs) yield RangeResponse.encode({ ...empty, kvs: [pair] }).finish();
  yield RangeResponse.encode({ ...empty, more, count }).finish();
}

function* deleteParts(response: DeleteRangeResponse): Iterable<Uint8Array> {
  const empty = DeleteRangeResponse.create();
  yield DeleteRangeResponse.encode({ ...response, prevKvs: [] }).finish();
  for (const pair of response.prevKvs) yield DeleteRangeResponse.encode({ ...empty, prevKvs: [pair] }).finish();
}

/** Kinds without an entry do not support the protobuf format. */
const encoders: { readonly [Kind in ResponseKind]?: Encoder } = {
  get: rangeParts,
  put: encoderOf(PutResponse),
  delete: deleteParts,
  txn: encoderOf(TxnResponse),
  // The type in upstream's client has no watch ID, cancel reason or fragment flag.
  watch: (response: WatchResponse) =>
    WatchResponse.encode({ ...response, watchId: 0n, cancelReason: "", fragment: false }).finish(),
  leaseGrant: leaseHeader,
  leaseKeepAlive: leaseHeader,
  leaseTimeToLive: leaseHeader,
  leaseList: leaseHeader,
  memberAdd: encoderOf(MemberAddResponse),
  memberRemove: memberList,
  memberUpdate: memberList,
  memberPromote: memberList,
  memberList,
  moveLeader: headerMessage,
  downgradeValidate: downgrade,
  downgradeEnable: downgrade,
  downgradeCancel: downgrade,
  alarm: encoderOf(AlarmResponse),
  roleAdd: headerMessage,
  roleGet: encoderOf(AuthRoleGetResponse),
  roleDelete: headerMessage,
  roleList: encoderOf(AuthRoleListResponse),
  roleGrantPermission: headerMessage,
  roleRevokePermission: headerMessage,
  userAdd: headerMessage,
  userGet: encoderOf(AuthUserGetResponse),
  userList: encoderOf(AuthUserListResponse),
  userChangePassword: headerMessage,
  userGrantRole: headerMessage,
  userRevokeRole: headerMessage,
  userDelete: headerMessage,
  authStatus: encoderOf(AuthStatusResponse),
};

/** @returns false if the kind does not support the protobuf format. */
export function printProtobuf<Kind extends ResponseKind>(
  kind: Kind,
  result: Responses[Kind],
  out: PrinterOutput,
): boolean {
  if (kind === "leaseRevoke") throw leaseRevokeFailure(result as Responses["leaseRevoke"]);
  const encode = encoders[kind];
  if (encode === undefined) return false;
  const encoded = encode(result.response as never);
  for (const part of encoded instanceof Uint8Array ? [encoded] : encoded) out.bytes(part);
  return true;
}

/** Upstream's client cannot encode this response, so etcdctl reports an error after it has revoked the lease. */
function leaseRevokeFailure({ response }: Responses["leaseRevoke"]): CommandFailure {
  const { clusterId, memberId, revision, raftTerm } = response.header ?? ResponseHeader.create();
  const fields: string[] = [];
  if (clusterId !== 0n) fields.push(`cluster_id:${clusterId}`);
  if (memberId !== 0n) fields.push(`member_id:${memberId}`);
  if (revision !== 0n) fields.push(`revision:${revision}`);
  if (raftTerm !== 0n) fields.push(`raft_term:${raftTerm}`);
  const value = `{${fields.map((field) => `${field} `).join("")} {} [] 0}`;
  return new CommandFailure(
    ExitCode.BadFeature,
    `marshal unsupported for type clientv3.LeaseRevokeResponse (${value})`,
  );
}
