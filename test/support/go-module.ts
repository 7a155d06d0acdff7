/** Go modules as a source of upstream tests and test data. The Go toolchain downloads, verifies and caches them. */
import { spawnSync } from "node:child_process";
import { tmpdir } from "node:os";

export interface GoModule {
  readonly version: string;
  /** Read-only. */
  readonly directory: string;
}

/** Runs the Go toolchain and returns its standard output. */
export function runGo(args: readonly string[], cwd: string): string {
  const flags = `${process.env["GOFLAGS"] ?? ""} -mod=mod -buildvcs=false`.trim();
  const env = { ...process.env, CGO_ENABLED: "0", GOFLAGS: flags };
  const { error, status, stdout, stderr } = spawnSync("go", args, { cwd, env, encoding: "utf8" });
  if (error !== undefined) throw new Error(`Go is required and cannot be run: ${error.message}`);
  if (status !== 0) throw new Error(`go ${args.join(" ")} failed:\n${stdout}${stderr}`);
  return stdout;
}

/** @param query - a version such as `v3.6.0`, or a version query such as `<=v3.6.0`. */
export function downloadGoModule(path: string, query: string): GoModule {
  const output = runGo(["mod", "download", "-json", `${path}@${query}`], tmpdir());
  const { Version, Dir } = JSON.parse(output) as { Version: string; Dir: string };
  return { version: Version, directory: Dir };
}
