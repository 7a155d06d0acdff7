/** The record of a timeline's last verification, which members report in their metrics. */
import type { ObjectStore } from "../store/object-store.ts";
import { getJson, putJson } from "../store/transfer.ts";
import { writeNote } from "./bases.ts";
import { type Note, verificationKey } from "./keys.ts";
import { formatTime, formatVersion } from "./repository.ts";

/** Milliseconds since 1970; 0 means never. */
export interface Verification {
  readonly attemptedMs: number;
  readonly succeededMs: number;
}

export async function readVerification(
  store: ObjectStore,
  timeline: string,
  signal?: AbortSignal,
): Promise<Verification> {
  const value = (await getJson(store, verificationKey(timeline), signal)) as Record<string, unknown> | null | undefined;
  const timeOf = (name: string): number => (typeof value?.[name] === "string" && Date.parse(value[name])) || 0;
  const [attemptedMs, succeededMs] = [timeOf("attemptedAt"), timeOf("succeededAt")];
  // Alerts compare the two times, and the clock may have been set back between them.
  const hasFailed = typeof value?.["error"] === "string";
  return { attemptedMs: hasFailed ? Math.max(attemptedMs, succeededMs + 1_000) : attemptedMs, succeededMs };
}

/** Each verification replaces the record, whatever range it covered. The notes keep what was found until it is resolved. */
export async function recordVerification(
  store: ObjectStore,
  timeline: string,
  { problems, notes }: { readonly problems: readonly string[]; readonly notes: readonly Note[] },
  nowMs: number,
): Promise<void> {
  for (const note of notes) await writeNote(store, timeline, note);
  const error = problems.at(0);
  const succeededMs = error === undefined ? nowMs : (await readVerification(store, timeline)).succeededMs;
  await putJson(store, verificationKey(timeline), {
    format: formatVersion,
    attemptedAt: formatTime(nowMs),
    succeededAt: succeededMs === 0 ? null : formatTime(succeededMs),
    error: error ?? null,
  });
}
