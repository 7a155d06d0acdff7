/** Runs etcdutl inside the test process. */
import { program } from "../../src/cli/etcdutl/program.ts";
import { runInProcess } from "../support/command-line.ts";

export async function run(args: readonly string[]): Promise<{ exit: number; stdout: string; stderr: string }> {
  const { exit, stdout, stderr } = await runInProcess(program, args);
  return { exit, stdout: stdout.toString("utf8"), stderr: stderr.toString("utf8") };
}

/** Normalizes log lines for comparison: removes timestamps, callers and the lines that `ETCD_VERIFY` adds. */
export function comparableLog(stderr: string, work: string): string {
  const withoutVerification = stderr.replace(/^.*\tverification.*\n/gm, "");
  return withoutVerification
    .replaceAll(work, "${WORK}")
    .replace(/^[^\t\n]+\t(\w+)\t[^\t\n]+\t/gm, "<TS>\t$1\t<CALLER>\t");
}
