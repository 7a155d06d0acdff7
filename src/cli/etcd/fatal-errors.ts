/** The final log entry of a member that fails to start or stops, with advice for the operator where there is any. */
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { DiskError } from "../../platform/disk.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import {
  DifferentDataError,
  MemberLookupError,
  MismatchedDataError,
  StartError,
  UsedIdError,
} from "../../server/contract/start-error.ts";
import { adviceOnStart } from "./start-advice.ts";

export interface FatalError {
  readonly message: string;
  readonly fields: { readonly error: Error; readonly advice?: string; readonly stacktrace?: string | undefined };
}

/** Describes a failed start. Upstream calls every such failure "discovery failed", which misleads operators. */
export function startupError(error: Error): FatalError {
  const message = startupMessage(error);
  const advice = adviceOnStart(error.message);
  return { message, fields: { error, ...(advice === undefined ? adviceFor(error) : { advice }) } };
}

function startupMessage(error: Error): string {
  if (error instanceof CorruptionError || error instanceof MismatchedDataError)
    return "the data of this member cannot be used";
  return error instanceof MemberLookupError ? "discovery failed" : "failed to start etcd";
}

/** Describes why a running member stops. */
export function runtimeError(error: Error): FatalError {
  return { message: `the member stops: ${reasonOf(error)}`, fields: { error, ...adviceFor(error) } };
}

function reasonOf(error: Error): string {
  if (error instanceof LogMismatchError) return "its log is not the one that it had when the others last heard of it";
  if (error instanceof CorruptionError) return "its data is corrupt";
  if (error instanceof DifferentDataError) return "its data differs from that of its peers";
  if (error instanceof UsedIdError) return "its ID was already used with another data directory";
  if (error instanceof StartError) return "it cannot apply a committed entry";
  if (error instanceof InvariantError) return "internal error, please report it";
  return "what it was told to keep could not be kept";
}

function adviceFor(error: Error): { advice?: string; stacktrace?: string | undefined } {
  if (error instanceof UsedIdError) return { advice: error.advice };
  if (error instanceof DiskError && ["ENOSPC", "EDQUOT"].includes(error.code)) {
    return { advice: "free space on the file system, then restart the member; acknowledged writes are safe" };
  }
  if (error instanceof LogMismatchError) {
    return {
      advice:
        "its data directory is an older copy or belongs to another cluster: remove the member from the cluster, " +
        "and add it again with an empty directory",
    };
  }
  if (error instanceof DifferentDataError) {
    return { advice: "restart the member: it then downloads the data from a peer" };
  }
  return error instanceof InvariantError ? { stacktrace: error.stack } : {};
}
