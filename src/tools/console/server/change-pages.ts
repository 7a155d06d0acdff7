/** Pages of the changes that were read, and of their diffs. */
import { hex16 } from "../../../base/hex.ts";
import { printableText } from "../../../base/printable-text.ts";
import type { ChangeSet } from "../../changes/change-set.ts";
import type { Change } from "../../changes/key-change.ts";
import type { Write } from "../../changes/key-writes.ts";
import type { ViewOptions } from "../../kubernetes/view.ts";
import type { ByteString, ChangeRow, ChangeRows, ChangeWrites } from "../api.ts";
import { ApiError } from "./api-error.ts";
import { nameOf } from "./byte-string.ts";
import { diffOf } from "./key-values.ts";

const rowsPerPage = 100;
const writesPerPage = 10;

export class ChangePages {
  readonly #changes: ChangeSet;
  /** The changes that a page has listed. */
  readonly #listed = new Map<ByteString, Pick<Change, "head" | "skippedWrites">>();

  constructor(changes: ChangeSet) {
    this.#changes = changes;
  }

  /** @param from - `GROUP:MEMBER`, the indexes of the first row; empty for the first page. */
  rows(from: string): ChangeRows {
    if (!/^(\d{1,15}:\d{1,15})?$/.test(from)) throw new ApiError("invalid", "There is no such page.");
    let [group, skipped = 0] = from.split(":").map(Number);
    const rows: ChangeRow[] = [];
    for (const { change: top, owner, dependents } of this.#changes.groups(group)) {
      const text = describe(owner ?? top?.object) ?? nameOf(top?.key ?? "").text;
      const members = top === undefined ? dependents : [top, ...dependents];
      for (let at = skipped; at < members.length; at++) {
        if (rows.length === rowsPerPage) return { rows, next: `${group}:${at}` };
        const { key, head, skippedWrites } = members[at];
        this.#listed.set(key, { head, skippedWrites });
        rows.push(rowOf(members[at], members[at] === top ? undefined : { key: top?.key, text }));
      }
      [group, skipped] = [group + 1, 0];
    }
    return { rows, next: undefined };
  }

  /** @throws {ApiError} unless {@link rows} has listed the key. */
  writes(key: ByteString, from: number, options: ViewOptions): Omit<ChangeWrites, "command"> {
    const change = this.#listed.get(key);
    if (change === undefined) throw new ApiError("not-found", "The key is not among the listed changes.");
    const page = this.#changes
      .writes(change)
      .drop(from)
      .take(writesPerPage + 1)
      .toArray();
    const writes = page.slice(0, writesPerPage).map((write) => ({
      revision: write.isInGap ? undefined : write.revision,
      timeMs: write.timeMs,
      manager: write.manager && printableText(write.manager),
      note: noteOf(write),
      diff: diffOf(write.before?.kv, write.after?.kv, options),
    }));
    return { writes, next: page.length > writesPerPage ? from + writesPerPage : undefined };
  }
}

function rowOf(change: Change, owner: ChangeRow["owner"]): ChangeRow {
  const { key, type, revision, timeMs, managers, writeCount, isInGap, object } = change;
  return {
    name: nameOf(key),
    object: describe(object),
    owner,
    type,
    revision,
    timeMs,
    managers: managers.map((manager) => printableText(manager ?? "unknown")),
    writeCount: isInGap ? undefined : writeCount,
  };
}

function describe(object: Change["object"]): string | undefined {
  return object && printableText(`${object.kind} ${object.namespace}${object.namespace && "/"}${object.name}`);
}

function noteOf({ before, after }: Write): string | undefined {
  if (before === undefined || after === undefined || before.kv.lease === after.kv.lease) return undefined;
  const [from, to] = [before, after].map(({ kv }) => (kv.lease === 0n ? "none" : hex16(kv.lease)));
  return `The lease changed from ${from} to ${to}.`;
}
