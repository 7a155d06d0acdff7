/**
 * Encryption belongs to the repository: where the newest data is encrypted, no writer stores plain data without an explicit
 * flag. The names of the objects decide, so a writer needs neither an identity nor the permission to read.
 */
import { type BackupName, parseBackupName } from "../catalog.ts";
import { type ObjectStore, unlessPermanent } from "../store/object-store.ts";
import { listBasesFolder, recipientsDigest } from "./bases.ts";
import type { Base, Segment } from "./keys.ts";
import { findHead, listSegments, pageSegments } from "./segment-listing.ts";
import type { TimelineSummary } from "./timeline-summary.ts";
import { listTimelineIds } from "./timeline.ts";

/** For the server log. */
export const refusalMessage = "refusing to back up without encryption, because the repository is encrypted";

export class PlainDataError extends Error {
  override readonly name = "PlainDataError";

  constructor(url: string) {
    super(
      `the newest backup in ${url} is encrypted, so nothing is stored there in plain text: give the age recipients with ` +
        "--recipients-file (a member: --quorate-backup-age-recipients), or end the encryption with --allow-unencrypted " +
        "(a member: --quorate-backup-allow-unencrypted)",
    );
  }
}

/** Where a writer without recipients would store its data. */
export type PlainWrite =
  | { readonly kind: "snapshot" }
  /** The writer's timeline, if it has one, and an index near its end. Both only shorten the listing. */
  | { readonly kind: "timeline"; readonly id?: string | undefined; readonly index?: number | undefined };

/** The last snapshot, or the last object of a timeline. */
type End = Pick<BackupName, "timeMs" | "isEncrypted">;

/**
 * The last snapshot or timeline counts for a writer of that kind even if other data is newer, so that one plain snapshot does not
 * end the encryption of the timelines. Credentials that cannot list have no evidence, and may write snapshots.
 *
 * @throws {PlainDataError} @throws {StoreError} if the answer is unknown for now.
 */
export async function requirePlainRepository(
  store: ObjectStore,
  write: PlainWrite,
  signal?: AbortSignal,
): Promise<void> {
  const reading = timelineEnds(store, write.kind === "timeline" ? write : {}, signal);
  const [snapshot, timelines = []] = await Promise.all([
    lastSnapshot(store, signal).catch(unlessPermanent),
    write.kind === "snapshot" ? reading.catch(unlessPermanent) : reading,
  ]);
  const own = write.kind === "snapshot" ? (snapshot ?? timelines.at(0)) : timelines.at(0);
  const ends = [...timelines, ...(snapshot === undefined ? [] : [snapshot])];
  const plainMs = Math.max(...ends.filter(({ isEncrypted }) => !isEncrypted).map(({ timeMs }) => timeMs));
  if (own?.isEncrypted === true || ends.some(({ isEncrypted, timeMs }) => isEncrypted && timeMs >= plainMs))
    throw new PlainDataError(store.url);
}

/** Whether the newest timeline with data ends in plain text. @throws {StoreError} */
export async function endsInPlainTimeline(store: ObjectStore, signal?: AbortSignal): Promise<boolean> {
  return (await timelineEnds(store, {}, signal)).at(0)?.isEncrypted === false;
}

/** An encrypted snapshot is the last one if either its time or its revision shows that, because a clock may be wrong. */
async function lastSnapshot(store: ObjectStore, signal: AbortSignal | undefined): Promise<End | undefined> {
  const snapshots = writtenSnapshots(await store.children("", signal));
  snapshots.sort((a, b) => a.timeMs - b.timeMs || a.revision - b.revision);
  const last = snapshots.at(-1);
  const hasHigherRevision = ({ isEncrypted, clusterId, revision }: BackupName): boolean =>
    isEncrypted && clusterId === last?.clusterId && revision > last.revision;
  // A name has whole seconds.
  return (
    last &&
    (last.isEncrypted || snapshots.some(hasHigherRevision) ? { timeMs: last.timeMs + 999, isEncrypted: true } : last)
  );
}

/** As they were written, which the name of the record shows. An operator may have encrypted, decrypted or moved the file since. */
function writtenSnapshots(names: readonly string[]): BackupName[] {
  const all = new Set(names);
  return names.flatMap((name) => {
    const parsed = parseBackupName(name.replace(/\.json$/, ""));
    if (parsed === undefined) return [];
    const stem = name.slice(0, name.indexOf("."));
    const isEncrypted = all.has(`${stem}.db.age.json`) || (!all.has(`${stem}.db.json`) && all.has(`${stem}.db.age`));
    return { ...parsed, isEncrypted };
  });
}

/** Newest first. With an ID, the list ends at that timeline or, if it is empty, at the one before it. */
async function timelineEnds(
  store: ObjectStore,
  own: Omit<PlainWrite & { kind: "timeline" }, "kind">,
  signal: AbortSignal | undefined,
): Promise<End[]> {
  const ends: End[] = [];
  for (const id of (await listTimelineIds(store, signal)).reverse()) {
    const lastBase = listBasesFolder(store, id, signal).then(({ bases }) => bases.at(-1));
    const fromIndex = (id === own.id ? own.index : undefined) ?? (await lastBase)?.index;
    const [base, head] = await Promise.all([lastBase, findHead(store, id, { fromIndex, signal })]);
    const end = base !== undefined && base.index >= (head?.index ?? 0) ? base : head;
    if (end === undefined) continue;
    ends.push(end);
    if (id <= (own.id ?? "")) break;
  }
  return ends;
}

/** Whether the file itself is encrypted. Its record describes the original, of which it may be a decrypted copy. */
export function isEncryptedName(name: string): boolean {
  return /\.age(\.|$)/.test(name);
}

/** `mixed`: some data is plain. `bases`: no plain data is known, but not all segments were listed. */
export type TimelineEncryption = "none" | "mixed" | "bases" | "all";

const sampledSegments = 5 * pageSegments;

/** @param isScan - lists every segment if all others are encrypted. */
export async function encryptionOf(
  store: ObjectStore,
  { timeline, bases, notes, head }: TimelineSummary,
  isScan: boolean,
): Promise<TimelineEncryption> {
  const known: readonly (Base | Segment)[] = head === undefined ? bases : [...bases, head];
  if (!known.some(({ isEncrypted }) => isEncrypted)) return "none";
  if (!known.every(({ isEncrypted }) => isEncrypted)) return "mixed";
  let count = 0;
  for await (const { isEncrypted } of listSegments(store, timeline.id, 0)) {
    if (!isEncrypted) return "mixed";
    if (isScan || ++count <= sampledSegments) continue;
    const plain = recipientsDigest([]);
    return notes.some((note) => note.kind === "recipients" && note.digest === plain) ? "mixed" : "bases";
  }
  return "all";
}
