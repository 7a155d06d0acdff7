/** `quorate space --from`: the usage at a point of a backup, or its growth between two. */
import { asBuffer } from "../../../base/bytes.ts";
import { humanSize } from "../../../base/human-size.ts";
import { printableKey } from "../../../base/printable-key.ts";
import { bytesOf, type Usage } from "../../../mvcc/usage/usage.ts";
import { type FileGrowth, fileGrowth } from "../../../offline/inspect/file-growth.ts";
import type { RestoreTarget } from "../../../offline/restore/restore-target.ts";
import { snapshotReport } from "../../../tools/diagnosis/space-report.ts";
import { prefixRange } from "../../../tools/history/history.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { columns } from "../columns.ts";
import { clusterOpener, pointOfFlags, revisionOrTimeOf, withPast } from "../history/past.ts";
import { wantsJson } from "../output-format.ts";
import { measureDatabase } from "./snapshot.ts";
import { keyWidth, spaceText } from "./text.ts";

export async function runOnBackup(invocation: Invocation, limit: number): Promise<void> {
  const { flags, terminal } = invocation;
  const [since, until] = [revisionOrTimeOf(invocation, "since"), pointOfFlags(invocation)].map(targetOf);
  const range = prefixRange(new Uint8Array());
  const options = { range, openCluster: clusterOpener(invocation, range.key), cluster: "witness" } as const;
  await withPast(invocation, options, async ({ archive, space }) => {
    if (archive === undefined) throw badArguments("--since, --time and --rev need --from");
    const last = await archive.planState(until);
    if (!flags.changed("since")) {
      const usage = await measureDatabase(await archive.rebuild(last), space.createFile, { limit, terminal });
      const named = { ...usage, endpoint: flags.text("from") };
      return terminal.output.write(
        wantsJson(flags) ? `${JSON.stringify([snapshotReport(named)])}\n` : spaceText([named]),
      );
    }
    const first = await archive.planState(since);
    const [from = 0, to = 0] = [first.revision, last.revision];
    if (from > to) throw badArguments(`--since is revision ${from}, which is after revision ${to}`);
    const growth = await fileGrowth([() => archive.rebuild(first), () => archive.rebuild(last)], space, limit);
    terminal.output.write(wantsJson(flags) ? growthJson(growth, from, to) : growthText(growth, from, to));
  });
}

function targetOf(point: bigint | number | undefined): RestoreTarget {
  if (point === undefined) return { kind: "latest" };
  return typeof point === "bigint" ? { kind: "revision", revision: Number(point) } : { kind: "time", timeMs: point };
}

const signed = (value: number, format: (value: number) => string = String): string =>
  `${value > 0 ? "+" : value < 0 ? "-" : ""}${format(Math.abs(value))}`;

function growthText({ total, prefixes, keys }: FileGrowth, from: number, to: number): string {
  const sizes = (usage: Usage): string[] =>
    [bytesOf(usage), usage.liveBytes, usage.historyBytes].map((bytes) => signed(bytes, humanSize));
  const header = ["GROWTH", "LIVE", "HISTORY"];
  const tables = [
    columns([
      ["REVISIONS", ...header, "KEYS"],
      [`${from} to ${to}`, ...sizes(total), signed(total.keys)],
    ]),
    columns([
      ["PREFIXES THAT GREW", ...header, "KEYS"],
      ...prefixes.map((each) => [
        each.prefix.length === 0 ? "(all keys)" : printableKey(each.prefix, keyWidth),
        ...sizes(each),
        signed(each.keys),
      ]),
    ]),
    columns([["KEYS THAT GREW", ...header], ...keys.map((each) => [printableKey(each.key, keyWidth), ...sizes(each)])]),
  ];
  return tables.filter((table) => table !== "").join("\n");
}

function growthJson({ total, prefixes, keys }: FileGrowth, sinceRevision: number, revision: number): string {
  const figures = (usage: Usage): object => ({
    keys: usage.keys,
    live: usage.liveBytes,
    history: usage.historyBytes,
    oldRevisions: usage.historyRows,
  });
  const named = (field: string, bytes: Uint8Array, usage: Usage): object => ({
    [field]: printableKey(bytes),
    [`${field}Base64`]: asBuffer(bytes).toString("base64"),
    ...figures(usage),
  });
  const lists = {
    prefixes: prefixes.map((each) => named("prefix", each.prefix, each)),
    largestKeys: keys.map((each) => named("key", each.key, each)),
  };
  return `${JSON.stringify({ sinceRevision, revision, growth: { ...figures(total), ...lists } })}\n`;
}
