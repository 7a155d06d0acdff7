/** A wrong argument or a missing prerequisite. The runner prints its message without a stack trace. */
export class UsageError extends Error {}
