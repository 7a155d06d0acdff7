import { replaceCommand } from "../../membership/member-commands.ts";

/**
 * The member cannot start with its configuration or data. This is an operational error for the operator rather than a
 * client. The program logs it at level `fatal` and exits with 1. Texts are etcd's where etcd has one.
 */
export class StartError extends Error {
  override readonly name: string = "StartError";
}

/** DNS discovery did not return the initial members. */
export class MemberLookupError extends StartError {
  override readonly name = "MemberLookupError";
}

/** Each file is valid, but they do not belong together, or one is missing. Nothing in them has been changed. */
export class MismatchedDataError extends StartError {
  override readonly name: string = "MismatchedDataError";
}

/** The WAL is intact, but the database is missing or too old for it. */
export class LostDatabaseError extends MismatchedDataError {
  override readonly name = "LostDatabaseError";
}

/** This member's keys and values differ from those of its peers. */
export class DifferentDataError extends StartError {
  override readonly name = "DifferentDataError";
  /**
   * A majority of the cluster has equal data, so this member's data is wrong. Without a majority that is undecidable.
   */
  readonly isOutvoted: boolean;

  constructor(message: string, isOutvoted: boolean) {
    super(message);
    this.isOutvoted = isOutvoted;
  }
}

/** The member's own Raft log shows that it was removed. */
export class RemovedError extends StartError {
  override readonly name = "RemovedError";
}

/** This member ID was used with another data directory before, so its votes and acknowledged entries are lost. */
export class UsedIdError extends StartError {
  override readonly name = "UsedIdError";
  readonly advice: string;

  constructor(memberId: string, own: { readonly name: string; readonly initialAdvertisePeerUrls: readonly string[] }) {
    super(`member ${memberId} has already been bootstrapped`);
    this.advice =
      "its data is lost but it is still a member of the cluster: run `" +
      `${replaceCommand(own.name, { name: own.name, peerUrls: own.initialAdvertisePeerUrls })}\`, then start it with an empty ` +
      "directory and --join. If the other members have no quorum, run `quorate recover` with their disks";
  }
}

/** The cluster that has removed this member lacks some of its entries, so its data directory may hold the only copy of some writes. */
export class FencedError extends StartError {
  override readonly name = "FencedError";
  readonly advice =
    "if the removal was intended, move this member's data away and add it again. If --force-new-cluster was used on " +
    "that peer by mistake, stop it and restart this member";

  constructor(peerId: string) {
    super(`peer ${peerId} has removed this member, but lacks some of its entries, which may have been acknowledged`);
  }
}
