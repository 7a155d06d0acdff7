/** What `npm run package` writes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { quorateVersion } from "../../src/embed/version.ts";
import { expectManual } from "../support/manual.ts";
import { examplesOf, Shell } from "./shell.ts";
import { createProject, expectWorkingDependency, expectWorkingPrograms } from "./usage.ts";

const title = `quorate-${quorateVersion}`;
let shell: Shell;

const released = (suffix: string): string => join(shell.clone, "release", title + suffix);

beforeAll(() => {
  shell = new Shell();
  for (const { command } of examplesOf("docs/install.md", (heading) => heading === "Release files")) shell.run(command);
});

afterAll(() => shell[Symbol.asyncDispose]());

function componentsOf(path: string): string[] {
  const { components } = JSON.parse(readFileSync(path, "utf8")) as { components: { name: string; version: string }[] };
  return components.map(({ name, version }) => `${name} ${version}`);
}

test("the unpacked archive works", async () => {
  shell.run(`tar -xzf ${released(".tar.gz")}`, shell.home);
  await expectWorkingPrograms(join(shell.home, title, "bin"));
  expectManual(join(shell.home, title));
});

test("npm installs the archive without a registry", async () => {
  const project = createProject(join(shell.home, "project"));
  shell.run(`npm install --offline --cache ../empty-cache ${released(".tar.gz")}`, project);
  await expectWorkingDependency(project);
});

test("every file has a checksum", () => {
  const files = shell.run("cd release; find * -type f ! -name SHA256SUMS | sort");
  expect(shell.run("cut -c 67- release/SHA256SUMS | sort")).toBe(files);
});

test("the SBOM lists every bundled library", () => {
  const bundled = shell.run("cat dist/THIRD-PARTY-LICENSES.txt").match(/^\S+ \d+\.\d+\.\S+(?= \()/gm) ?? ["none found"];
  expect(componentsOf(released(".cdx.json"))).toEqual(expect.arrayContaining(bundled));
});

describe.skipIf(process.platform !== "linux")("the single executables", () => {
  const executables = (): string => released(`-linux-${process.arch}`);

  test("work", () => expectWorkingPrograms(executables()));

  test("come with the manual", () => expectManual(executables()));

  test("embed Node.js 26 or newer, which their SBOM lists", () => {
    const [, version = ""] = /node(\d\S+)/.exec(shell.run("PATH= ./etcd --version", executables())) ?? [];
    expect(Number.parseInt(version)).toBeGreaterThanOrEqual(26);
    expect(componentsOf(join(executables(), "sbom.cdx.json"))).toContain(`node ${version}`);
  });

  test("take the working directory, environment and time from the run, not from their snapshot", () => {
    const run = (command: string): string => shell.run(`${command} 2>&1 || true`, shell.home);
    shell.run("echo text >relative.pem", shell.home);
    const get = `${executables()}/etcdctl get key --endpoints=127.0.0.1:0 --command-timeout=1ms`;
    expect(run(`ETCDCTL_CACERT=relative.pem ${get}`)).toContain("relative.pem: no certificate in this file");
    const before = Date.now();
    expect(Date.parse(/"ts":"(.*?)"/.exec(run(get))?.[1] ?? "")).toBeGreaterThanOrEqual(before);
  });

  test("pass the launchers' tests of signals, nohup and systemd", () => {
    // Without a terminal they cannot rule out nohup; see src/cli/shared/hangup.ts.
    const tests = "test/process/{signals,hangup,notify}.test.ts --testNamePattern='^(?!without nohup)'";
    expect(shell.run(`QUORATE_BIN=${executables()} NO_COLOR=1 npx vitest run ${tests}`)).toMatch(
      /Test Files +3 passed/,
    );
  });
});
