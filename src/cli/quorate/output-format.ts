/** `--write-out` for commands that print text or JSON. */
import { CommandFailure, ExitCode } from "../shared/failure.ts";
import type { FlagSet } from "../shared/flags.ts";

/** @throws {CommandFailure} for any other format. */
export function wantsJson(flags: FlagSet): boolean {
  const format = flags.text("write-out");
  if (format === "simple" || format === "json") return format === "json";
  throw new CommandFailure(ExitCode.BadFeature, `${format} not supported as output format; use simple or json`);
}
