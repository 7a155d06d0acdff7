/** Resolves the value of `--contender`, which also accepts the aliases `ours` and `go`. */
export function contenderName(option: string | undefined): string | undefined {
  if (option === "ours") return "quorate";
  return option === "go" ? "etcd" : option;
}
