/** Rejects a WAL with writes made through the v2 API. They are not in the database, so the next snapshot would discard them. */
import type { Logger } from "../../platform/logger.ts";
import { type Entry, EntryType } from "../../wire/raft/types.ts";
import { decodeEntryRequest } from "../apply/entry-request.ts";
import { createsV2Key } from "../apply/v2-request.ts";
import { StartError } from "../contract/start-error.ts";

/** Clients' keys are below this path of the v2 store; the membership is below `/0`. */
const clientKeysPath = /^\/1(\/|$)/;

/**
 * @param options.skips - `--v2-deprecation=write-only-skip-check`: only log a warning.
 * @throws {StartError}
 */
export function checkV2Entries(entries: readonly Entry[], { log, skips }: { log: Logger; skips: boolean }): void {
  for (const entry of entries) {
    const write = v2WriteOf(entry);
    if (write === undefined) continue;
    const { Method, Path } = write;
    if (skips) return log.warn("discarding v2 API writes in the WAL", { "first-key": Path });
    throw new StartError(
      `detected disallowed v2 WAL for stage --v2-deprecation=write-only: the WAL holds a ${Method} of ${JSON.stringify(Path)}; ` +
        "delete the v2 keys with etcd 3.5 and let it take a snapshot (start it with --snapshot-count=1 and write a key), " +
        "or discard them with --v2-deprecation=write-only-skip-check",
    );
  }
}

/** The creation of a client's v2 key that the entry holds, if any. */
export function v2WriteOf({ type, data }: Entry): { readonly Method: string; readonly Path: string } | undefined {
  if (type !== EntryType.Normal || data.length === 0) return undefined;
  const request = decodeEntryRequest(data);
  if (request.kind !== "v2Request") return undefined;
  const { v2Request } = request;
  return createsV2Key(v2Request) && clientKeysPath.test(v2Request.Path) ? v2Request : undefined;
}
