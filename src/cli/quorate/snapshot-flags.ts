/** The flags with which a command reads a snapshot file or a backup instead of a cluster. */
import { badArguments } from "../shared/failure.ts";
import type { FlagSet, FlagSpec } from "../shared/flags.ts";
import { archiveFlags } from "./history/archive-flags.ts";

const snapshotFlag: FlagSpec = {
  name: "snapshot",
  type: "string",
  initial: "",
  usage: "read this snapshot or database file, not a cluster",
  completes: "file",
};

export const snapshotFlags: readonly FlagSpec[] = [
  snapshotFlag,
  {
    name: "identity-file",
    type: "string",
    initial: "",
    usage: "file with age identities, for an encrypted snapshot",
    completes: "file",
  },
];

export const sourceFlags: readonly FlagSpec[] = [
  snapshotFlag,
  ...archiveFlags,
  { name: "time", type: "string", initial: "", usage: 'with --from: read the state at this time, such as "1h ago"' },
];

/** @param others - the command's own flags that need `--from`. @throws {CommandFailure} */
export function checkSourceFlags(flags: FlagSet, others: readonly string[] = []): void {
  if (flags.changed("from")) {
    if (flags.changed("snapshot")) throw badArguments("--snapshot and --from cannot be combined");
    return;
  }
  if (flags.changed("identity-file") && !flags.changed("snapshot"))
    throw badArguments("--identity-file needs --snapshot or --from");
  const names = [...archiveFlags.map(({ name }) => name), "time", ...others];
  const stray = names.find((name) => name !== "identity-file" && flags.changed(name));
  if (stray !== undefined) throw badArguments(`--${stray} needs --from`);
}
