/** Reads and prints the keys of `quorate get`, one at a time. */
import { emptyBytes } from "../../../base/bytes.ts";
import { counted } from "../../../base/counted.ts";
import { type History, type KeyRange, prefixRange } from "../../../tools/history/history.ts";
import { jsonText } from "../../../tools/kubernetes/json.ts";
import { type ValueView, viewValue } from "../../../tools/kubernetes/view.ts";
import type { KeyValue } from "../../../wire/gen/mvccpb/kv.ts";
import { bytesOf } from "../../../base/escaped-bytes.ts";
import type { Invocation } from "../../shared/command.ts";
import { badArguments } from "../../shared/failure.ts";
import { readKey } from "../history/read-names.ts";
import { clusterOpener, pointOfFlags, withPast } from "../history/past.ts";
import { checkSourceFlags } from "../snapshot-flags.ts";
import { printManifest } from "./manifests.ts";
import { openSnapshotFile } from "./snapshot-file.ts";
import { keyFields, shownKey, wantsJson } from "./value-flags.ts";
import { valueFields } from "./value-json.ts";
import { viewOptions } from "./view-options.ts";

export async function runGet(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  const isPrefix = flags.bool("prefix");
  if (args.length !== 1 || (args[0] === "" && !isPrefix)) throw badArguments("get takes one key");
  if (flags.bool("keys-only") && flags.text("write-out") === "manifest")
    throw badArguments("--keys-only prints no manifest");
  if (isPrefix && flags.changed("namespace")) throw badArguments("--prefix takes a key, so it excludes --namespace");
  const request = readKey(invocation, args[0]);
  const prefix = isPrefix ? prefixRange(bytesOf(args[0])) : undefined;
  const printFrom = async (history: History): Promise<void> =>
    print(history, prefix ?? { key: await request.resolve(history), rangeEnd: emptyBytes }, invocation);
  checkSourceFlags(flags);
  const point = pointOfFlags(invocation);
  if (flags.changed("snapshot")) {
    const file = await openSnapshotFile(flags.text("snapshot"), terminal, flags.text("identity-file"));
    return printFrom(file.history).finally(() => file.close());
  }
  const range = prefix ?? { key: request.firstKey, rangeEnd: emptyBytes };
  const openCluster = clusterOpener(invocation, range.key);
  if (!flags.changed("from")) return printFrom(await openCluster());
  await withPast(invocation, { range, openCluster, cluster: "witness" }, async (past) => {
    const history = await (typeof point === "number" ? past.atTime(point) : past.at(point ?? (await past.newest())));
    await printFrom(history);
  });
}

async function print(history: History, range: KeyRange, { flags, terminal }: Invocation): Promise<void> {
  const isJson = wantsJson(flags);
  const revision = flags.integer("rev") || history.newest;
  if (revision < history.oldest || revision > history.newest) {
    throw new Error(`revision ${revision} is not available; the history has ${history.oldest} to ${history.newest}`);
  }
  const keysOnly = flags.bool("keys-only");
  const limit = Number(flags.integer("limit")) || Infinity;
  let count = 0;
  let more = false;
  let undecrypted = 0;
  const failures: string[] = [];
  for await (const kv of history.read(range, revision, { keysOnly, keysWanted: limit + 1 })) {
    if ((more = count >= limit)) break;
    const isManifest = flags.text("write-out") === "manifest";
    const view = keysOnly || isManifest ? undefined : viewValue(kv, viewOptions(flags));
    if (view?.format === "encrypted" && view.problem !== undefined) undecrypted++;
    if (isManifest) failures.push(...printManifest(kv, viewOptions(flags), terminal));
    else if (isJson) {
      const fields = jsonText({ ...keyFields(kv.key), ...(view && valueFields(kv, view)) });
      terminal.output.write(count === 0 ? `{"revision":${revision},"kvs":[${fields}` : `,${fields}`);
    } else if (view === undefined) terminal.output.write(`${shownKey(kv.key)}\n`);
    else terminal.output.write(`${count === 0 ? "" : "---\n"}${valueText(kv, view)}`);
    count++;
  }
  if (isJson) terminal.output.write(`${count === 0 ? `{"revision":${revision},"kvs":[` : ""}],"more":${more}}\n`);
  else if (more) terminal.error.write("More keys exist; raise --limit to see them.\n");
  if (undecrypted > 0) throw new Error(`${counted(undecrypted, "value")} could not be decrypted`);
  if (failures.length > 0) throw new Error(failures.join("\n"));
  if (count === 0 && !flags.bool("prefix")) {
    const advice = '--prefix shows the keys below it, and "quorate history" its earlier versions';
    throw new Error(`${shownKey(range.key)} does not exist at revision ${revision}; ${advice}`);
  }
}

function valueText(kv: KeyValue, { label, kind, text, isMasked, problem }: ValueView): string {
  const comments = [
    `${shownKey(kv.key)} (${label}), revision ${kv.modRevision}${kind === undefined ? "" : ", as stored"}`,
    ...(problem === undefined ? [] : [`Cannot be decoded: ${problem}`]),
    ...(isMasked ? ["Masked; --show-secrets reveals it."] : []),
  ];
  const head = comments.map((comment) => `# ${comment.replaceAll("\n", " ")}\n`).join("");
  return head + text + (text === "" || text.endsWith("\n") ? "" : "\n");
}
