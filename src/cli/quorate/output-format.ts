/** `--write-out` for commands that print text or JSON. The command line has been checked against their `formats`. */
import type { FlagSet } from "../shared/flags.ts";

export function wantsJson(flags: FlagSet): boolean {
  return flags.text("write-out") === "json";
}
