/**
 * The results of the commands, one entry per kind of response, for the printer of the chosen format. `response` is the
 * server's message; the other fields are needed by the text formats.
 */
import type {
  AlarmResponse,
  AuthRoleAddResponse,
  AuthRoleDeleteResponse,
  AuthRoleGetResponse,
  AuthRoleGrantPermissionResponse,
  AuthRoleListResponse,
  AuthRoleRevokePermissionResponse,
  AuthStatusResponse,
  AuthUserAddResponse,
  AuthUserChangePasswordResponse,
  AuthUserDeleteResponse,
  AuthUserGetResponse,
  AuthUserGrantRoleResponse,
  AuthUserListResponse,
  AuthUserRevokeRoleResponse,
  DeleteRangeResponse,
  DowngradeResponse,
  HashKVResponse,
  LeaseGrantResponse,
  LeaseKeepAliveResponse,
  LeaseLeasesResponse,
  LeaseRevokeResponse,
  LeaseTimeToLiveResponse,
  MemberAddResponse,
  MemberListResponse,
  MemberPromoteResponse,
  MemberRemoveResponse,
  MemberUpdateResponse,
  MoveLeaderResponse,
  PutResponse,
  StatusResponse,
  TxnResponse,
  WatchResponse,
} from "../../wire/gen/etcdserverpb/rpc.ts";
import type { EncodedRange } from "../../client/tools/encoded-range.ts";

export interface Plain<Response> {
  readonly response: Response;
}

export interface WithMemberId<Response> extends Plain<Response> {
  readonly memberId: bigint;
}

export interface WithRole<Response> extends Plain<Response> {
  readonly role: string;
}

export interface WithUser<Response> extends Plain<Response> {
  readonly user: string;
}

export interface WithUserAndRole<Response> extends WithRole<Response>, WithUser<Response> {}

export interface EndpointHealth {
  readonly endpoint: string;
  readonly healthy: boolean;
  /** Go duration text; empty when no request could be made. */
  readonly took: string;
  /** Empty when healthy. */
  readonly error: string;
}

export interface EndpointStatus {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

export interface EndpointHash {
  readonly endpoint: string;
  readonly hash: HashKVResponse;
}

/** Kind of response → its data. */
export interface Responses {
  get: Plain<EncodedRange>;
  put: Plain<PutResponse>;
  delete: Plain<DeleteRangeResponse>;
  txn: Plain<TxnResponse>;
  watch: Plain<WatchResponse>;
  leaseGrant: Plain<LeaseGrantResponse>;
  leaseRevoke: Plain<LeaseRevokeResponse> & { readonly leaseId: bigint };
  leaseKeepAlive: Plain<LeaseKeepAliveResponse>;
  leaseTimeToLive: Plain<LeaseTimeToLiveResponse> & { readonly withKeys: boolean };
  leaseList: Plain<LeaseLeasesResponse>;
  memberAdd: Plain<MemberAddResponse>;
  memberRemove: WithMemberId<MemberRemoveResponse>;
  memberUpdate: WithMemberId<MemberUpdateResponse>;
  memberPromote: WithMemberId<MemberPromoteResponse>;
  memberList: Plain<MemberListResponse>;
  endpointHealth: Plain<readonly EndpointHealth[]>;
  endpointStatus: Plain<readonly EndpointStatus[]>;
  endpointHash: Plain<readonly EndpointHash[]>;
  moveLeader: Plain<MoveLeaderResponse> & { readonly from: bigint; readonly to: bigint };
  downgradeValidate: Plain<DowngradeResponse>;
  downgradeEnable: Plain<DowngradeResponse>;
  downgradeCancel: Plain<DowngradeResponse>;
  alarm: Plain<AlarmResponse>;
  roleAdd: WithRole<AuthRoleAddResponse>;
  roleGet: WithRole<AuthRoleGetResponse>;
  roleDelete: WithRole<AuthRoleDeleteResponse>;
  roleList: Plain<AuthRoleListResponse>;
  roleGrantPermission: WithRole<AuthRoleGrantPermissionResponse>;
  roleRevokePermission: WithRole<AuthRoleRevokePermissionResponse> & {
    readonly key: string;
    readonly rangeEnd: Uint8Array;
  };
  userAdd: WithUser<AuthUserAddResponse>;
  userGet: WithUser<AuthUserGetResponse>;
  userList: Plain<AuthUserListResponse>;
  userChangePassword: Plain<AuthUserChangePasswordResponse>;
  userGrantRole: WithUserAndRole<AuthUserGrantRoleResponse>;
  userRevokeRole: WithUserAndRole<AuthUserRevokeRoleResponse>;
  userDelete: WithUser<AuthUserDeleteResponse>;
  authStatus: Plain<AuthStatusResponse>;
}

export type ResponseKind = keyof Responses;
