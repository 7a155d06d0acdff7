/**
 * Runs the unmodified tests of the API server's storage layer (k8s.io/apiserver), each against its own quorate member.
 * The `embed` package next to this file replaces the etcd that they would start in-process.
 */
import { spawn } from "node:child_process";
import { describe, expect, test } from "vitest";
import { program, removeFolder, temporaryFolder } from "../support/process.ts";
import { kubernetesProgram } from "./programs.ts";

const limitMinutes = 30;

/** Some tests allow the server only 100 ms, so on a busy machine they need to be retried in isolation. */
const attempts = 6;

/** How much of a failed program's output is reported. */
const outputTailLength = 20_000;

interface Outcomes {
  readonly code: number | null;
  readonly passed: readonly string[];
  readonly failed: readonly string[];
  readonly output: string;
}

/** Runs a Go test binary. Its members are in its process group, which is killed afterwards. */
async function run(name: string, ...flags: readonly string[]): Promise<Outcomes> {
  const folder = temporaryFolder();
  const child = spawn(kubernetesProgram(`${name}.test`), ["-test.v", `-test.timeout=${limitMinutes}m`, ...flags], {
    stdio: ["ignore", "pipe", "pipe"],
    env: { PATH: process.env["PATH"], TMPDIR: folder, QUORATE_ETCD: program("etcd"), ETCD_VERIFY: "all" },
    cwd: folder,
    detached: true,
  });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (chunk: Buffer) => (output += chunk.toString()));
  const code = await new Promise<number | null>((resolve) => child.once("close", resolve));
  killProcessGroup(child.pid ?? 0);
  removeFolder(folder);
  const testsWith = (outcome: string): string[] =>
    Array.from(output.matchAll(new RegExp(`^ *--- ${outcome}: (\\S+)`, "gm")), ([, test]) => test);
  return { code, passed: testsWith("PASS"), failed: testsWith("FAIL"), output };
}

/** A test binary that is killed or times out leaves its members running. */
function killProcessGroup(leader: number): void {
  try {
    process.kill(-leader, "SIGKILL");
  } catch {
    // The group has no processes left.
  }
}

/** Retries each failed test in isolation. @returns the tests that never pass, with the end of their output. */
async function retryFailed(name: string, failed: readonly string[]): Promise<string[]> {
  const reports: string[] = [];
  for (const title of failed.filter((title) => !title.includes("/"))) {
    let outcomes: Outcomes | undefined;
    for (let attempt = 1; attempt < attempts && outcomes?.code !== 0; attempt++) {
      outcomes = await run(name, `-test.run=^${title}$`);
    }
    if (outcomes?.code !== 0) reports.push(`${title}:\n${outcomes?.output.slice(-outputTailLength)}`);
  }
  return reports;
}

describe("k8s.io/apiserver's tests against quorate", () => {
  test.each(["etcd3", "cacher", "factory", "registry"])("%s", { timeout: 2 * limitMinutes * 60_000 }, async (name) => {
    const { code, passed, failed, output } = await run(name);
    console.log(`${name}: ${passed.length} passed, ${failed.length} failed on the first attempt: ${failed.join(" ")}`);
    if (code !== 0 && failed.length === 0) throw new Error(output.slice(-outputTailLength));
    expect(await retryFailed(name, failed)).toEqual([]);
    expect(passed.length).toBeGreaterThan(0);
  });
});
