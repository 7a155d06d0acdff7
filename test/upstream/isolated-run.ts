/**
 * Runs one upstream test in its own process and namespaces. The tests use fixed ports, hence the network namespace. A test that
 * times out leaves its members running, hence the PID namespace, whose processes end with the test.
 */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdir, mkdtemp, open, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { unshareArguments } from "../support/namespaces.ts";
import type { Suite } from "./suites.ts";

export interface RunOptions {
  readonly binDir: string;
  /** Replaces the etcdctl of `binDir`. */
  readonly etcdctl: string | undefined;
  readonly timeoutSeconds: number;
  /** The suites pass `ETCD_*` variables on to their members. */
  readonly env: Readonly<Record<string, string>>;
  /** Receives the output of the test and of every process that it starts. */
  readonly logFile: string;
}

/** @returns whether the process exited with status 0. */
export async function runIsolated(suite: Suite, test: string, options: RunOptions): Promise<boolean> {
  const { timeoutSeconds, logFile } = options;
  const pattern = test.replace(/[^\w/]/g, "\\$&").replace(/[^/]+/g, "^$&$$");
  const temporary = await mkdtemp(join(tmpdir(), "upstream-"));
  const log = await open(logFile, "w");
  try {
    const binDir = await binDirFor(options, temporary);
    const flags = ["-test.v", "-test.run", pattern, `-test.timeout=${timeoutSeconds}s`, "-bin-dir", binDir];
    const child = spawn("unshare", [...unshareArguments(), suite.executable, ...flags, ...suite.flags], {
      cwd: await workingDirectory(suite, temporary),
      env: {
        ...options.env,
        PATH: process.env["PATH"],
        TMPDIR: temporary,
        EXPECT_DEBUG: "true",
        RESULTS_DIR: dirname(logFile),
      },
      stdio: ["ignore", log.fd, log.fd],
    });
    await once(child, "exit");
    return child.exitCode === 0;
  } finally {
    await log.close();
    await rm(temporary, { recursive: true, force: true });
  }
}

/** Some tests create a data directory in the working directory, where it would affect later tests. Certificates are in `../fixtures`. */
async function workingDirectory(suite: Suite, temporary: string): Promise<string> {
  const directory = join(temporary, "work");
  await mkdir(directory);
  await symlink(join(suite.directory, "../fixtures"), join(temporary, "fixtures"));
  return directory;
}

async function binDirFor({ binDir, etcdctl }: RunOptions, temporary: string): Promise<string> {
  if (etcdctl === undefined) return binDir;
  const mixed = join(temporary, "bin");
  await mkdir(mixed);
  await symlink(etcdctl, join(mixed, "etcdctl"));
  for (const name of ["etcd", "etcdutl"]) await symlink(join(binDir, name), join(mixed, name));
  return mixed;
}
