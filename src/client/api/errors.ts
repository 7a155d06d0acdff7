/** The public errors of `quorate/client`. */

/** The name of a gRPC status. */
export type ErrorCode =
  | "Canceled"
  | "Unknown"
  | "InvalidArgument"
  | "DeadlineExceeded"
  | "NotFound"
  | "AlreadyExists"
  | "PermissionDenied"
  | "ResourceExhausted"
  | "FailedPrecondition"
  | "Aborted"
  | "OutOfRange"
  | "Unimplemented"
  | "Internal"
  | "Unavailable"
  | "DataLoss"
  | "Unauthenticated";

/** A failed request. Unless it is an {@link UnknownOutcomeError}, it changed nothing. */
export class EtcdError extends Error {
  override readonly name: string = "EtcdError";
  readonly code: ErrorCode;

  constructor(code: ErrorCode, message: string, options?: ErrorOptions) {
    super(message, options);
    this.code = code;
  }
}

/** The write may have been applied, and may still be applied later. */
export class UnknownOutcomeError extends EtcdError {
  override readonly name = "UnknownOutcomeError";

  /** @param cause - the underlying failure, or the reason of an aborted signal. */
  constructor(cause: unknown) {
    const detail = cause instanceof Error ? cause.message : "the call was aborted";
    const code = cause instanceof EtcdError ? cause.code : "Canceled";
    super(code, `the write may or may not have been applied: ${detail}`, { cause });
  }
}

/** The requested revision was compacted. */
export class CompactedError extends EtcdError {
  override readonly name = "CompactedError";
  /** The oldest available revision. Members report it only for watches. */
  readonly compactRevision: number | undefined;

  constructor(compactRevision?: number) {
    super("OutOfRange", "etcdserver: mvcc: required revision has been compacted");
    this.compactRevision = compactRevision;
  }
}

/** The cluster was restored from a backup or replaced, so the revisions that a watch has seen are not its history anymore. */
export class RestoredError extends EtcdError {
  override readonly name = "RestoredError";

  constructor(evidence: string) {
    super("DataLoss", `the cluster was restored or replaced: ${evidence}`);
  }
}

/** A lease, lock or leadership has ended, or can no longer be relied on. */
export class LeaseLostError extends EtcdError {
  override readonly name = "LeaseLostError";

  constructor(message: string, options?: ErrorOptions) {
    super("Aborted", message, options);
  }
}
