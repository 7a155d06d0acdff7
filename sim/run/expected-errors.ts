/** The errors with which a simulated member may legitimately exit. */

export function describeError(error: unknown): string {
  return error instanceof Error ? `${error.name}: ${error.message}` : String(error);
}

/** Whether the error comes from an injected disk fault: a full disk or a failed fsync. */
export function isInjectedDiskError(error: unknown): boolean {
  for (let cause: unknown = error; cause instanceof Error; cause = cause.cause) {
    if (/ENOSPC|EIO|no space left/.test(cause.message)) return true;
  }
  return false;
}

/** A joining member may refuse to start: it needs its peers, and may have been removed in the meantime. */
export function isExpectedJoinError(error: Error): boolean {
  return /could not (retrieve|fetch) cluster|cannot fetch cluster info|error validating peerURLs|removed|unmatched member|mismatched/i.test(
    error.message,
  );
}
