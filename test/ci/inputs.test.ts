/** The rules of `.ci/inputs`, applied to this repository. */
import { execFileSync, spawnSync } from "node:child_process";
import { build } from "esbuild";
import { beforeAll, describe, expect, test } from "vitest";
import { root } from "../support/process.ts";

const isCheckout = spawnSync("git", ["ls-files", "--error-unmatch", ".ci/run"], { cwd: root }).status === 0;
const outputs = new Map<string, string[]>();

/** Runs a function of `.ci/inputs`. @returns the paths that it lists. */
function listed(command: string): string[] {
  if (!outputs.has(command)) {
    const script = `step() { :; }; skippable() { :; }; sample() { :; }; lane() { :; }; source .ci/steps; ${command}`;
    const output = execFileSync("bash", ["-uc", script], { cwd: root, encoding: "utf8", maxBuffer: 64 << 20 });
    outputs.set(command, output.match(/(?<=\t).+/g) ?? []);
  }
  return outputs.get(command)!;
}

describe.runIf(process.platform === "linux" && isCheckout)(".ci/inputs", () => {
  let graph: Record<string, { imports: { path: string }[] }>;

  beforeAll(async () => {
    const sources = listed("files test sim bench").filter((path) => /(?<!\.d)\.ts$/.test(path));
    const { metafile } = await build({
      absWorkingDir: root,
      stdin: { contents: sources.map((path) => `import "./${path}";`).join("\n"), resolveDir: root },
      bundle: true,
      packages: "external",
      platform: "node",
      format: "esm",
      write: false,
      metafile: true,
    });
    graph = metafile.inputs;
  });

  /** The files that a bundler finds from these. */
  function importsOf(paths: readonly string[]): string[] {
    const found = new Set(paths);
    for (const path of found) for (const imported of graph[path]?.imports ?? []) found.add(imported.path);
    const imported = [...found].filter((path) => path in graph);
    expect(imported.some((path) => path.startsWith("src/"))).toBe(true);
    return imported;
  }

  test.each([
    ["helm-full", "files test/helm"],
    ["installation", "files test/installation"],
    ["guest", "files test/guest"],
    ["interop-oldest", "files test/interop"],
    ["long-full", "files 'test/*.long.test.ts' 'sim/*.long.test.ts'"],
    ["simulator-full", "files sim/main.ts"],
    ["torture-full", "files test/torture/main.ts test/small-cache/member.ts"],
    ["migration", "files bench/migration/{compare,run,delay-line}.ts"],
    ["soak", "files bench/soak/{run,probe}.ts"],
  ])("%s depends on its imports, the product and the pinned tools, but not on other steps", (name, entries) => {
    const inputs = new Set(listed(`files_of ${name}`));
    const product = ["src/raft/raft.ts", "bin/etcd", "deploy/helm/quorate/values.yaml", "scripts/build.mjs"];
    const tools = ["package-lock.json", ".ci/install-tools", ".ci/commands"];
    expect([...importsOf(listed(entries)), ...product, ...tools].filter((path) => !inputs.has(path))).toEqual([]);
    const others = [".ci/steps", ".ci/run", "test/ci/docs.test.ts", "src/raft/inflights.test.ts", "CONTRIBUTING.md"];
    expect(others.filter((path) => inputs.has(path))).toEqual([]);
  });

  test("the soak depends on no checker of the simulator, other benchmark, test or page", () => {
    const unrelated = /^(sim\/checkers|bench\/(bursts|leases)|test\/(?!support))|\.test\.ts$|\.md$/;
    expect(listed("files_of soak").filter((path) => unrelated.test(path))).toEqual([]);
  });

  test.each([
    ["upstream-controls-full", 'files "${controls[@]}"'],
    ["applications-control", "files test/applications"],
    ["differential-control", "files test/differential/main.ts"],
  ])("%s depends on its scenarios and the pinned etcd, but not on the product", (name, entries) => {
    const inputs = new Set(listed(`files_of ${name}`));
    const needed = [...importsOf(listed(entries)), "scripts/fetch-peers.mjs"];
    expect(needed.filter((path) => inputs.has(path) === path.startsWith("src/"))).toEqual([]);
  });

  test.each([
    ["s3", "docs/operations/backup-s3.md"],
    ["helm-full", "docs/operations/kubernetes.md"],
    ["checks", "CONTRIBUTING.md"],
    ["installation", "README.md"],
    ["installation", "docs/reference/testing-library.md"],
    ["installation", "scripts/release/main.ts"],
    ["interop-oldest", "test/fixtures/transcripts/etcdctl/watch.jsonl.gz"],
    ["soak", "bench/soak/malloc-in-use.c"],
    ["soak", "bench/scenarios.ts"],
    ["bursts-full", "bench/kubernetes/generator/burst.go"],
  ])("%s depends on %s, which it does not import", (name, path) => {
    expect(listed(`files_of ${name}`)).toContain(path);
  });
});
