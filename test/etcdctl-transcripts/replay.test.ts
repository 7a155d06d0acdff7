/**
 * quorate's etcdctl prints what upstream etcdctl 3.6.17 printed, for every command and output format.
 *
 * The recordings (test/fixtures/transcripts/etcdctl/*.jsonl.gz) hold the commands of the 3.5 transcripts with the
 * output of upstream etcdctl 3.6.17 against upstream etcd 3.6.17. 3.6 removed `snapshot status` and `snapshot restore`,
 * so their output is from 3.5. Environment:
 *
 *   QUORATE_TEST_ETCD       the server; default bin/etcd, which needs a build
 *   QUORATE_TEST_ETCDCTL, QUORATE_TEST_ETCDUTL   the programs to test, one process per command; by default quorate's
 *                           run in the test's process. `npm run test:long` uses processes.
 *   QUORATE_TEST_SCENES     comma-separated scenes; default all, except the slowest when running in-process
 *   QUORATE_TEST_RECORD     a folder of transcripts: records the fixtures again with the programs above
 */
import { readdirSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { gzipSync } from "node:zlib";
import { describe, expect, test } from "vitest";
import { comparable } from "./normalize.ts";
import { replay, type PlayedStep, type Programs } from "./replay.ts";
import { readTranscript, type Step, type Transcript } from "./transcript.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const fixtures = join(root, "test/fixtures/transcripts/etcdctl");
const recordFrom = process.env["QUORATE_TEST_RECORD"];

const programs: Programs = {
  etcd: process.env["QUORATE_TEST_ETCD"] ?? join(root, "bin/etcd"),
  etcdctl: process.env["QUORATE_TEST_ETCDCTL"] ?? join(root, "bin/etcdctl"),
  etcdutl: process.env["QUORATE_TEST_ETCDUTL"] ?? join(root, "bin/etcdutl"),
  inProcess: process.env["QUORATE_TEST_ETCDCTL"] === undefined && process.env["QUORATE_TEST_ETCDUTL"] === undefined,
};

const scenes = [
  "kv",
  "txn",
  "watch",
  "lease",
  "lease-empty",
  "lock-elect",
  "endpoint-maintenance",
  "member",
  "cluster3",
  "mirror",
  "etcdutl",
  "general",
  "auth",
];

/** The longest scene waits for about thirty seconds, and longer on a slow machine. */
const sceneTimeoutMs = 300_000;

/** Each of these scenes waits for twenty seconds; `npm run test:long` runs them. */
const slowScenes = ["endpoint-maintenance", "cluster3"];
const usualScenes = programs.inProcess ? scenes.filter((name) => !slowScenes.includes(name)) : scenes;
const selectedScenes = process.env["QUORATE_TEST_SCENES"]?.split(",") ?? usualScenes;

if (recordFrom !== undefined) {
  test.each(selectedScenes)("records %s", { timeout: sceneTimeoutMs }, async (name) => {
    const transcript = readTranscript(join(recordFrom, `${name}.jsonl`));
    writeRecording(join(fixtures, `${name}.jsonl.gz`), transcript, await replay(transcript, programs, isPlayed));
  });
} else {
  describe("etcdctl", () => {
    test.each(selectedScenes)("prints what etcdctl 3.6 prints: %s", { timeout: sceneTimeoutMs }, async (name) => {
      const transcript = readTranscript(join(fixtures, `${name}.jsonl.gz`));
      for (const { step, observed, variables } of await replay(transcript, programs, isPlayed)) {
        const label = `step ${step.n}: ${(step.argv ?? []).join(" ")}`;
        const actual = comparable(step, observed, variables);
        const expected = comparable(step, step, recordedVariables(transcript, step));
        if (isKnownDifference(step)) expect(actual.exit, label).toBe(expected.exit);
        else expect({ label, ...actual }).toEqual({ label, ...expected });
      }
    });
  });
}

test("there is a recording of every scene", () => {
  const names = readdirSync(fixtures).filter((name) => name.endsWith(".jsonl.gz"));
  expect(names.map((name) => name.replace(".jsonl.gz", "")).sort()).toEqual([...scenes].sort());
});

/** quorate's completion scripts differ from upstream's. */
function isPlayed({ argv = [] }: Step): boolean {
  return !/^completion (bash|zsh|fish|powershell)$/.test(argv.join(" "));
}

/**
 * Intended differences: upstream panics on an unknown operator where quorate reports an error, and quorate rejects a
 * TLS endpoint immediately.
 */
function isKnownDifference({ argv = [], exit, stderr, stdin }: Step): boolean {
  if (argv[0] === "txn" && exit === 2) return / ~ /.test(stdin ?? "");
  // For a truncated transaction, quorate reports what is missing.
  if (argv[0] === "txn" && stderr === "Error: EOF\n") return stdin !== undefined && stdin !== "";
  // Upstream reads a password through stty, which prints an error if there is no terminal.
  if ((stderr ?? "").startsWith("stty: ")) return true;
  return argv.some((argument) => argument.includes("https://"));
}

/** The values that the steps up to `last` captured when the recording was made. */
function recordedVariables({ scene, steps }: Transcript, last: Step): Map<string, string> {
  const variables = new Map(Object.entries(scene.member_ids));
  for (const step of steps) {
    if (step.n > last.n) break;
    for (const [name, pattern] of Object.entries(step.capture ?? {})) {
      // A background command's output is recorded in its `bg-end` step.
      const printing = step.bg === undefined ? step : steps.find(({ kind, bg }) => kind === "bg-end" && bg === step.bg);
      const value = new RegExp(pattern).exec(printing?.stdout ?? "")?.[1];
      if (value === undefined) continue;
      variables.set(name, value);
      if (/^[0-9a-f]{10,16}$/.test(value)) variables.set(`${name}(decimal)`, String(BigInt(`0x${value}`)));
    }
  }
  return variables;
}

function writeRecording(path: string, { scene }: Transcript, played: readonly PlayedStep[]): void {
  const lines = [{ ...scene, etcd: "3.6.17" }, ...played.map(({ step, observed }) => recordedStep(step, observed))];
  writeFileSync(path, gzipSync(lines.map((line) => `${JSON.stringify(line)}\n`).join(""), { level: 9 }));
}

/** The step with this run's output. Log lines are removed, because they differ in every run. */
function recordedStep(step: Step, observed: PlayedStep["observed"]): object {
  const { exit: _exit, stdout: _stdout, stdout_b64: _base64, stderr: _stderr, ...plan } = step;
  const { stderr = "", ...output } = observed;
  const withoutLogs = stderr.replace(/^\{"level":.*\n/gm, "");
  return { ...plan, ...output, ...(observed.stderr === undefined ? {} : { stderr: withoutLogs }) };
}
