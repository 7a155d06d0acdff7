/** `--window`: how much of the members' history a command reads. */
import { formatDuration } from "../../base/duration.ts";
import { badArguments } from "../shared/failure.ts";
import type { FlagSet } from "../shared/flags.ts";

/** @throws {CommandFailure} outside the range that members retain. */
export function windowSecondsOf(flags: FlagSet): number {
  const ms = flags.duration("window");
  if (ms < 1000 || ms > 3_600_000) throw badArguments(`--window must be from 1s to 1h, not ${formatDuration(ms)}`);
  return Math.ceil(ms / 1000);
}
