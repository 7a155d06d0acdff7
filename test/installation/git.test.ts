/** Installation from a git URL. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { examplesOf, Shell } from "./shell.ts";
import { createProject, expectWorkingDependency, expectWorkingPrograms } from "./usage.ts";

test("the manual's commands install from a git URL, into a project and globally", async () => {
  await using shell = new Shell();
  const project = createProject(join(shell.home, "my-project"));
  for (const { command } of examplesOf("docs/install.md", (heading) => heading === "From a git URL"))
    shell.run(command, project);
  await expectWorkingDependency(project);
  await expectWorkingPrograms(shell.globalBin);
  for (const modules of [join(project, "node_modules"), join(shell.globalBin, "../lib/node_modules")])
    expect(shell.run(`cat ${modules}/quorate/dist/tools/commit.txt`)).toBe(shell.run("git rev-parse HEAD"));
  const packed = shell.run("tar -xzOf quorate-*.tgz package/package.json", project);
  expect(JSON.parse(packed)).not.toHaveProperty("scripts");
});

test("npx runs a tool from a git URL", async () => {
  await using shell = new Shell();
  expect(shell.run(`npx --yes --package=git+file://${shell.clone} etcdctl version`, shell.home)).toContain(
    "etcdctl version: 3.",
  );
});

test("a direct global install fails with advice instead of leaving dangling links", async () => {
  await using shell = new Shell();
  expect(() => shell.run(`npm install --global git+file://${shell.clone}`, shell.home)).toThrow("run `npm pack URL`");
});
