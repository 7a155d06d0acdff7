/**
 * Derives the outcome of a request from its error. A change has failed only if the error proves that it had no effect;
 * any other error leaves it unknown. Errors are matched by message, because Lock and Election drop the status code.
 */
import { type ReasonName, reasons } from "../wire/errors.ts";

export type Outcome = "success" | "failure" | "denied" | "unknown" | "started";

function messagesOf(...names: ReasonName[]): ReadonlySet<string> {
  return new Set(names.map((name) => reasons[name].message));
}

const denials = messagesOf("permissionDenied", "userEmpty", "invalidAuthToken", "authFailed", "noPasswordUser");

/** Validation errors, and rejections that are the same on every member that applies the entry. */
const rejections = messagesOf(
  "emptyKey",
  "keyNotFound",
  "valueProvided",
  "leaseProvided",
  "tooManyOps",
  "duplicateKey",
  "invalidSortOption",
  "requestTooLarge",
  "compacted",
  "futureRevision",
  "leaseNotFound",
  "leaseExists",
  "leaseTtlTooLarge",
  "memberBadUrls",
  "memberNotFound",
  "memberExists",
  "peerUrlExists",
  "memberNotLearner",
  "learnerNotReady",
  "tooManyLearners",
  "notEnoughStartedMembers",
  "unhealthy",
  "notLeader",
  "badLeaderTransferee",
  "wrongDowngradeVersionFormat",
  "invalidDowngradeTargetVersion",
  "downgradeInProcess",
  "noInflightDowngrade",
  "unknownMethod",
  "authNotEnabled",
  "rootUserNotExist",
  "rootRoleNotExist",
  "authOldRevision",
  "userAlreadyExists",
  "userNotFound",
  "roleAlreadyExists",
  "roleNotFound",
  "roleEmpty",
  "nameTooLong",
  "roleNotGranted",
  "permissionNotGranted",
  "permissionNotGiven",
  "invalidAuthManagement",
  "passwordTooLong",
  "electionNotLeader",
  "electionMissingLeader",
  "mutexSessionExpired",
);

/** These prevent one proposal. A request that makes several may already have had an effect. */
const admissionErrors = messagesOf("noLeader", "tooManyRequests", "corrupt");

export function isDenial(message: string): boolean {
  return denials.has(message);
}

/**
 * The outcome of a change that ended with an error other than a denial.
 *
 * @param proposesOnce - see `AuditedMethod`.
 * @param wasProposed - an entry of the request may be in the Raft log.
 */
export function outcomeOfChange(message: string, proposesOnce: boolean, wasProposed: boolean): "failure" | "unknown" {
  if (rejections.has(message)) return "failure";
  if (!proposesOnce) return "unknown";
  // As in etcd, an entry that exceeds the quota is applied and then answered with this error.
  if (message === reasons.noSpace.message) return wasProposed ? "unknown" : "failure";
  return admissionErrors.has(message) ? "failure" : "unknown";
}
