/**
 * The gRPC responses match etcd's, call for call. The transcripts (test/fixtures/transcripts/grpc/*.jsonl.gz) were
 * recorded from etcd 3.5.30; differences.ts lists what changed in 3.6.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { root } from "../support/process.ts";
import { replay } from "./replay.ts";
import { readTranscript } from "./transcript.ts";

const fixtures = join(root, "test/fixtures/transcripts/grpc");
/** Scenes wait for leases and restarts, some twenty seconds in all; more on a slow machine. */
const sceneTimeoutMs = 300_000;

const scenes = readdirSync(fixtures)
  .filter((name) => name.endsWith(".jsonl.gz"))
  .map((name) => name.replace(".jsonl.gz", ""));

/** Needs three members and half a minute, so `cluster3.long.test.ts` runs it. */
const slowScene = "cluster3";

test.each(scenes.filter((name) => name !== slowScene))(
  "responses match upstream etcd: %s",
  { timeout: sceneTimeoutMs },
  async (name) => {
    const mismatches = await replay(readTranscript(join(fixtures, `${name}.jsonl.gz`)));
    expect(mismatches).toEqual([]);
  },
);

/** The number of recorded scenes. */
const recordedCount = 21;

test("no recorded scene is missing", () => {
  expect(scenes).toContain(slowScene);
  expect(scenes.length).toBe(recordedCount);
});
