/** The code of the apply path that no client request reaches, with the reasons. `--coverage` fails on any other gap. */

interface Exception {
  readonly reason: string;
  /** Matched against `FILE | DECLARATION OF THE FUNCTION | LINE`, in which `»` marks the start of the gap. */
  readonly patterns: readonly RegExp[];
}

const exceptions: readonly Exception[] = [];

export function reasonNotReached(file: string, owner: string, code: string): string | undefined {
  const gap = `${file} | ${owner.trim()} | ${code}`;
  return exceptions.find(({ patterns }) => patterns.some((pattern) => pattern.test(gap)))?.reason;
}
