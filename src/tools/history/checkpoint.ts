/**
 * Tests whether a backup belongs to a history. Revisions cannot decide it, because a restore may keep the cluster ID and use
 * the same revisions again. The keys can: each states when it was created and last written.
 */
import { createHash } from "node:crypto";
import { compareBytes, latin1Of } from "../../base/bytes.ts";
import { runToCompletion } from "../../base/steps.ts";
import { TopList } from "../../mvcc/usage/top-keys.ts";
import { type Keyed, KeySorter, type RecordFormat, type SortSpace } from "../../offline/inspect/key-sorter.ts";
import type { KeyValue } from "../../wire/gen/mvccpb/kv.ts";
import type { History, KeyRange } from "./history.ts";

/** The keys at one revision of a history. */
export interface Checkpoint {
  readonly revision: bigint;
  readonly range: KeyRange;
  /** The owner of the checkpoint closes it. */
  readonly keys: KeySorter<Entry>;
  /** The lowest create revision of the keys. A backup that ends before it cannot be compared. */
  readonly firstCreated: bigint | undefined;
  /** The values of the most recently written keys. */
  readonly digests: ReadonlyMap<string, string>;
}

interface Entry extends Keyed, Pick<KeyValue, "createRevision" | "modRevision" | "version"> {}

const entryFormat: RecordFormat<Entry> = {
  bytes: 24,
  write({ createRevision, modRevision, version }, buffer, at) {
    buffer.writeBigInt64LE(createRevision, at);
    buffer.writeBigInt64LE(modRevision, at + 8);
    buffer.writeBigInt64LE(version, at + 16);
  },
  read: (key, buffer, at) => ({
    key,
    createRevision: buffer.readBigInt64LE(at),
    modRevision: buffer.readBigInt64LE(at + 8),
    version: buffer.readBigInt64LE(at + 16),
  }),
};

/** Histories differ in their last revisions first, so only the values of the most recently written keys are read. */
const valuesMax = 200;

/** @param writtenBy - the last revision of the backup that will be compared, if it is known. */
export async function readCheckpoint(
  history: History,
  space: SortSpace,
  range: KeyRange,
  revision: bigint,
  writtenBy = revision,
): Promise<Checkpoint> {
  const keys = new KeySorter(entryFormat, space);
  const recent = new TopList<Entry>(valuesMax);
  let firstCreated: bigint | undefined;
  try {
    for await (const kv of history.read(range, revision, { keysOnly: true })) {
      const { createRevision, modRevision, version } = kv;
      const entry = { key: latin1Of(kv.key), createRevision, modRevision, version };
      keys.addBlocking(entry);
      if (createRevision < (firstCreated ?? Infinity)) firstCreated = createRevision;
      if (modRevision <= writtenBy) recent.offer(entry, Number(modRevision));
    }
    return {
      revision,
      range,
      keys,
      firstCreated,
      digests: await readDigests(history, range, revision, recent.items),
    };
  } catch (error) {
    keys.close();
    throw error;
  }
}

/**
 * Whether the backup can have led to the checkpoint. If it ends earlier, only the keys that have existed since then are evidence.
 *
 * @param backup - begins at or before the checkpoint.
 */
export async function leadsTo(backup: History, checkpoint: Checkpoint): Promise<boolean> {
  const { range, digests } = checkpoint;
  const revision = backup.newest < checkpoint.revision ? backup.newest : checkpoint.revision;
  const entries = runToCompletion(checkpoint.keys.sorted());
  const nextEvidence = (): Entry | undefined => {
    for (;;) {
      const entry = entries.next().value;
      if (entry === undefined || entry.createRevision <= revision) return entry;
    }
  };
  const unchanged: Entry[] = [];
  let later = nextEvidence();
  for await (const kv of backup.read(range, revision, { keysOnly: true })) {
    const key = latin1Of(kv.key);
    if (later === undefined || key < later.key) {
      if (revision === checkpoint.revision) return false;
      continue;
    }
    if (key !== later.key || !precedes(kv, later, revision)) return false;
    if (later.modRevision <= revision && digests.has(key)) unchanged.push(later);
    later = nextEvidence();
  }
  if (later !== undefined) return false;
  return [...(await readDigests(backup, range, revision, unchanged))].every(([key, own]) => own === digests.get(key));
}

/** @param kv - the key's version at `revision`. */
function precedes(kv: KeyValue, later: Entry, revision: bigint): boolean {
  if (kv.createRevision !== later.createRevision) return false;
  if (later.modRevision > revision) return kv.version < later.version;
  return kv.modRevision === later.modRevision && kv.version === later.version;
}

async function readDigests(
  history: History,
  range: KeyRange,
  revision: bigint,
  entries: readonly Entry[],
): Promise<Map<string, string>> {
  const keys = new Set(entries.map(({ key }) => key));
  const located = entries
    .map(({ key, modRevision }) => ({ key: Buffer.from(key, "latin1"), modRevision }))
    .sort((a, b) => compareBytes(a.key, b.key));
  const digests = new Map<string, string>();
  for await (const { key, value } of history.read(range, revision, {
    filter: (each) => keys.has(latin1Of(each)),
    located,
  }))
    digests.set(latin1Of(key), createHash("sha256").update(value).digest("base64"));
  return digests;
}
