/**
 * Assertions check quorate's own invariants. A failure is a bug and stops the process. Input from clients, peers and
 * disks is validated instead and has its own error types.
 */

/** A violated invariant. It must not be caught: the process logs it and exits. */
export class InvariantError extends Error {
  override readonly name = "InvariantError";
}

/**
 * Throws {@link InvariantError} unless `condition` holds. Pass a constant `message`; a template is evaluated on every
 * call.
 */
export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new InvariantError(message);
}

/** For the default branch of an exhaustive switch. */
export function unreachable(value: never): never {
  throw new InvariantError(`unreachable: ${String(value)}`);
}

/** Expensive self-checks, named as in etcd: `assert` for checks in the code, `storage_wal` for a stopped member's files. */
export type Verification = "assert" | "storage_wal";

const verified: Record<Verification, boolean> = { assert: false, storage_wal: false };

/** @param value - the value of `ETCD_VERIFY`: a {@link Verification} or `all`. Anything else disables all checks. */
export function setVerify(value: string | undefined): void {
  const mode = value?.toLowerCase();
  verified.assert = mode === "all" || mode === "assert";
  verified.storage_wal = mode === "all" || mode === "storage_wal";
}

export function isVerified(verification: Verification): boolean {
  return verified[verification];
}

/** Runs an expensive self-check if verification is enabled. The check throws on failure. */
export function verify(check: () => void): void {
  if (verified.assert) check();
}
