/** The v2 store in the payload of a Raft snapshot. Only its membership is used. */
import { join } from "node:path";
import { hex16 } from "../../base/hex.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { decodeV2Store, type V2Store } from "../../membership/v2store.ts";
import type { Logger } from "../../platform/logger.ts";
import type { Snapshot } from "../../wire/raft/types.ts";
import { StartError } from "../contract/start-error.ts";

/**
 * Keys written through the v2 API exist nowhere else and would be lost at the next snapshot.
 *
 * @param options.skips - `--v2-deprecation=write-only-skip-check`: discard them.
 * @throws {StartError} when there are such keys.
 */
export function checkV2Keys(
  snapshot: Snapshot,
  { snapDir, log, skips }: { readonly snapDir: string; readonly log: Logger; readonly skips: boolean },
): void {
  const [first] = v2StoreOf(snapshot, snapDir).foreignPaths;
  if (first === undefined) return;
  if (skips) {
    log.warn(
      "WARNING: --v2-deprecation=write-only-skip-check is enabled; v2 content detected, but validation check is being bypassed",
      { "first-key": first },
    );
    return;
  }
  const text = "detected disallowed custom content in v2store for stage --v2-deprecation=write-only";
  log.error("illegal v2store content", { error: text });
  throw new StartError(
    `${text}: ${snapshotPath(snapshot, snapDir)} holds ${first}; remove the v2 keys with the version that wrote them, or ` +
      "lose them with --v2-deprecation=write-only-skip-check",
  );
}

export function v2StoreOf(snapshot: Snapshot, snapDir: string): V2Store {
  try {
    return decodeV2Store(snapshot.data);
  } catch (cause) {
    const path = snapshotPath(snapshot, snapDir);
    throw new CorruptionError({ path }, "the payload is not a membership", "restore the member from a backup", {
      cause,
    });
  }
}

function snapshotPath({ metadata: { index, term } }: Snapshot, snapDir: string): string {
  return join(snapDir, `${hex16(term)}-${hex16(index)}.snap`);
}
