/** The README's plain `npm pack`, in a fresh clone. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Shell } from "./shell.ts";
import { createProject } from "./usage.ts";

let shell: Shell;
let manifestBefore: string;

/** The time of the last change also shows a change that was undone. */
const manifestState = (): string => shell.run("stat --format='%i %z' package.json; git status --porcelain");

beforeAll(() => {
  shell = new Shell();
  manifestBefore = manifestState();
  shell.run("npm pack");
});

afterAll(() => shell[Symbol.asyncDispose]());

test("the package has no scripts, and installs without a warning about them", () => {
  expect(JSON.parse(shell.run("tar -xzOf quorate-*.tgz package/package.json"))).not.toHaveProperty("scripts");
  const project = createProject(join(shell.home, "project"));
  for (const options of ["--global", `--save-dev --prefix ${project}`])
    expect(shell.run(`npm install ${options} ./quorate-*.tgz 2>&1`)).not.toMatch(/install.scripts/);
});

test("it serves, and logs the clone's commit", () => {
  expect(shell.run("npm run smoke -- .")).toContain(`(${shell.run("git rev-parse HEAD").trim()}) serves`);
});

test("it is the same when it is built again, which a repeated release relies on", () => {
  shell.run("mkdir ../again && rm -r dist && npm pack --pack-destination ../again && cmp quorate-*.tgz ../again/*");
});

test.each(["prepare", "postpack"])("a pack that is killed in %s leaves package.json unchanged", async (script) => {
  const { child, ended } = await shell.start("npm pack --pack-destination ..", new RegExp(`> quorate@\\S+ ${script}`));
  process.kill(-(child.pid as number), "SIGKILL");
  expect(await ended).toBeNull();
  expect(manifestState()).toBe(manifestBefore);
});
