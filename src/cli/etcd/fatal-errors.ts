/** The final log entry of a member that fails to start or stops, with advice for the operator where there is any. */
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { findDiskError, isVolumeFull } from "../../platform/file-error.ts";
import { DisplacedFileError } from "../../platform/file-location.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import {
  DifferentDataError,
  MemberLookupError,
  MismatchedDataError,
  StartError,
  UsedIdError,
  FencedError,
} from "../../server/contract/start-error.ts";
import { adviceOnStart } from "./start-advice.ts";

export interface FatalError {
  readonly message: string;
  readonly fields: { readonly error: Error; readonly advice?: string; readonly stacktrace?: string | undefined };
}

const reportRequest = "please report it in the project's issue tracker";

/** Describes a failed start. Upstream calls every such failure "discovery failed", which misleads operators. */
export function startupError(error: Error): FatalError {
  const fields = withAdvice(error, adviceOnStart(error.message));
  return {
    message: startupMessage(error),
    fields: error instanceof InvariantError ? { ...fields, stacktrace: error.stack } : fields,
  };
}

function startupMessage(error: Error): string {
  if (error instanceof CorruptionError || error instanceof MismatchedDataError)
    return "the data of this member cannot be used";
  return error instanceof MemberLookupError ? "discovery failed" : "failed to start etcd";
}

/** Describes why a running member stops. Only an internal error has a stack trace. */
export function runtimeError(error: Error): FatalError {
  const reason = reasonOf(error);
  if (reason === undefined) {
    return {
      message: `the member stops: internal error, ${reportRequest}`,
      fields: { error, stacktrace: error.stack },
    };
  }
  return { message: `the member stops: ${reason}`, fields: withAdvice(error) };
}

/** Describes an uncaught exception or unhandled rejection. A disk error is not a bug, so it has no stack trace. */
export function uncaughtError(error: Error): FatalError {
  if (findDiskError(error) === undefined) {
    return {
      message: `internal error; stopping the member to protect its data, ${reportRequest}`,
      fields: { error, stacktrace: error.stack },
    };
  }
  return { message: "disk error; stopping the member to protect its data", fields: withAdvice(error) };
}

function withAdvice(error: Error, advice = adviceFor(error)): FatalError["fields"] {
  return advice === undefined ? { error } : { error, advice };
}

/** Undefined for an internal error. */
function reasonOf(error: Error): string | undefined {
  if (error instanceof LogMismatchError) return "the Raft log lacks entries that this member acknowledged";
  if (error instanceof CorruptionError) return "its data is corrupt";
  if (error instanceof DifferentDataError) return "its data differs from that of its peers";
  if (error instanceof FencedError) return "the member has been permanently removed from the cluster";
  if (error instanceof UsedIdError) return "its ID was already used with another data directory";
  if (error instanceof DisplacedFileError) return "its files are no longer in its data directory";
  if (findDiskError(error) !== undefined) return "failed to persist data";
  return error instanceof StartError ? "it cannot apply a committed entry" : undefined;
}

function adviceFor(error: Error): string | undefined {
  if (error instanceof UsedIdError || error instanceof FencedError) return error.advice;
  if (error instanceof LogMismatchError) {
    return (
      "its data directory is an older copy or belongs to another cluster: remove the member from the cluster, " +
      "and add it again with an empty directory"
    );
  }
  if (error instanceof DifferentDataError) return "restart the member: it then downloads the data from a peer";
  if (error instanceof DisplacedFileError)
    return "move the files back and restart the member, or replace it with `quorate member replace`";
  if (isVolumeFull(error))
    return "free space on the file system, then restart the member; acknowledged writes are safe";
  return undefined;
}
