/**
 * `npm run test:raft-traces -- [--rewrite] PATH...`: runs the trace files (`*.txt`) in the given folders, recursively,
 * and compares the output. Exits with 1 if a file differs or none is found. `--rewrite` writes the actual output into
 * the files, so that the diff can be reviewed; use it only for quorate's own traces. Without a path, runs the traces in
 * the Go module of etcd-io/raft.
 */
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { messageOf } from "../../src/base/errors.ts";
import { setVerify } from "../../src/base/assert.ts";
import { downloadGoModule } from "../support/go-module.ts";
import { describeMismatch, rewriteTrace, runTrace } from "./runner.ts";

setVerify("all");

function traceFiles(path: string): string[] {
  if (!statSync(path).isDirectory()) return [path];
  return readdirSync(path, { recursive: true, encoding: "utf8" })
    .filter((name) => name.endsWith(".txt"))
    .sort()
    .map((name) => join(path, name));
}

/** The version is the one that etcd 3.6 uses. */
function upstreamTraces(): string[] {
  const { directory } = downloadGoModule("go.etcd.io/raft/v3", "v3.6.0");
  return ["testdata", "confchange/testdata", "quorum/testdata"].map((name) => join(directory, name));
}

function main(args: readonly string[]): number {
  const rewrite = args.includes("--rewrite");
  const paths = args.filter((arg) => arg !== "--rewrite");
  if (rewrite && paths.length === 0) {
    console.error("usage: npm run test:raft-traces -- [--rewrite] PATH...");
    return 2;
  }
  let passed = 0;
  let failed = 0;
  for (const file of (paths.length > 0 ? paths : upstreamTraces()).flatMap(traceFiles)) {
    if (rewrite) writeFileSync(file, rewriteTrace(readFileSync(file, "utf8")));
    const problem = checkFile(file);
    if (problem === undefined) {
      passed++;
      console.log(`ok    ${file}`);
    } else {
      failed++;
      console.log(`FAIL  ${file}\n${problem}`);
    }
  }
  console.log(`${passed} passed, ${failed} failed`);
  return failed === 0 && passed > 0 ? 0 : 1;
}

function checkFile(file: string): string | undefined {
  try {
    const mismatches = runTrace(readFileSync(file, "utf8"));
    return mismatches.length === 0 ? undefined : mismatches.map(describeMismatch).join("\n\n");
  } catch (error) {
    return messageOf(error);
  }
}

process.exitCode = main(process.argv.slice(2));
