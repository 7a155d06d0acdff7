/** The README's commands, as printed, in fresh clones. */
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { root } from "../support/process.ts";
import { examplesOf, type Job, lacksRoot, Shell } from "./shell.ts";
import { createProject, expectWorkingDependency, expectWorkingPrograms, greeting, importStatements } from "./usage.ts";

const underJsdom = `
const { startCluster, startEtcd } = require("quorate/testing");
test.each([startEtcd, startCluster, () => startEtcd({ dataDir: "jsdom.etcd" })])("%#", async (start) => {
  expect(typeof document).toBe("object");
  jest.useFakeTimers();
  const etcd = await start();
  await etcd.client.put("grüße", "hello", { lease: await etcd.client.grantLease(60) });
  await etcd.client.put(Uint8Array.of(97), Uint8Array.of(98));
  expect((await Array.fromAsync(await etcd.client.list({ prefix: "" }))).map(({ key }) => key)).toStrictEqual(["a", "grüße"]);
  const status = await new Promise((resolve) =>
    require("node:http")
      .request((etcd.endpoint ?? etcd.leader().endpoint) + "/v3/auth/user/add", { method: "POST", agent: false }, (response) => resolve(response.resume().statusCode))
      .end('{"name":"ann","password":"secret"}'),
  );
  expect(status).toBe(200);
  const client = await require("quorate/client").connect({ endpoints: etcd.endpoint ?? etcd.members.map((member) => member.endpoint) });
  const lock = await client.lock("jsdom");
  expect((await client.get(Uint8Array.of(97))).value).toBe("b");
  await client.close();
  expect(lock.signal.aborted).toBe(true);
  const connected = await etcd.connect();
  expect((await connected.get("a")).value).toBe("b");
  await etcd.client.compact(3);
  await expect(connected.get("a", { revision: 1 })).rejects.toBeInstanceOf(require("quorate/client").CompactedError);
  await etcd.close();
}, 60000);`;

describe("the Install section", () => {
  let shell: Shell;
  let project: string;

  beforeAll(() => {
    shell = new Shell();
    project = createProject(join(shell.home, "my-project"));
    for (const { command, output } of examplesOf("README.md", (heading) => heading === "Install")) {
      expect(shell.run(command), command).toContain(output);
    }
    // The installations must not depend on the clone's build.
    shell.run("rm -rf dist node_modules");
    shell.run("npm install jest jest-environment-jsdom mocha vitest etcd3 typescript@5 @types/node@26", project);
  });

  afterAll(() => shell[Symbol.asyncDispose]());

  test("installs the programs globally", () => expectWorkingPrograms(shell.globalBin));

  test("adds the package to a project", () => expectWorkingDependency(project));

  test("the manual's examples work with every test runner", () => {
    const printed = shell.run(`node scripts/page-examples.ts docs/reference/testing-library.md "${project}"`);
    expect(printed).not.toContain("skipped");
  });

  test("the README's test passes", () => {
    const [, code, name] = /^```js\n(\/\/ (\S+)\n[^]*?)^```$/m.exec(readFileSync(join(root, "README.md"), "utf8"))!;
    writeFileSync(join(project, name), code);
    expect(shell.run(`node --test ${name}`, project)).toContain("pass 1");
  });

  test("the libraries work in Jest with jsdom", () => {
    writeFileSync(join(project, "jsdom.test.js"), underJsdom);
    expect(JSON.parse(shell.run("npx jest --json --env=jsdom jsdom.test.js", project))).toMatchObject({
      numPassedTests: 3,
    });
  });

  test.each([
    ["node10", "commonjs"],
    ["node16", "node16"],
  ])("TypeScript 5 finds the types with %s resolution", (resolution, module) => {
    writeFileSync(join(project, "types.ts"), `${importStatements};\nvoid (async () => {${greeting}})();\n`);
    const flags = `--noEmit --strict --types node --moduleResolution ${resolution} --module ${module}`;
    expect(shell.run(`npx tsc ${flags} types.ts`, project)).toBe("");
  });
});

test.skipIf(lacksRoot)("the commands of the other sections work, and SIGTERM stops the servers", async () => {
  await using shell = new Shell();
  await shell.isolateNetwork();
  // CI itself runs these in a fresh clone.
  const runByCi = ["npm test", "npm run check"];
  const servers: Job[] = [];
  for (const { command, output } of examplesOf("README.md", (heading) => heading !== "Install")) {
    if (/^npm start|local-cluster/.test(command))
      servers.push(await shell.start(command, /ready to serve client requests|Ctrl-C stops/));
    else if (!runByCi.includes(command)) expect(shell.run(command), command).toContain(output);
  }
  expect(servers).not.toEqual([]);
  for (const { child, ended, output } of servers) {
    child.kill("SIGTERM");
    expect(await ended, output()).toBe(0);
  }
});
