/** The number of votes that form a majority of `count`. */
export function quorumSize(count: number): number {
  return Math.floor(count / 2) + 1;
}
