/** Long polling for live updates. A call holds one watch, and ends it at the first event. */
import { Watches } from "../../../client/tools/watches.ts";
import type { Timer } from "../../../platform/clock.ts";
import type { ByteString } from "../api.ts";
import { prefixRange, rangeFields } from "./byte-string.ts";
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
  const { client, options } = reader;
  const { ranges } = await ReadableKeys.open(reader, prefixRange(prefix), user);
  if (options.signal.aborted) return;
  const watches = new Watches(client, { endsWithoutLeader: true });
  let timer: Timer | undefined;
  try {
    await new Promise<void>((resolve) => {
      timer = client.channel.clock.setTimer(() => resolve(), pollMs);
      options.signal.addEventListener("abort", () => resolve(), { once: true });
      for (const range of ranges) {
        watches.watch(
          { ...rangeFields(range), startRevision: BigInt(revision + 1) },
          { response: () => resolve(), closed: () => resolve() },
        );
      }
    });
  } finally {
    timer?.cancel();
    watches.close();
  }
}
