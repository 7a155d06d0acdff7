/** How each gRPC method is recorded. An unlisted method counts as administration, so that a new one is recorded by default. */
import { methodTypes } from "../wire/gen/schema.ts";
import type { AuditClass } from "./rules.ts";

export type Operation = "put" | "delete" | "range" | "compare" | "watch" | "lock" | "election";

export interface AuditedMethod {
  readonly path: string;
  /** Such as `Put`. */
  readonly name: string;
  /** The class of a Txn or an Alarm request also depends on its content. */
  readonly auditClass: AuditClass;
  /** What the method does with the key in its request. */
  readonly operation: Operation | undefined;
  /** It makes at most one proposal, and fails the call within the callback of that proposal. */
  readonly proposesOnce: boolean;
  /** The field for the number that the handler leaves in `call.response`. */
  readonly counted: "count" | "deleted" | undefined;
  /** The response names the lease, member or key that the request created. */
  readonly creates: boolean;
  /** The request field that names a user. */
  readonly userField: string | undefined;
}

const classes: Readonly<Partial<Record<AuditClass, string>>> = {
  write: "Put DeleteRange Txn LeaseGrant LeaseRevoke Lock Unlock Campaign Proclaim Resign",
  read: "Range RangeStream LeaseTimeToLive LeaseLeases Leader",
  watch: "Watch Observe",
  auth: "Authenticate",
  snapshot: "Snapshot TakeBase",
  status: "Status MemberList AuthStatus Hash HashKV LeaseKeepAlive Describe Usage Load Health Heat",
};

const operations: Readonly<Partial<Record<Operation, string>>> = {
  put: "Put",
  delete: "DeleteRange",
  range: "Range RangeStream",
  watch: "Watch",
  lock: "Lock Unlock",
  election: "Campaign Proclaim Resign Leader Observe",
};

const counts = { count: "Range", deleted: "DeleteRange Unlock Resign" };
const userFields = {
  name: "Authenticate UserAdd UserGet UserDelete UserChangePassword UserRevokeRole",
  user: "UserGrantRole",
};

/** @param path - such as `/etcdserverpb.KV/Put`. */
export function auditedMethod(path: string): AuditedMethod {
  const name = nameOf(path);
  const isIn = (names: string): boolean => names.split(" ").includes(name);
  const keyIn = <Key extends string>(table: Partial<Record<Key, string>>): Key | undefined =>
    (Object.keys(table) as Key[]).find((key) => isIn(table[key] ?? ""));
  return {
    path,
    name,
    auditClass: keyIn(classes) ?? "admin",
    operation: keyIn(operations),
    proposesOnce: isIn("Put DeleteRange Txn LeaseGrant LeaseRevoke"),
    counted: keyIn(counts),
    creates: isIn("LeaseGrant MemberAdd Lock Campaign"),
    userField: keyIn(userFields),
  };
}

/** Whether a rule may name this method. */
export function isMethodName(name: string): boolean {
  const listed = Object.values(classes).flatMap((names) => names.split(" "));
  return listed.includes(name) || Object.keys(methodTypes).some((path) => nameOf(path) === name);
}

function nameOf(path: string): string {
  return path.slice(path.lastIndexOf("/") + 1);
}
