/**
 * The keys of a timeline's objects. They sort by Raft index, and hold enough to plan a restore without decrypting.
 *
 *     timelines/<timeline>/timeline.json
 *     timelines/<timeline>/verification.json
 *     timelines/<timeline>/bases/<index>-r<revision>-<time>-<member>.db[.age][.json]
 *     timelines/<timeline>/bases/.<index>-r<revision>-<time>-<member>.rows
 *     timelines/<timeline>/bases/<index>-<kind>-<details>.note
 *     timelines/<timeline>/changes/<9 digits>/<3 digits>/<last>-<first>-t<term>-r<revision>-<time>-<fingerprint>-<member>-<digest>.gz[.age]
 */
import { formatTime, type Point } from "./repository.ts";

/** An ordinary snapshot file. */
export interface Base extends Point {
  readonly key: string;
  readonly size: number;
  readonly isEncrypted: boolean;
  /** A `disputed` note names it. */
  readonly isDisputed?: boolean;
  /** It was read and found corrupt. */
  readonly isDamaged?: boolean;
  /** Another program has written it, so it has no record, and its time is NaN. */
  readonly isUnrecorded?: boolean;
}

/** The Raft entries from `first` to `index`. `revision` is a lower bound if the uploader restarted after applying them. */
export interface Segment extends Point {
  readonly key: string;
  readonly size: number;
  readonly isEncrypted: boolean;
  readonly first: number;
  /** The term of the last entry. */
  readonly term: number;
  /** Identifies the last entry, and so the history up to it. */
  readonly fingerprint: string;
  /** The uploader's ID in hex. */
  readonly member: string;
  /** The start of the SHA-256 of the stored bytes. */
  readonly digest: string;
}

/** An object whose name spares readers a scan or a replay of the segments. It is listed with the bases. */
export type Note =
  /** The entries from `first` to `index` were found missing or corrupt. */
  | { readonly kind: "gap"; readonly index: number; readonly first: number }
  /** The clock was set back from `fromMs` to `toMs` before the segment that ends at `index` was complete. */
  | { readonly kind: "clock"; readonly index: number; readonly fromMs: number; readonly toMs: number }
  /** The clock was set before the entry at `index`, so it may have skipped or repeated the times from `fromMs` to `toMs`. */
  | { readonly kind: "step"; readonly index: number; readonly fromMs: number; readonly toMs: number }
  /** A replay from the base at `index` differs at `laterIndex` from what the member recorded. */
  | { readonly kind: "mismatch"; readonly index: number; readonly laterIndex: number }
  /** Beside a follower's mismatch: a replay of the entries after `index`, up to `laterIndex`, may give a state that never existed. */
  | { readonly kind: "unconfirmed"; readonly index: number; readonly laterIndex: number }
  /** The base with this index and time is disputed; see catalog.ts. */
  | { readonly kind: "disputed"; readonly index: number; readonly timeMs: number }
  /** A verification found the base with this index and time corrupt. */
  | { readonly kind: "damaged"; readonly index: number; readonly timeMs: number }
  /** The segment that ends at `index` may be the first for another set of age recipients. */
  | { readonly kind: "recipients"; readonly index: number; readonly digest: string };

export const timelinesFolder = "timelines/";
export const timelinePattern = /^\d{6,}-[0-9a-f]{8}$/;

const time = String.raw`(\d{8}T\d{6}\.\d{3}Z)`;
const basePattern = new RegExp(String.raw`^(\d{16})-r(\d{1,16})-${time}-[0-9a-f]{1,16}\.db(\.age)?$`);
const segmentPattern = new RegExp(
  String.raw`^(\d{16})-(\d{1,16})-t(\d{1,16})-r(\d{1,16})-${time}-([0-9a-f]{16})-([0-9a-f]{1,16})-([0-9a-f]{32})\.gz(\.age)?$`,
);
const notePattern = new RegExp(
  String.raw`^(\d{16})-(?:gap-(\d{1,16})|(clock|step)-${time}-${time}|recipients-([0-9a-f]{16})|(mismatch|unconfirmed)-(\d{1,16})|(disputed|damaged)-${time})\.note$`,
);

export const manifestKey = (timeline: string): string => `${timelinesFolder}${timeline}/timeline.json`;
export const verificationKey = (timeline: string): string => `${timelinesFolder}${timeline}/verification.json`;
export const basesFolder = (timeline: string): string => `${timelinesFolder}${timeline}/bases/`;
export const changesFolder = (timeline: string): string => `${timelinesFolder}${timeline}/changes/`;

export function baseKey(timeline: string, base: Point & { member: string; isEncrypted: boolean }): string {
  const name = `${padded(base.index)}-r${base.revision}-${compactTime(base.timeMs)}-${base.member}`;
  return `${basesFolder(timeline)}${name}.db${base.isEncrypted ? ".age" : ""}`;
}

export function parseBaseKey(timeline: string, key: string, size: number): Base | undefined {
  const [, index, revision, at, age] = basePattern.exec(key.slice(basesFolder(timeline).length)) ?? [];
  const timeMs = parseCompactTime(at);
  if (Number.isNaN(timeMs)) return undefined;
  return { key, size, index: Number(index), revision: Number(revision), timeMs, isEncrypted: age !== undefined };
}

export function noteKey(timeline: string, note: Note): string {
  const start = `${basesFolder(timeline)}${padded(note.index)}-${note.kind}`;
  if (note.kind === "clock" || note.kind === "step")
    return `${start}-${compactTime(note.fromMs)}-${compactTime(note.toMs)}.note`;
  if ("timeMs" in note) return `${start}-${compactTime(note.timeMs)}.note`;
  if ("laterIndex" in note) return `${start}-${note.laterIndex}.note`;
  return `${start}-${note.kind === "gap" ? note.first : note.digest}.note`;
}

export function parseNoteKey(timeline: string, key: string): Note | undefined {
  const [, digits, first, kind, from, to, digest, rangeKind, later, baseKind, taken] =
    notePattern.exec(key.slice(basesFolder(timeline).length)) ?? [];
  const [index, fromMs, toMs] = [Number(digits), parseCompactTime(from), parseCompactTime(to)];
  const timeMs = parseCompactTime(taken);
  if (!Number.isNaN(timeMs)) return { kind: baseKind === "damaged" ? baseKind : "disputed", index, timeMs };
  if (first !== undefined) return { kind: "gap", index, first: Number(first) };
  if (later !== undefined)
    return { kind: rangeKind === "mismatch" ? rangeKind : "unconfirmed", index, laterIndex: Number(later) };
  if (digest !== undefined) return { kind: "recipients", index, digest };
  return Number.isNaN(fromMs + toMs) ? undefined : { kind: kind === "step" ? kind : "clock", index, fromMs, toMs };
}

/** Sorts before the key of every segment that ends at `index` or later. The folders keep directories small. */
export function segmentKeyStart(timeline: string, index: number): string {
  const digits = padded(index);
  return `${changesFolder(timeline)}${digits.slice(0, 9)}/${digits.slice(9, 12)}/${digits}`;
}

export function segmentKey(timeline: string, segment: Omit<Segment, "key" | "size">): string {
  const { index, first, term, revision, timeMs, fingerprint, member, digest } = segment;
  const rest = [first, `t${term}`, `r${revision}`, compactTime(timeMs), fingerprint, member, digest].join("-");
  return `${segmentKeyStart(timeline, index)}-${rest}.gz${segment.isEncrypted ? ".age" : ""}`;
}

export function parseSegmentKey(timeline: string, key: string, size: number): Segment | undefined {
  const match = segmentPattern.exec(key.slice(key.lastIndexOf("/") + 1));
  if (match === null) return undefined;
  const [index, first, term, revision] = match.slice(1, 5).map(Number);
  const [at, fingerprint, member, digest, age] = match.slice(5);
  const timeMs = parseCompactTime(at);
  if (Number.isNaN(timeMs) || first > index || !key.startsWith(segmentKeyStart(timeline, index))) return undefined;
  const isEncrypted = age !== undefined;
  return { key, size, index, first, term, revision, timeMs, fingerprint, member, digest, isEncrypted };
}

function padded(index: number): string {
  return String(index).padStart(16, "0");
}

function compactTime(timeMs: number): string {
  return formatTime(timeMs).replaceAll(/[-:]/g, "");
}

function parseCompactTime(text = ""): number {
  return Date.parse(text.replace(/^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)/, "$1-$2-$3:$4:"));
}
