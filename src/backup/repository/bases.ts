/** The folder `bases/` of a timeline: the bases, their records, and the notes. */
import { createHash } from "node:crypto";
import type { BackupMetadata } from "../catalog.ts";
import { MissingObjectError, type ObjectStore } from "../store/object-store.ts";
import { bytesBody } from "../store/transfer.ts";
import { type Base, basesFolder, type Note, noteKey, parseBaseKey, parseNoteKey } from "./keys.ts";

/** Each list is in the order of Raft indexes. */
export interface BasesFolder {
  /** A base is verified before its upload and appears atomically, so it counts even without its record. */
  readonly bases: readonly Base[];
  /** The bases of which only the record remains. */
  readonly lostBases: readonly Base[];
  readonly notes: readonly Note[];
  /** All keys of the three lists, and those of the records. */
  readonly keys: ReadonlySet<string>;
}

type RowChecks = Pick<Base, "key" | "index">;

export async function listBasesFolder(
  store: ObjectStore,
  timeline: string,
  signal?: AbortSignal,
): Promise<BasesFolder & { readonly rowChecks: readonly RowChecks[] }> {
  const rowChecks: RowChecks[] = [];
  const folder = { bases: [] as Base[], lostBases: [] as Base[], notes: [] as Note[], keys: new Set<string>() };
  for await (const { key, size } of store.list(basesFolder(timeline), { signal })) {
    const base = parseBaseKey(timeline, key.replace(/\.json$/, ""), size);
    const note = parseNoteKey(timeline, key);
    const checked = /\/\.(\d{16})-r[^/]*\.rows$/.exec(key);
    if (checked !== null) rowChecks.push({ key, index: Number(checked[1]) });
    if (note !== undefined) folder.notes.push(note);
    else if (base === undefined) continue;
    else if (base.key === key) folder.bases.push(base);
    else if (!folder.keys.has(base.key)) folder.lostBases.push(base);
    folder.keys.add(key);
  }
  const noted = (base: Base): Base => {
    const has = (kind: "disputed" | "damaged"): boolean => folder.keys.has(noteKey(timeline, { ...base, kind }));
    return { ...base, ...(has("disputed") && { isDisputed: true }), ...(has("damaged") && { isDamaged: true }) };
  };
  return { ...folder, rowChecks, bases: folder.bases.map(noted) };
}

export function writeNote(store: ObjectStore, timeline: string, note: Note, signal?: AbortSignal): Promise<void> {
  return store.put(noteKey(timeline, note), bytesBody(Buffer.from("\n")), signal);
}

/** Downloads a base and compares it with its record. It needs no identity. @throws {StoreError} */
export async function isBaseIntact(
  store: ObjectStore,
  key: string,
  record: Pick<BackupMetadata, "size" | "sha256">,
  signal?: AbortSignal,
): Promise<boolean> {
  const hash = createHash("sha256");
  let size = 0;
  try {
    for await (const chunk of store.get(key, signal)) {
      size += chunk.length;
      if (size > record.size) return false;
      hash.update(chunk);
    }
  } catch (error) {
    if (error instanceof MissingObjectError) return false;
    throw error;
  }
  return hash.digest("hex") === record.sha256;
}

/** Identifies a set of age recipients, which may be empty. */
export function recipientsDigest(recipients: readonly string[]): string {
  const sorted = [...new Set(recipients)].sort();
  return createHash("sha256").update(sorted.join("\n")).digest("hex").slice(0, 16);
}
