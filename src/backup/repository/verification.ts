/** The record of a timeline's last verification, which members report in their metrics. */
import type { ObjectStore } from "../store/object-store.ts";
import { getJson, putJson } from "../store/transfer.ts";
import { writeNote } from "./bases.ts";
import { type Note, verificationKey } from "./keys.ts";
import { formatTime, formatVersion, type Point } from "./repository.ts";

/** Milliseconds since 1970; 0 means never. */
export interface Verification {
  readonly attemptedMs: number;
  readonly succeededMs: number;
  /** Of the successful verifications. Earlier releases recorded none. */
  readonly range?: VerifiedRange | undefined;
}

export interface VerifiedRange {
  /** The revision of the base at which the replay began. */
  readonly fromRevision: number;
  /** The last point whose hash was compared. */
  readonly compared: Point;
  /** The last entry that was replayed. */
  readonly endIndex: number;
  /** To download and open a base, and to replay the changes after the newest one. */
  readonly restoreMs: number;
}

export const neverVerified: Verification = { attemptedMs: 0, succeededMs: 0 };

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
  return {
    attemptedMs: hasFailed ? Math.max(attemptedMs, succeededMs + 1_000) : attemptedMs,
    succeededMs,
    range: rangeOf(value?.["range"] as Partial<VerifiedRange> | null | undefined),
  };
}

export interface VerificationResult {
  readonly problems: readonly string[];
  readonly notes: readonly Note[];
  readonly range?: VerifiedRange | undefined;
}

/** Each verification replaces the record, whatever range it covered. The notes keep what was found until it is resolved. */
export async function recordVerification(
  store: ObjectStore,
  timeline: string,
  { problems, notes, range }: VerificationResult,
  nowMs: number,
): Promise<void> {
  for (const note of notes) await writeNote(store, timeline, note);
  const error = problems.at(0);
  const before = await readVerification(store, timeline);
  const succeededMs = error === undefined ? nowMs : before.succeededMs;
  await putJson(store, verificationKey(timeline), {
    format: formatVersion,
    attemptedAt: formatTime(nowMs),
    succeededAt: succeededMs === 0 ? null : formatTime(succeededMs),
    error: error ?? null,
    range: error === undefined && range !== undefined ? extended(before, range) : before.range,
  });
}

function extended({ attemptedMs, succeededMs, range: before }: Verification, range: VerifiedRange): VerifiedRange {
  if (before === undefined || attemptedMs > succeededMs || before.compared.revision < range.fromRevision) return range;
  return { ...range, fromRevision: Math.min(before.fromRevision, range.fromRevision) };
}

function rangeOf(value: Partial<VerifiedRange> | null | undefined): VerifiedRange | undefined {
  const { fromRevision, compared, endIndex, restoreMs } = value ?? {};
  const numbers = [fromRevision, compared?.index, compared?.revision, compared?.timeMs, endIndex, restoreMs];
  return numbers.every(Number.isFinite) ? (value as VerifiedRange) : undefined;
}
