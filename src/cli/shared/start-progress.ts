/** Decides whether a command shows its progress. */
import type { Command } from "./command.ts";
import type { FlagSet } from "./flags.ts";
import type { Terminal } from "./terminal.ts";

/** Never beside output that a program may parse: a pseudo-terminal, as of `kubectl exec -it`, merges standard error into it. */
export function startProgress({ showsProgress }: Command, flags: FlagSet, terminal: Terminal): void {
  if (showsProgress === undefined) return;
  const variable = flags.changed("write-out") ? undefined : terminal.environment["ETCDCTL_WRITE_OUT"];
  const format = variable || flags.text("write-out");
  if (format !== "table" && (format !== "simple" || showsProgress === "with a table")) return;
  terminal.progress?.start(showsProgress === "with a table" ? "always" : showsProgress);
}
