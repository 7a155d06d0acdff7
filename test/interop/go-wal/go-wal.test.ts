/**
 * Checks the recorded outcomes of opening corrupt WALs, which the unit tests use as their reference, against upstream
 * etcd. Needs Go and its module proxy (or a filled module cache):
 *
 *     npm run test:interop -- test/interop/go-wal
 */
import { execFileSync } from "node:child_process";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { segmentName } from "../../../src/storage/wal/segment.ts";
import { generateCorruptWal } from "../../support/corrupt-wals.ts";
import { removeDirectory, temporaryDirectory } from "../../support/fixture.ts";
import { buildGo, buildMs, hasGo } from "../go-build.ts";

const recordedPath = join(
  import.meta.dirname,
  "..",
  "..",
  "..",
  "src",
  "storage",
  "wal",
  "testdata",
  "broken-logs.txt",
);
if (!hasGo) console.warn("wal interop: skipped, the go command is missing");

let directory: string;

beforeAll(() => {
  directory = temporaryDirectory();
  if (hasGo) buildGo("go-wal", join(directory, "open-logs"));
}, buildMs);
afterAll(() => removeDirectory(directory));

test.skipIf(!hasGo)(
  "etcd reads, repairs and rejects corrupt WALs as recorded",
  () => {
    const recorded = readFileSync(recordedPath, "utf8")
      .split("\n")
      .filter((line) => line !== "" && !line.startsWith("#"));
    const logs = recorded.map((_, index) => {
      const log = join(directory, `log-${index + 1}`);
      mkdirSync(log);
      writeFileSync(join(log, segmentName(0, 0).name), generateCorruptWal(index + 1));
      return log;
    });
    const output = execFileSync(join(directory, "open-logs"), logs, { encoding: "utf8" });
    const outcomes = output.trimEnd().split("\n");
    expect(outcomes.map((outcome, index) => `${index + 1} ${outcome}`)).toEqual(recorded);
  },
  60_000,
);
