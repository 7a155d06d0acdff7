/**
 * The permission that each method needs when authentication is enabled, checked before the request is decoded:
 *
 *     admin    a holder of the role root
 *     caller   any authenticated user
 *     later    depends on the request: on keys when the request is served or its entry applied (key-value, leases,
 *              watches, users and roles), on the action of an alarm request, after validating a new member's URLs, or it needs no
 *              credentials (Authenticate, gRPC health)
 *
 * An unlisted method requires admin, so that a new method cannot be left open by mistake.
 *
 * @see etcd 3.6 server/etcdserver/api/v3rpc/{auth,key,maintenance}.go, `requireAuthInfo` in server/etcdserver.
 */
export type MethodPermission = "admin" | "caller" | "later";

const services: Readonly<Record<string, Readonly<Record<string, MethodPermission>>>> = {
  "etcdserverpb.KV": {
    Range: "later",
    RangeStream: "later",
    Put: "later",
    DeleteRange: "later",
    Txn: "later",
    Compact: "admin",
  },
  "etcdserverpb.Watch": { Watch: "later" },
  "etcdserverpb.Lease": {
    LeaseGrant: "caller",
    LeaseRevoke: "caller",
    LeaseTimeToLive: "caller",
    LeaseLeases: "caller",
    LeaseKeepAlive: "later",
  },
  "etcdserverpb.Cluster": {
    MemberList: "caller",
    MemberAdd: "later",
    MemberRemove: "admin",
    MemberUpdate: "admin",
    MemberPromote: "admin",
  },
  "etcdserverpb.Maintenance": {
    Alarm: "later",
    Status: "caller",
    Defragment: "admin",
    Hash: "admin",
    HashKV: "admin",
    Snapshot: "admin",
    MoveLeader: "admin",
    Downgrade: "admin",
  },
  "etcdserverpb.Auth": {
    AuthEnable: "later",
    AuthDisable: "later",
    AuthStatus: "later",
    Authenticate: "later",
    UserAdd: "later",
    UserGet: "later",
    UserList: "later",
    UserDelete: "later",
    UserChangePassword: "later",
    UserGrantRole: "later",
    UserRevokeRole: "later",
    RoleAdd: "later",
    RoleGet: "later",
    RoleList: "later",
    RoleDelete: "later",
    RoleGrantPermission: "later",
    RoleRevokePermission: "later",
  },
  "grpc.health.v1.Health": { Check: "later", List: "later", Watch: "later" },
  "quoratepb.Backup": { TakeBase: "admin" },
  "quoratepb.Host": { Describe: "admin" },
  "quoratepb.Space": { Usage: "admin" },
  "quoratepb.Statistics": { Load: "admin", Health: "admin", Heat: "admin" },
  "v3lockpb.Lock": { Lock: "later", Unlock: "later" },
  "v3electionpb.Election": {
    Campaign: "later",
    Proclaim: "later",
    Leader: "later",
    Observe: "later",
    Resign: "later",
  },
};

const byPath = new Map<string, MethodPermission>();
for (const [service, methods] of Object.entries(services)) {
  for (const [method, permission] of Object.entries(methods)) byPath.set(`/${service}/${method}`, permission);
}

/** @param path - such as `/etcdserverpb.KV/Range`. */
export function permissionFor(path: string): MethodPermission {
  return byPath.get(path) ?? "admin";
}

const checkedBeforeProposal = new Set([
  "/etcdserverpb.KV/Compact",
  "/etcdserverpb.Lease/LeaseGrant",
  "/etcdserverpb.Lease/LeaseRevoke",
  "/etcdserverpb.Cluster/MemberAdd",
  "/etcdserverpb.Cluster/MemberRemove",
  "/etcdserverpb.Cluster/MemberUpdate",
  "/etcdserverpb.Cluster/MemberPromote",
  "/etcdserverpb.Maintenance/Alarm",
  "/etcdserverpb.Maintenance/Downgrade",
]);

/** Whether the method changes replicated state, and applying its entry does not repeat the permission check. */
export function isCheckedBeforeProposal(path: string): boolean {
  return checkedBeforeProposal.has(path);
}
