/** The contract of the recorders, and the file format that the transcripts and histories share. */
import { readFileSync } from "node:fs";
import { gunzipSync, gzipSync } from "node:zlib";
import type { Upstream } from "./upstream.ts";

export interface Recording {
  /** The new file. Absent for frozen samples, which are only checked. */
  readonly contents?: Uint8Array | string;
  /** Where this run differs from the committed fixture. */
  readonly differences: readonly unknown[];
}

/** @param path - the committed fixture, a file or a directory. */
export type Recorder = (path: string, upstream: Upstream) => Promise<Recording>;

/** The first line of a `.jsonl.gz` file describes the recording; every other line is a step. */
export function readLines(path: string): { header: object; steps: object[] } {
  const lines = gunzipSync(readFileSync(path)).toString().trimEnd().split("\n");
  const [header, ...steps] = lines.map((line) => JSON.parse(line) as object);
  return { header, steps };
}

export function packLines(header: object, { version }: Upstream, steps: readonly object[]): Uint8Array {
  const lines = [{ ...header, etcd: version }, ...steps].map((line) => `${JSON.stringify(line)}\n`);
  return gzipSync(lines.join(""), { level: 9 });
}

export function without(object: object, names: readonly string[]): object {
  return Object.fromEntries(Object.entries(object).filter(([name]) => !names.includes(name)));
}
