/**
 * Tests whether a backup belongs to a history. Revisions cannot decide it, because a restore may keep the cluster ID and use
 * the same revisions again. The keys can: each states when it was created and last written.
 */
import { createHash } from "node:crypto";
import { asBuffer } from "../../base/bytes.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History, KeyRange } from "./history.ts";

/** The keys at one revision of a history. */
export interface Checkpoint {
  readonly revision: bigint;
  readonly range: KeyRange;
  readonly keys: ReadonlyMap<string, Entry>;
}

interface Entry extends Pick<KeyValue, "createRevision" | "modRevision" | "version"> {
  /** Of the value; undefined if it was not read. */
  digest?: string;
}

/** Histories differ in their last revisions first, so only the values of the most recently written keys are read. */
const valuesMax = 200;

const textOf = (key: Uint8Array): string => asBuffer(key).toString("latin1");
const digestOf = (value: Uint8Array): string => createHash("sha256").update(value).digest("base64");

/** @param writtenBy - the last revision of the backup that will be compared, if it is known. */
export async function readCheckpoint(
  history: History,
  range: KeyRange,
  revision: bigint,
  writtenBy = revision,
): Promise<Checkpoint> {
  const keys = new Map<string, Entry>();
  for await (const kv of history.read(range, revision, { keysOnly: true })) {
    const { createRevision, modRevision, version } = kv;
    keys.set(textOf(kv.key), { createRevision, modRevision, version });
  }
  const written = [...keys].filter(([, { modRevision }]) => modRevision <= writtenBy);
  const recent = new Map(written.sort(([, a], [, b]) => Number(b.modRevision - a.modRevision)).slice(0, valuesMax));
  for await (const { key, value } of history.read(range, revision, { filter: (each) => recent.has(textOf(each)) })) {
    const entry = recent.get(textOf(key));
    if (entry !== undefined) entry.digest = digestOf(value);
  }
  return { revision, range, keys };
}

/**
 * Whether the backup can have led to the checkpoint. If it ends earlier, only the keys that have existed since then are evidence.
 *
 * @param backup - begins at or before the checkpoint.
 */
export async function leadsTo(backup: History, checkpoint: Checkpoint): Promise<boolean> {
  const revision = backup.newest < checkpoint.revision ? backup.newest : checkpoint.revision;
  let missing = 0;
  for (const { createRevision } of checkpoint.keys.values()) if (createRevision <= revision) missing++;
  for await (const kv of backup.read(checkpoint.range, revision)) {
    const later = checkpoint.keys.get(textOf(kv.key));
    if (later === undefined || later.createRevision > revision) {
      if (revision === checkpoint.revision) return false;
    } else if (precedes(kv, later, revision)) missing--;
    else return false;
  }
  return missing === 0;
}

/** @param kv - the key's version at `revision`. */
function precedes(kv: KeyValue, later: Entry, revision: bigint): boolean {
  if (kv.createRevision !== later.createRevision) return false;
  if (later.modRevision > revision) return kv.version < later.version;
  const isSameWrite = kv.modRevision === later.modRevision && kv.version === later.version;
  return isSameWrite && (later.digest === undefined || later.digest === digestOf(kv.value));
}
