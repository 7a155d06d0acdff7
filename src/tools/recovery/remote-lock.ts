/** The part of the data directory lock that a remote shell script can implement. See docs/decisions/0004-file-lock.md. */

/** The exit status of a remote script that finds the directory locked. */
export const inUse = 4;

/**
 * Shell commands for the current directory, without single quotes or line breaks. They check for the abstract socket of
 * a quorate process (`directory-lock.ts`). If the machine has the `flock` program, they also hold the flock(2) locks until
 * the script exits.
 */
export const lockScript = [
  'if id=$(stat -c "%d %i" . 2>/dev/null) && grep -qs "@quorate-lock-$(printf %x-%x $id)-" /proc/net/unix 2>/dev/null',
  `then exit ${inUse}; fi`,
  `if command -v flock >/dev/null; then if [ -r . ]; then exec 8<.; flock -n 8 || exit ${inUse}; fi`,
  `if [ -f member/snap/db ]; then exec 9<member/snap/db; flock -n 9 || exit ${inUse}; fi; fi`,
].join("; ");
