/** What the log says last: why the member does not start, or stops, and what an operator can do about it, where that is known. */
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { DiskError } from "../../platform/disk.ts";
import { LogMismatchError } from "../../raft/errors.ts";
import { DifferentDataError, MismatchedDataError, StartError } from "../../server/contract/start-error.ts";
import { adviceOnStart } from "./start-advice.ts";

export interface FatalError {
  readonly message: string;
  readonly fields: { readonly error: Error; readonly advice?: string; readonly stacktrace?: string | undefined };
}

/** Of a member that did not start. etcd has one message for whatever it may be, and scripts know it. */
export function startupError(error: Error): FatalError {
  const isAboutData = error instanceof CorruptionError || error instanceof MismatchedDataError;
  const message = isAboutData ? "the data of this member cannot be used" : "discovery failed";
  const advice = adviceOnStart(error.message);
  return { message, fields: { error, ...(advice === undefined ? adviceFor(error) : { advice }) } };
}

/** Of a member that ran. */
export function runtimeError(error: Error): FatalError {
  return { message: `the member stops: ${reasonOf(error)}`, fields: { error, ...adviceFor(error) } };
}

function reasonOf(error: Error): string {
  if (error instanceof LogMismatchError) return "its log is not the one that it had when the others last heard of it";
  if (error instanceof CorruptionError) return "its data is damaged";
  if (error instanceof DifferentDataError) return "its data is not that of the others";
  if (error instanceof StartError) return "it cannot carry out what its cluster has decided";
  if (error instanceof InvariantError) return "internal error, please report it";
  return "what it was told to keep could not be kept";
}

function adviceFor(error: Error): { advice?: string; stacktrace?: string | undefined } {
  if (error instanceof DiskError && ["ENOSPC", "EDQUOT"].includes(error.code)) {
    return { advice: "free space on the file system, then start the member again; what was acknowledged is safe" };
  }
  if (error instanceof LogMismatchError) {
    return {
      advice:
        "its data directory is an older copy, or of another cluster: remove the member from the cluster, " +
        "and add it again with an empty directory",
    };
  }
  if (error instanceof DifferentDataError) {
    return { advice: "start the member again: it gets the data of the others then" };
  }
  return error instanceof InvariantError ? { stacktrace: error.stack } : {};
}
