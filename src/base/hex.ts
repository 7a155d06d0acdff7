/** Formats like Go's `%016x`, which etcd uses for file names and lease IDs. A minus sign counts toward the width. */
export function hex16(value: number | bigint): string {
  return value < 0 ? `-${(-value).toString(16).padStart(15, "0")}` : value.toString(16).padStart(16, "0");
}
