/** Long polling for live updates. A call holds one watch, and ends it at the first event. */
import { messageOf } from "../../../base/errors.ts";
import { Watches } from "../../../client/tools/watches.ts";
import type { Timer } from "../../../platform/clock.ts";
import { reasons } from "../../../wire/errors.ts";
import type { ByteString } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { type KeyRange, prefixRange, rangeFields } from "./byte-string.ts";
import { ReadableKeys } from "./readable-keys.ts";
import type { Reader } from "./reader.ts";

const pollMs = 25_000;

/**
 * Resolves when a key with `prefix` has changed after `revision`, when the watch fails, for example after a compaction or
 * without a leader, or after `pollMs`. In each case the page reads the keys again.
 */
export async function awaitChange(
  reader: Reader,
  { prefix, revision }: { readonly prefix: ByteString; readonly revision: number },
  user: string | undefined,
): Promise<void> {
  await ReadableKeys.use(reader, prefixRange(prefix), user, ({ ranges }) => watchOnce(reader, ranges, revision));
}

/** @throws {ApiError} if the user may not read one of the ranges. */
async function watchOnce({ client, options }: Reader, ranges: readonly KeyRange[], revision: number): Promise<void> {
  if (options.signal.aborted) return;
  const watches = new Watches(client, { endsWithoutLeader: true });
  let timer: Timer | undefined;
  try {
    await new Promise<void>((resolve, reject) => {
      const denied = reasons.permissionDenied.message;
      const closed = (error: unknown): void =>
        messageOf(error).includes(denied) ? reject(new ApiError("not-permitted", denied)) : resolve();
      timer = client.channel.clock.setTimer(() => resolve(), pollMs);
      options.signal.addEventListener("abort", () => resolve(), { once: true });
      for (const range of ranges) {
        watches.watch(
          { ...rangeFields(range), startRevision: BigInt(revision + 1) },
          { response: ({ canceled }) => (canceled ? undefined : resolve()), closed },
        );
      }
    });
  } finally {
    timer?.cancel();
    watches.close();
  }
}
