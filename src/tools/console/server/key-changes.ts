/** Long polling for live updates. A call holds one watch, and ends it at the first event. */
import { messageOf } from "../../../base/errors.ts";
import { Watches } from "../../../client/tools/watches.ts";
import { sleep } from "../../../platform/sleep.ts";
import { reasons } from "../../../wire/errors.ts";
import type { ByteString } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { type KeyRange, prefixRange, rangeFields } from "./byte-string.ts";
import { chooseMember } from "./member-choice.ts";
import { ReadableKeys } from "./readable-keys.ts";
import type { Reader } from "./reader.ts";

const pollMs = 25_000;
/** A watch on a frozen member is silent, like a watch on keys that do not change. */
const memberCheckMs = 3_000;

/**
 * Resolves when a key with `prefix` has changed after `revision`, when the watch fails, for example after a compaction or
 * without a leader, when its member stops responding, or after `pollMs`.
 * In each case the page reads the keys again.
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
  const { channel } = client;
  const member = channel.preferred;
  const ended = new AbortController();
  const whileMemberResponds = async (): Promise<void> => {
    for (let waitedMs = 0; waitedMs < pollMs; waitedMs += memberCheckMs) {
      await sleep(channel.clock, memberCheckMs, ended.signal);
      if (ended.signal.aborted || !(await chooseMember(client, options.timeoutMs)) || channel.preferred !== member)
        return;
    }
  };
  try {
    await new Promise<void>((resolve, reject) => {
      const denied = reasons.permissionDenied.message;
      const closed = (error: unknown): void =>
        messageOf(error).includes(denied) ? reject(new ApiError("not-permitted", denied)) : resolve();
      whileMemberResponds().then(resolve, () => resolve());
      options.signal.addEventListener("abort", () => resolve(), { once: true });
      for (const range of ranges) {
        watches.watch(
          { ...rangeFields(range), startRevision: BigInt(revision + 1) },
          { response: ({ canceled }) => (canceled ? undefined : resolve()), closed },
        );
      }
    });
  } finally {
    ended.abort();
    watches.close();
  }
}
