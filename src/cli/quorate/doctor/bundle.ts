/** The support archive. It is built from statistics and metrics only, which contain no values, flags, passwords or tokens. */
import { gzipSync } from "node:zlib";
import { createTar } from "nanotar";
import { redactUrls } from "../../../base/redact.ts";
import type { Inspector } from "../../../tools/diagnosis/inspector.ts";
import type { Observation, ObservedMember } from "../../../tools/diagnosis/observation.ts";
import type { Diagnosis } from "../../../tools/diagnosis/types.ts";
import { quorateVersion } from "../../../embed/version.ts";
import { diagnosisText } from "./text.ts";

const hourSeconds = 3600;
const rowsMax = 100;

/** @returns a gzipped tar file. */
export async function createBundle(
  inspector: Inspector,
  observation: Observation,
  diagnosis: Diagnosis,
): Promise<Uint8Array> {
  const [lastHour, history, { members }] = await Promise.all([
    inspector.load({ windowSeconds: hourSeconds, limit: rowsMax }),
    inspector.history(),
    inspector.observe({ windowSeconds: observation.windowSeconds, hasAllMetrics: true }),
  ]);
  const files: [string, string][] = [
    ["doctor.txt", `quorate ${quorateVersion}\n\n${diagnosisText(diagnosis)}`],
    ["diagnosis.json", json(diagnosis)],
    ["load-last-minute.json", json(observation.load)],
    ["load-last-hour.json", json(lastHour)],
    ["history.json", json(history)],
    ["timeline.json", json(inspector.timeline())],
    ...members.flatMap(memberFiles),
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
    ["metrics.txt", metrics?.text],
  ];
  return files.flatMap(([file, text]) => (text === undefined ? [] : [[`${directory}/${file}`, text]]));
}

function json(value: unknown): string {
  return `${JSON.stringify(value, (_, field: unknown) => (typeof field === "bigint" ? `${field}` : field), 1)}\n`;
}
