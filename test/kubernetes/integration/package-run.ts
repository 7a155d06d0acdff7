/** Runs one package of Kubernetes' `test/integration` with a given `etcd` first in `PATH`. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, open, rm, symlink } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { type GoResults, readGoResults } from "../../support/go-results.ts";
import { unshareArguments } from "../../support/namespaces.ts";

/** The API server finds its address through the default route. Both ends of this link are inside the namespace. */
const defaultRoute = [
  "link add name near type veth peer name far",
  "address add 192.0.2.1/24 dev near",
  "link set near up",
  "link set far up",
  "route add default via 192.0.2.2",
];

/** As in Kubernetes' `make test-integration`. */
const settings = { KUBE_CACHE_MUTATION_DETECTOR: "true", KUBE_PANIC_WATCH_DECODE_ERROR: "false" };
const flags = ["-test.v", "-test.short", "-test.timeout=40m"];

export interface PackageRun {
  /** Holds the package's files and its executable, `test`. */
  readonly directory: string;
  readonly etcd: string;
  /** A regular expression that selects tests. */
  readonly pattern: string;
  readonly logFile: string;
}

export async function runPackage({ directory, etcd, pattern, logFile }: PackageRun): Promise<GoResults> {
  // A short name, because the tests create Unix sockets below it.
  const temporary = await mkdtemp(join(tmpdir(), "k"));
  const log = await open(logFile, "w");
  try {
    await symlink(etcd, join(temporary, "etcd"));
    const command = [join(directory, "test"), ...flags, `-test.run=${pattern}`];
    // How an executable that was built with -trimpath finds its fixtures.
    const sources = { TEST_SRCDIR: join(directory, "../../.."), TEST_WORKSPACE: "." };
    const child = spawn("unshare", [...unshareArguments(defaultRoute), ...command], {
      cwd: directory,
      env: { ...settings, ...sources, PATH: `${temporary}:${process.env["PATH"]}`, TMPDIR: temporary },
      stdio: ["ignore", log.fd, log.fd],
    });
    await once(child, "exit");
    return await readGoResults(logFile, child.exitCode);
  } finally {
    await log.close();
    await rm(temporary, { recursive: true, force: true });
  }
}
