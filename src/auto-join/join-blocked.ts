/** A reason why a member can neither join nor bootstrap a cluster yet. */
export class JoinBlockedError extends Error {
  override readonly name = "JoinBlockedError";
  /** What ends the wait, if it does not end automatically. */
  readonly advice: string | undefined;

  constructor(reason: string, advice?: string) {
    super(reason);
    this.advice = advice;
  }
}

/** The attempt added this member and removed it again, so it must not be repeated soon. */
export class RevertedAdmission extends JoinBlockedError {}
