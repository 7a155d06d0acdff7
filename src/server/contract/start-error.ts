/**
 * The member cannot start with what it was told or found: a fifth cousin of the operational errors, for the operator
 * instead of a client. The program logs it at level `fatal` and exits with 1. Texts are etcd's where etcd has one.
 */
export class StartError extends Error {
  override readonly name: string = "StartError";
}

/** DNS discovery did not return the initial members. */
export class MemberLookupError extends StartError {
  override readonly name = "MemberLookupError";
}

/** Each file is sound, but they do not belong together, or one is missing. Nothing in them has been changed. */
export class MismatchedDataError extends StartError {
  override readonly name: string = "MismatchedDataError";
}

/** The log is whole, but the database is missing, or too old for it. */
export class LostDatabaseError extends MismatchedDataError {
  override readonly name = "LostDatabaseError";
}

/** The keys and values of this member are not those of the others. */
export class DifferentDataError extends StartError {
  override readonly name = "DifferentDataError";
  /** A majority of the cluster has equal data, so that this member's are wrong. Without one nobody can tell. */
  readonly isOutvoted: boolean;

  constructor(message: string, isOutvoted: boolean) {
    super(message);
    this.isOutvoted = isOutvoted;
  }
}
