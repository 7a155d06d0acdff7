/**
 * quorate's etcdctl prints what upstream etcdctl 3.6 printed, for every command and output format.
 *
 * The recordings (test/fixtures/transcripts/etcdctl/*.jsonl.gz) hold the commands of the 3.5 transcripts with the
 * output of upstream etcdctl 3.6 against upstream etcd 3.6. 3.6 removed `snapshot status` and `snapshot restore`,
 * so their output is from 3.5. test/fixtures/README.md explains how to record them again. Environment:
 *
 *   QUORATE_TEST_ETCD       the server; default bin/etcd, which needs a build
 *   QUORATE_TEST_ETCDCTL, QUORATE_TEST_ETCDUTL   the programs to test, one process per command; by default quorate's
 *                           run in the test's process. `npm run test:long` uses processes.
 *   QUORATE_TEST_SCENES     comma-separated scenes; default all, except the slowest when running in-process
 */
import { readdirSync } from "node:fs";
import { dirname, join } from "node:path";
import { fileURLToPath } from "node:url";
import { describe, expect, test } from "vitest";
import { comparable } from "./normalize.ts";
import { replay, type Programs } from "./replay.ts";
import { readTranscript, recordedVariables, type Step } from "./transcript.ts";

const root = dirname(dirname(dirname(fileURLToPath(import.meta.url))));
const fixtures = join(root, "test/fixtures/transcripts/etcdctl");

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
