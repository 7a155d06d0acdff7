/** The support archive. It is built from statistics and metrics only, which contain no values, flags, passwords or tokens. Key names are replaced. */
import { gzipSync } from "node:zlib";
import { createTar } from "nanotar";
import { redactUrls } from "../../../base/redact.ts";
import { withoutPrefixLabels } from "../../../http-api/metrics/prefix-labels.ts";
import { type CheckOptions, diagnose } from "../../../tools/diagnosis/diagnose.ts";
import type { Inspector } from "../../../tools/diagnosis/inspector.ts";
import type { Observation, ObservedMember } from "../../../tools/diagnosis/observation.ts";
import { quorateVersion } from "../../../embed/version.ts";
import { KeyAliases } from "./key-aliases.ts";
import { diagnosisText } from "./text.ts";

const hourSeconds = 3600;
const rowsMax = 100;

/** @returns a gzipped tar file. */
export async function createBundle(
  inspector: Inspector,
  observation: Observation,
  options: CheckOptions,
): Promise<Uint8Array> {
  const [lastHour, history, { members }] = await Promise.all([
    inspector.load({ windowSeconds: hourSeconds, limit: rowsMax }),
    inspector.history(),
    inspector.observe({ windowSeconds: observation.windowSeconds, hasAllMetrics: true }),
  ]);
  const aliases = new KeyAliases();
  const load = aliases.load(observation.load);
  // Findings quote their observation, so they are derived again.
  const diagnosis = diagnose({ ...observation, load, members: aliases.members(observation.members) }, options);
  const files: [string, string][] = [
    ["doctor.txt", `quorate ${quorateVersion}\n\n${diagnosisText(diagnosis)}`],
    ["diagnosis.json", json(diagnosis)],
    ["load-last-minute.json", json(load)],
    ["load-last-hour.json", json(aliases.load(lastHour))],
    ["history.json", json(aliases.history(history))],
    ["timeline.json", json(inspector.timeline())],
    ...aliases.members(members).flatMap(memberFiles),
  ];
  const attrs = { mode: "600", mtime: observation.at };
  return gzipSync(
    createTar(files.map(([name, text]) => ({ name: `quorate-bundle/${name}`, data: redactUrls(text), attrs }))),
  );
}

/** The directory is numbered, because a member's name is not a safe file name. */
function memberFiles({ name, status, health, metrics }: ObservedMember, index: number): [string, string][] {
  const directory = `members/${index + 1}-${name.replace(/[^\w.-]/g, "_").slice(0, 40)}`;
  const files: [string, string | undefined][] = [
    ["status.json", status && json(status)],
    ["health.json", health && json({ ...health, history: undefined, metrics: undefined })],
    ["metrics.txt", metrics && withoutPrefixLabels(metrics.text)],
  ];
  return files.flatMap(([file, text]) => (text === undefined ? [] : [[`${directory}/${file}`, text]]));
}

function json(value: unknown): string {
  return `${JSON.stringify(value, (_, field: unknown) => (typeof field === "bigint" ? `${field}` : field), 1)}\n`;
}
