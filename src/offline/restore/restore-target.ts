/** The state that a restore leads to. */
import { formatTime } from "../../backup/repository/repository.ts";

export type RestoreTarget =
  | { readonly kind: "latest" }
  /** The state right after the write that created this revision. */
  | { readonly kind: "revision"; readonly revision: number }
  /** Everything that was applied up to this time, in milliseconds since 1970. */
  | { readonly kind: "time"; readonly timeMs: number }
  /** The state after this Raft entry. */
  | { readonly kind: "index"; readonly index: number };

export function describeTarget(target: RestoreTarget): string {
  if (target.kind === "revision") return `revision ${target.revision}`;
  if (target.kind === "index") return `index ${target.index}`;
  return target.kind === "time" ? formatTime(target.timeMs) : "the latest state";
}
