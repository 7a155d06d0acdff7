/** test/README.md is complete. An omission there would let `.ci/run` reuse a pass that a change has invalidated. */
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync } from "node:fs";
import { posix } from "node:path";
import { beforeAll, describe, expect, test } from "vitest";
import { nightlyFiles } from "../support/nightly-files.ts";
import { root } from "../support/process.ts";

const isCheckout = spawnSync("git", ["ls-files", "--error-unmatch", ".ci/run"], { cwd: root }).status === 0;
const read = (path: string): string => readFileSync(posix.join(root, path), "utf8");
const matches = (text: string, pattern: RegExp): string[] => [...text.matchAll(pattern)].map((match) => match[1]);
const missing = (wanted: Iterable<string>, present: readonly string[]): string[] => {
  const found = new Set(present);
  return [...new Set(wanted)].filter((name) => !found.has(name));
};

const page = read("test/README.md");
const rows = page.split("\n").map((line) => line.split("|").slice(1, -1));
const column = (index: number): string[] =>
  rows.filter((cells) => cells.length === 6).flatMap((cells) => matches(cells[index], /`([^`]+)`/g));

/** Runs a command with the functions of `.ci/inputs`. `steps` has a line for each step: its name, a tab and its command. */
function shell(command: string): string {
  const stubs = `steps=; step() { steps+="$2\t$4\n"; }; skippable() { :; }; sample() { :; }; lane() { :; }`;
  const args = ["-uo", "pipefail", "-c", `${stubs}; source .ci/steps; ${command}`];
  return execFileSync("bash", args, { cwd: root, encoding: "utf8", maxBuffer: 64 << 20 });
}

const listings = new Map<string, string[]>();
/** The paths that a function prints for a step. Steps with the same rows share one call. */
function listed(command: string, step = ""): string[] {
  const key = [command, ...rows.filter((cells) => cells.at(4)?.includes(`\`${step}\``))].join();
  if (!listings.has(key)) listings.set(key, matches(shell(`${command} ${step}`), /\t(.+)/g));
  return listings.get(key)!;
}

describe.runIf(process.platform === "linux" && isCheckout)("test/README.md", () => {
  let tracked: Set<string>;
  let commands: Map<string, string>;
  const quotedPaths = new Map<string, string[]>();

  beforeAll(() => {
    tracked = new Set(listed("files '**'").filter((path) => existsSync(posix.join(root, path))));
    const lines = shell('printf %s "$steps"').trim().split("\n");
    commands = new Map(lines.map((line) => line.split("\t") as [string, string]));
  });

  /** The files whose paths a file quotes, as in an import, and the pages that it names. Comments and types have no effect. */
  function quotedBy(path: string): string[] {
    if (!/^(test|sim|bench|scripts\/\w+)\/.*\.m?[jt]s$|\.test\.ts$/.test(path) || !tracked.has(path)) return [];
    if (!quotedPaths.has(path)) {
      const code = read(path).replaceAll(/^ *(\/?\*|\/\/|import type ).*/gm, "");
      const paths = matches(code, /"([^"\s]+\.\w+)"/g).flatMap((name) => [name, posix.join(path, "..", name)]);
      const pages = matches(code, /([\w-]+\.md)\b/g).flatMap((name) =>
        ["", "operations/", "reference/"].map((folder) => `docs/${folder}${name}`),
      );
      quotedPaths.set(
        path,
        [...paths, ...pages].filter((name) => tracked.has(name) && !name.endsWith(".test.ts")),
      );
    }
    return quotedPaths.get(path)!;
  }

  test("names every source folder, test folder and step", () => {
    const paths = [...tracked].join("\n");
    const sources = matches(paths, /^(src\/(?:server\/|tools\/|(?!server\/|tools\/))[\w-]+\/)/gm);
    expect(missing(sources, column(0)), "add these to the column Source folders").toEqual([]);
    expect(missing(matches(paths, /^(test\/[\w-]+\/)/gm), column(1)), "add these to the column Tests").toEqual([]);
    expect(matches(paths, /^(test\/[^/\n]+)$/gm), "move these into a folder").toEqual(["test/README.md"]);
    expect(missing(commands.keys(), column(4)), "add these to the column CI steps").toEqual([]);
  });

  test("names only paths, commands and steps that exist", () => {
    const paths = [0, 1, 5].flatMap(column).filter((path) => !path.includes("*"));
    expect(paths.filter((path) => !existsSync(posix.join(root, path)))).toEqual([]);
    const { scripts } = JSON.parse(read("package.json")) as { scripts: object };
    expect(missing(matches(page, /npm run ([\w:-]+)/g), Object.keys(scripts))).toEqual([]);
    expect(missing(column(4), [...commands.keys()])).toEqual([]);
  });

  test("gives each step the suites that it runs, and every file that they quote", () => {
    const omissions = [...commands].flatMap(([step, command]) => {
      const suites = matches(command, /(?:test[:/]|suite |script (?:bench |test:)?)([\w/-]+)/g);
      const folders = suites.flatMap((name) => [`test/${name}/`, `bench/${name}/`, `${name}/`]);
      // One file of each folder that the command names.
      const run = folders.flatMap((folder) => [...tracked].find((path) => path.startsWith(folder)) ?? []);
      const inputs = listed("files_of", step);
      if (new Set(inputs).size >= tracked.size) return [];
      const needed = new Set(listed("files_in 2", step));
      for (const path of needed) for (const quoted of quotedBy(path)) needed.add(quoted);
      // The same scenarios also run on quorate, which covers what a control imports from the product.
      const isControl = !inputs.includes("bin/etcd");
      return missing([...run, ...needed], inputs)
        .filter((path) => !isControl || !/^(src|deploy)\//.test(path))
        .map((path) => `${step}: ${path}`);
    });
    expect(omissions, "add their folders to the column Other inputs").toEqual([]);
  });

  test.each([
    ["soak", "src/raft/raft.ts", true],
    ["soak", ".ci/install-tools", true],
    ["soak", "test/support/process.ts", true],
    ["soak", "bench/scenarios.ts", true],
    ["soak", "sim/main.ts", false],
    ["soak", "src/raft/inflights.test.ts", false],
    ["soak", ".ci/steps", false],
    ["helm-full", "test/README.md", false],
    ["helm-full", "test/backup/restore.test.ts", false],
    ["installation", "README.md", true],
    ["upstream-controls", "scripts/fetch-peers.ts", true],
    ["upstream-controls", "src/raft/raft.ts", false],
    ["a-step-without-a-row", "CONTRIBUTING.md", true],
  ])("%s is invalidated by %s: %s", (step, path, isInput) => {
    expect(listed("files_of", step).includes(path)).toBe(isInput);
  });

  test("lists exactly the QUORATE_* variables of the tests and scripts", () => {
    const grep = (paths: string): string[] =>
      shell(`git grep -ohwE 'QUORATE_[A-Z0-9_]+' -- ${paths}`).trim().split("\n");
    const used = grep(
      "test sim bench scripts .ci .github package.json vitest.config.ts '*.test.ts' ':!*.md' ':!*.txt'",
    );
    const documented = matches(page, /`(QUORATE_\w+)/g);
    // A test of misspelled variables has QUORATE_AUDIT_LOG.
    const product = [...grep("src bin ':!*.test.ts'"), "QUORATE_AUDIT_LOG"];
    expect(missing(used, [...documented, ...product]), "add these to the table of variables").toEqual([]);
    expect(missing(documented, used)).toEqual([]);
  });

  test("the default steps run the tests that stand in for each nightly file", () => {
    const named = matches(read("test/support/nightly-files.ts"), /((?:test|src|sim)\/[\w./-]*\w)/g);
    expect(named.filter((path) => !existsSync(posix.join(root, path)))).toEqual([]);
    expect(named.filter((path) => nightlyFiles.includes(path))).toEqual(nightlyFiles);
  });
});
