/** One project per test suite. `vitest run` runs those that need only npm; select another with `--project NAME`. */
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { defineConfig, type TestUserConfig } from "vitest/config";
import { allowedSkips } from "./test/support/allowed-skips.ts";
import { constantExports } from "./test/support/constant-exports.ts";
import { nightlyFiles } from "./test/support/nightly-files.ts";
import { reportersFor } from "./test/support/skip-check.ts";

const program = (name: string): string => join(import.meta.dirname, "bin", name);

const common = {
  fsModuleCache: true,
  setupFiles: ["test/support/verify.ts", "test/support/equal-bytes.ts", "test/support/fixed-seed.ts"],
  testTimeout: 300_000,
  hookTimeout: 120_000,
};

/** The suites that need only npm. Files share modules, because reloading them takes longer than running most files. */
const quick = { isolate: false, testTimeout: 120_000 };

/** For suites in which a single file uses every processor. */
const sequential = { fileParallelism: false, testTimeout: 1_800_000, hookTimeout: 600_000 };

const sampled = { exclude: process.env["QUORATE_SAMPLE"] === "1" ? [...nightlyFiles] : [] };

/** What `npm test` runs in addition to the unit tests: the transcripts, TLS, a three-member cluster, crashes, and backups with restores. */
const smokeFiles = [
  "test/{etcdctl,gateway,grpc}-transcripts/replay.test.ts",
  "test/gateway-transcripts/metrics.test.ts",
  "test/tls/cluster.test.ts",
  "test/crash/kill-points.test.ts",
  "test/cluster/kubernetes-guide-restore.test.ts",
  "test/backup/restore.test.ts",
];

const suites = [
  { ...common, ...quick, name: "smoke", include: smokeFiles },
  {
    ...common,
    ...quick,
    name: "unit",
    include: ["{src,sim,bench}/**/*.test.ts"],
    exclude: ["**/*.{integration,long}.test.ts"],
    setupFiles: [...common.setupFiles, "test/support/no-processes.ts"],
  },
  {
    ...common,
    ...quick,
    name: "integration",
    include: ["test/**/*.test.ts", "{src,sim}/**/*.integration.test.ts"],
    exclude: [
      "test/{applications,bandwidth,console,guest,helm,interop,kubernetes,control-plane,installation,runbooks,s3,upgrade}/**",
      "**/*.long.test.ts",
      ...smokeFiles,
    ],
  },
  {
    ...common,
    ...sampled,
    name: "long",
    // Some files measure CPU starvation and elections, which a third worker on two cores distorts.
    maxWorkers: availableParallelism(),
    include: ["{src,sim,test}/**/*.long.test.ts", "test/etcdctl-transcripts/replay.test.ts"],
    isolate: false,
    // Replays each command of the transcripts in its own process.
    env: { QUORATE_TEST_ETCDCTL: program("etcdctl"), QUORATE_TEST_ETCDUTL: program("etcdutl") },
  },
  {
    ...common,
    name: "interop",
    maxWorkers: availableParallelism() + 2,
    include: ["test/interop/**/*.test.ts"],
    exclude: [...sampled.exclude, "test/interop/prerelease/**"],
  },
  { ...common, name: "prerelease", include: ["test/interop/prerelease/*.test.ts"] },
  {
    ...common,
    name: "runbooks",
    include: ["test/runbooks/*.test.ts"],
    globalSetup: ["test/runbooks/install-programs.ts"],
    // The scenarios mostly wait for elections and for other processes.
    maxConcurrency: 5,
    testTimeout: 600_000,
    env: { QUORATE_KUBERNETES: join(import.meta.dirname, "node_modules/.cache/tools/kubernetes-server/bin") },
  },
  {
    ...sequential,
    name: "applications",
    include: ["test/applications/*.test.ts"],
    globalSetup: ["test/applications/install-programs.ts"],
    testTimeout: 600_000,
  },
  {
    ...common,
    name: "installation",
    include: ["test/installation/*.test.ts"],
    testTimeout: 900_000,
    hookTimeout: 900_000,
  },
  {
    ...sequential,
    ...sampled,
    name: "control-plane",
    include: ["test/control-plane/*.test.ts"],
    globalSetup: ["test/control-plane/install-programs.ts"],
    // Most of the time is spent waiting for Kubernetes' controllers.
    fileParallelism: true,
    maxWorkers: 2,
    env: { QUORATE_KUBERNETES: join(import.meta.dirname, "node_modules/.cache/tools/kubernetes-server/bin") },
  },
  {
    ...common,
    ...sampled,
    name: "s3",
    include: ["test/s3/*.test.ts"],
    globalSetup: ["test/s3/install-programs.ts"],
    maxWorkers: 2,
    env: { QUORATE_KUBERNETES: join(import.meta.dirname, "node_modules/.cache/tools/kubernetes-server/bin") },
  },
  {
    ...common,
    ...sampled,
    name: "helm",
    // The files share one network namespace.
    fileParallelism: false,
    include: ["test/helm/*.test.ts"],
    env: { QUORATE_KUBERNETES: join(import.meta.dirname, "node_modules/.cache/tools/kubernetes-server/bin") },
  },
  // One browser at a time.
  {
    ...common,
    name: "console",
    fileParallelism: false,
    include: ["test/console/*.test.ts"],
    globalSetup: ["test/console/install-programs.ts"],
  },
  {
    ...sequential,
    ...sampled,
    name: "upgrade",
    include: ["test/upgrade/*.test.ts"],
    globalSetup: ["test/upgrade/install-programs.ts"],
    // The rolling upgrade mostly waits for the Raft logs to be compacted.
    fileParallelism: true,
    maxWorkers: 2,
  },
  {
    ...sequential,
    name: "guest",
    include: ["test/guest/*.test.ts"],
    globalSetup: ["test/guest/network.ts"],
    hookTimeout: sequential.testTimeout,
  },
  {
    ...sequential,
    name: "bandwidth",
    include: ["test/bandwidth/*.test.ts"],
    globalSetup: ["test/bandwidth/network.ts"],
    testTimeout: 600_000,
  },
  { ...sequential, name: "kubernetes", include: ["test/kubernetes/**/*.test.ts"] },
];

const defaultSuites = ["smoke", "unit", "integration"];

const test: TestUserConfig = {
  project: defaultSuites,
  ...reportersFor(process.env, allowedSkips),
  // Many tests wait for other processes.
  maxWorkers: availableParallelism() + 1,
  projects: suites.map((suite, groupOrder) => {
    // The default suites share the workers, so that unit tests run while the others wait for processes.
    if (defaultSuites.includes(suite.name)) return { plugins: [constantExports], test: suite };
    const env = { ...("env" in suite ? suite.env : {}), QUORATE_FULL: "1" };
    return { plugins: [constantExports], test: { ...suite, env, sequence: { groupOrder } } };
  }),
};

export default defineConfig({ test });
