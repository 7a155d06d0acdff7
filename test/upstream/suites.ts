/** Builds etcd's e2e and robustness suites from their Go module, and lists their tests. */
import { execFileSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { cachedTool } from "../../scripts/tool-cache.mjs";
import { formatVersion, newestVersion, defaultVersion, type Version } from "../../src/membership/version.ts";
import { downloadGoModule, runGo } from "../support/go-module.ts";

const testsModule = "go.etcd.io/etcd/tests/v3";

/** Tests whose cases get a process each, because one case panics or hangs (see expected-failures.ts), and their source files. */
const splitTests = new Map([
  ["TestHTTPLivezReadyzHandler", "http_health_check_test.go"],
  ["TestEtctlutlMigrate", "utl_migrate_test.go"],
]);

export interface Suite {
  readonly executable: string;
  readonly flags: readonly string[];
  /** The directory of the Go package. */
  readonly directory: string;
  readonly tests: readonly string[];
}

/**
 * The e2e suite checks flags and messages, so it has the version that `etcd --version` prints.
 *
 * @param lastRelease - an upstream etcd of the previous minor version, for upgrade tests and mixed clusters.
 */
export function buildE2e(lastRelease: string): Suite {
  const suite = build("e2e", defaultVersion);
  const tests = suite.tests.flatMap((test) => {
    const file = splitTests.get(test);
    if (file === undefined) return test;
    const source = readFileSync(join(suite.directory, file), "utf8");
    return subtestsOf(test, source.slice(source.indexOf(`func ${test}`)), /name:\s+"([\w .-]+)"/g);
  });
  return { ...suite, tests, flags: ["-bin-last-release", lastRelease] };
}

/** The robustness suite checks guarantees that all versions give, so it has the newest version that a member can report. */
export function buildRobustness(): Suite {
  const suite = build("robustness", newestVersion, ["defrag_restart_test.go"]);
  const source = readFileSync(join(suite.directory, "scenarios/scenarios.go"), "utf8");
  return { ...suite, tests: suite.tests.flatMap((test) => scenariosOf(test, source)) };
}

/** Finds subtests in the source, because a Go test executable cannot list them. */
function subtestsOf(test: string, source: string, pattern: RegExp): string[] {
  const names = Array.from(source.matchAll(pattern), ([, name]) => `${test}/${name.replaceAll(" ", "_")}`);
  if (names.length === 0) throw new Error(`found no subtests of ${test}`);
  return names;
}

function scenariosOf(test: string, source: string): string[] {
  const named = (pattern: RegExp): string[] => subtestsOf(test, source, pattern);
  if (test === "TestRobustnessRegression") return named(/Name:\s+"(Issue\w+)"/g);
  if (test !== "TestRobustnessExploratory") return [test];
  return named(/Name:\s+"(\w+Traffic\w*)"/g).flatMap((name) => [`${name}/ClusterOfSize1`, `${name}/ClusterOfSize3`]);
}

/**
 * A module proxy can lag behind a release; the closest earlier version is used then.
 *
 * @param additions - Go files in this folder that become part of the package.
 */
function build(name: string, reported: Version, additions: readonly string[] = []): Suite {
  const wanted = `v${formatVersion(reported)}`;
  const { version, directory } = downloadGoModule(testsModule, `<=${wanted}`);
  console.log(`${testsModule} ${version}${version === wanted ? "" : ` (the module proxy does not list ${wanted})`}`);
  const read = (file: string): string => readFileSync(join("test/upstream", file), "utf8");
  const installed = cachedTool(`etcd-${name}`, [version, wanted, read("suites.ts"), additions.map(read)], (folder) => {
    const module = join(folder, "tests");
    copyModule(directory, module);
    completeBlackhole(module, wanted);
    drainProxyErrors(module);
    if (name === "e2e") lengthenBlackhole(module);
    for (const file of additions) writeFileSync(join(module, name, file), read(file));
    compile(join(module, name), reported);
  });
  return suiteIn(join(installed, "tests", name));
}

function copyModule(directory: string, target: string): void {
  execFileSync("cp", ["-R", "--no-preserve=mode", directory, target]);
  // The replacements point to other directories of etcd's repository, which are published as modules too.
  const goMod = join(target, "go.mod");
  writeFileSync(goMod, readFileSync(goMod, "utf8").replace(/^replace \([^)]*\)$/m, ""));
}

/**
 * The suites partition a member by dropping the bytes of the connections that it accepts, which carry its Raft messages to its
 * peers. It falls behind only when the leader's window of 512 unacknowledged appends is full. But after five seconds its peers close
 * their silent streams, the proxy forwards the close, and the member posts its responses over new connections that bypass the proxy.
 * Upstream fills the window first if the machine is fast enough; quorate batches proposals into fewer appends and rarely does. So the
 * proxy must withhold the close too, as a real partition does.
 *
 * @param version - a version of the proxy's module that has `PauseClose`.
 */
function completeBlackhole(module: string, version: string): void {
  const file = join(module, "robustness/failpoint/network.go");
  if (readFileSync(file, "utf8").includes("PauseClose()")) return;
  patch(file, /^\t(\w+)\.BlackholeTx\(\)$/m, "\t$1.PauseClose()\n\tdefer $1.UnpauseClose()\n$&");
  // A changed requirement makes Go resolve all others. The suites do not import the cache module, which a proxy may lack.
  runGo(["mod", "edit", `-require=go.etcd.io/etcd/pkg/v3@${version}`, "-droprequire=go.etcd.io/etcd/cache/v3"], module);
}

/**
 * The e2e tests end a partition when the member lags just enough to need a snapshot, and then wait for that snapshot. But quorate queues
 * up to 256 messages while it checks a peer whose connection was lost, and the member may catch up from those. See peer-gate.ts.
 */
function lengthenBlackhole(module: string): void {
  patch(join(module, "robustness/failpoint/network.go"), /> int64\(minEntriesToGuarantee\)/, "$&+256");
}

/** The suites never read a proxy's error channel. Once it is full, the next failed dial blocks the accept loop for good. */
function drainProxyErrors(module: string): void {
  const drain = "go func(p proxy.Server) { for { select { case <-p.Error(): case <-p.Done(): return } } }(ep.proxy)";
  patch(join(module, "framework/e2e/etcd_process.go"), /case <-ep\.proxy\.Ready\(\):/, `$& ${drain}`);
}

function patch(file: string, pattern: RegExp, replacement: string): void {
  const source = readFileSync(file, "utf8");
  if (!pattern.test(source)) throw new Error(`found no match of ${pattern} in ${file}`);
  writeFileSync(file, source.replace(pattern, replacement));
}

function compile(directory: string, reported: Version): void {
  // Tests compare the reported version with this variable, which differs in an earlier module.
  const linker = `-ldflags=-s -w -X go.etcd.io/etcd/api/v3/version.Version=${formatVersion(reported)}`;
  runGo(["test", "-c", "-vet=off", "-trimpath", linker, "-o", `${directory}.test`, "."], directory);
}

function suiteIn(directory: string): Suite {
  const executable = `${directory}.test`;
  const listed = execFileSync(executable, ["-test.list", "^Test"], { cwd: directory, encoding: "utf8" });
  return { executable, flags: [], directory, tests: listed.split("\n").filter((line) => line.startsWith("Test")) };
}
