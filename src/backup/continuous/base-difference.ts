/** Compares the rows of a new base with those of the one before it. That needs no age identity, and reaches across a gap. */
import { type BackupMetadata, checksKey } from "../catalog.ts";
import { compareRows } from "../judgement/row-checks.ts";
import { writeNote } from "../repository/bases.ts";
import type { Base } from "../repository/keys.ts";
import { getMetadata } from "../repository/snapshots.ts";
import { unlessPermanent } from "../store/object-store.ts";
import { readChunks, type SourceFile } from "../store/transfer.ts";
import { type BackupContext, reportProblem } from "./context.ts";
import type { TimelineState } from "./timeline-state.ts";

interface NewBase {
  readonly index: number;
  readonly facts: BackupMetadata;
  readonly rowChecks: SourceFile;
}

/** The newest such base of this Raft log. */
export function previousBase(
  state: TimelineState,
  isWanted: (base: Base) => boolean,
): { readonly timeline: string; readonly base: Base } | undefined {
  return [...state.earlier, state]
    .flatMap(({ timeline, bases }) => bases.map((base) => ({ timeline: timeline.id, base })))
    .findLast(({ base }) => isWanted(base));
}

/** Notes a difference in the timeline of the earlier base, which keeps that base from the retention. */
export async function compareWithPrevious(
  context: BackupContext,
  state: TimelineState,
  { index, facts, rowChecks }: NewBase,
): Promise<void> {
  const { store } = context;
  const { signal } = state;
  const previous = previousBase(state, (base) => base.isDisputed !== true && base.index <= index);
  if (previous === undefined) return;
  const { timeline, base } = previous;
  const record = await getMetadata(store, base.key, signal).catch(unlessPermanent);
  if (record?.rowChecks === undefined) return;
  const earlier = { record, checks: store.get(checksKey(base.key, "rows"), signal) };
  const rows = await compareRows({ record: facts, checks: readChunks(rowChecks) }, earlier).catch(unlessPermanent);
  if (rows?.revision === undefined) return;
  await writeNote(store, timeline, { kind: "mismatch", index: base.index, laterIndex: index }, signal);
  reportProblem(context, "a stored value has changed under its revision since the previous base", {
    "previous-base": base.key,
    revision: rows.revision,
    rows: rows.different,
  });
}
