/** Reads and prints the versions of `quorate history`. */
import { formatTime } from "../../../backup/repository/repository.ts";
import { emptyBytes } from "../../../base/bytes.ts";
import { printableText } from "../../../base/printable-text.ts";
import { ClusterHistory } from "../../../tools/history/cluster-history.ts";
import {
  extendKeyHistory,
  type KeyGap,
  type KeyHistory,
  type KeyVersion,
  readKeyHistory,
} from "../../../tools/history/key-history.ts";
import { decodeStored } from "../../../tools/kubernetes/decode.ts";
import { diffValues, formatDiff } from "../../../tools/kubernetes/diff.ts";
import { type Json, jsonText } from "../../../tools/kubernetes/json.ts";
import { managerOf, managersOf } from "../../../tools/kubernetes/manager.ts";
import { type ViewOptions, viewValue } from "../../../tools/kubernetes/view.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { keyFields, shownKey, wantsJson } from "../get/value-flags.ts";
import { valueFields } from "../get/value-json.ts";
import { viewOptions } from "../get/view-options.ts";
import { withPast } from "./past.ts";
import { readKey } from "./read-names.ts";

/** All listed versions are held in memory. */
const limitMax = 1000;

export async function runHistory(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length !== 1 || args[0] === "") throw badArguments("history takes one key");
  const limit = Number(flags.integer("limit"));
  if (limit < 1 || limit > limitMax) throw badArguments(`--limit must be from 1 to ${limitMax}`);
  const request = readKey(invocation, args[0]);
  const { connect, timeoutMs } = await openContext(invocation, { isQuiet: true });
  const isJson = wantsJson(flags);
  // One more version, as the base of the last diff.
  const options = { limit: limit + 1, timeoutMs, before: flags.integer("before") || undefined };
  const client = await connect();
  const range = { key: request.firstKey, rangeEnd: emptyBytes };
  const openCluster = (): Promise<ClusterHistory> => ClusterHistory.open(client, range.key, timeoutMs);
  const times = new Map<bigint, number | undefined>();
  const { key, ...history } = await withPast(invocation, { range, openCluster }, async (past) => {
    const { archive } = past;
    const key = await request.resolve(past);
    const recent = await readKeyHistory(client, key, options);
    if (archive === undefined) return { key, ...recent, gaps: [] };
    const extended = await extendKeyHistory(recent, archive, key, options);
    // Another history may have used the revisions of the cluster's versions too.
    const timed = extended.versions.slice(archive.selectsOtherHistory ? recent.versions.length : 0, limit);
    for (const { revision } of timed) times.set(revision, await past.timeOf(revision));
    return { key, ...extended };
  });

  const { versions, compactRevision, revision } = history;
  const described = versions
    .slice(0, limit)
    .map((version, at) => describe(version, versions.at(at + 1), times.get(version.revision), viewOptions(flags)));
  const more = versions.length > limit;
  const gaps = history.gaps.filter(({ from }) => !more || from > versions[limit - 1].revision);
  if (isJson) {
    const result = {
      ...keyFields(key),
      revision,
      compactRevision,
      more,
      versions: described.map(({ fields }) => fields),
      ...(flags.changed("from") && { gaps }),
    };
    terminal.output.write(`${jsonText(result)}\n`);
  } else if (versions.length > 0) {
    const isLatest = ({ to }: KeyGap): boolean => (options.before ?? Infinity) > revision && to > versions[0].revision;
    const entries = [
      ...described.map(({ fields, text }) => ({ at: fields.revision, text })),
      ...gaps.map((gap) => ({ at: gap.from, text: describeGap(gap, isLatest(gap)) })),
    ].sort((a, b) => Number(b.at - a.at));
    terminal.output.write([...entries.map(({ text }) => text), ...footer(history, limit)].join("\n"));
  }
  if (versions.length === 0) {
    const since = compactRevision > 0n ? ` since revision ${compactRevision}, where history begins` : "";
    const missing = gaps.length > 0 ? `; the backups lack ${gaps.map(rangeOf).join(", ")}` : "";
    throw new Error(`${shownKey(key)} has no versions${since}${missing}`);
  }
}

function rangeOf({ from, to }: KeyGap): string {
  return from === to ? `revision ${from}` : `revisions ${from} to ${to}`;
}

/** @param isLatest - no version follows the gap. */
function describeGap(gap: KeyGap, isLatest: boolean): string {
  const change = gap.deleted ? "was deleted here" : "may have changed here";
  return `${rangeOf(gap)}: not in the backups; the key ${change}${isLatest ? ", and does not exist now" : ""}\n`;
}

function describe(
  { revision, kv }: KeyVersion,
  previous: KeyVersion | undefined,
  timeMs: number | undefined,
  options: ViewOptions,
) {
  const time = timeMs === undefined ? undefined : formatTime(timeMs);
  if (kv === undefined)
    return {
      fields: { revision, type: "deleted", time },
      text: `revision ${revision}: deleted\n${originOf(time, undefined)}`,
    };
  const type = kv.version === 1n ? "created" : "modified";
  const isAdjacent = previous?.kv?.createRevision === kv.createRevision && previous.kv.version === kv.version - 1n;
  const base = isAdjacent ? previous.kv : undefined;
  const view = viewValue(kv, options);
  const diff = formatDiff(diffValues(base, kv, options));
  const [before, after] = [base, kv].map((each) => each && objectOf(each, options));
  const manager = type === "created" || before !== undefined ? managerOf(before, after, timeMs) : undefined;
  const isManaged = managersOf(after).length > 0;
  const origin = originOf(time, manager ?? (isManaged ? "an unknown manager" : undefined));
  const notes = [
    `version ${kv.version}`,
    view.label.replaceAll("\n", " "),
    ...(kv.lease === 0n ? [] : [`lease ${kv.lease.toString(16)}`]),
    ...(type === "modified" && base === undefined ? ["the previous version is compacted"] : []),
  ];
  const body = diff === "" && base !== undefined ? "(no visible change)\n" : diff;
  return {
    fields: { revision, type, time, manager, ...valueFields(kv, view), diff },
    text: `revision ${revision}: ${type} (${notes.join(", ")})\n${origin}${body}`,
  };
}

function originOf(time: string | undefined, manager: string | undefined): string {
  const parts = [time && `at ${time}`, manager && `by ${printableText(manager)}`].filter(Boolean);
  return parts.length === 0 ? "" : `${parts.join(" ")}\n`;
}

function objectOf(kv: KeyValue, { decryptor }: ViewOptions): Json | undefined {
  const decoded = decodeStored(kv, decryptor);
  return "object" in decoded ? decoded.object : undefined;
}

function footer({ versions, compactRevision }: KeyHistory, limit: number): string[] {
  if (versions.length > limit) return [`Older versions: --before ${versions[limit - 1].revision}\n`];
  return compactRevision > 0n ? [`History before revision ${compactRevision} is compacted.\n`] : [];
}
