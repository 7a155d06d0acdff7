/** Both libraries of the installed package on the oldest supported Node.js, Bun and Deno. */
import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { defaultTimeoutMs, root } from "../support/process.ts";
import { Project } from "./application.ts";

/** `tool` is a name of .ci/install-tools. */
const runtimes = [
  { tool: "node-26", program: "node", run: [], runTests: ["--test"], testModule: "node:test" },
  { tool: "bun", program: "bun", run: [], runTests: ["test", `--timeout=${defaultTimeoutMs}`], testModule: "bun:test" },
  {
    tool: "deno",
    program: "deno",
    run: ["run", "--allow-net", "--allow-read", "--allow-env", "--allow-sys"],
    runTests: ["test", "--allow-all", "--no-check"],
    testModule: "node:test",
  },
];

const testingSuite = (testModule: string): string => `
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync } from "node:fs";
import { test } from "${testModule}";
import { connect } from "quorate/client";
import { startCluster, startEtcd } from "quorate/testing";

test("in memory, never closed", async () => {
  const etcd = await startEtcd();
  const client = await connect({ endpoints: etcd.endpoint, timeoutMs: ${defaultTimeoutMs} });
  await client.put("key", "value");
  etcd.crash();
  await etcd.restart();
  assert.equal((await client.get("key")).value, "value");
  await client.close();
  assert.equal((await (await fetch(etcd.endpoint + "/health")).json()).health, "true");
  console.log("passed: memory");
});

test("on disk", async () => {
  const dataDir = mkdtempSync("etcd-");
  const etcd = await startEtcd({ dataDir });
  assert.equal(spawnSync("flock", ["-xn", dataDir + "/member/snap/db", "true"]).status, 1);
  // Enough writes to start the WAL writer thread.
  for (let count = 1; count <= 200; count++) await etcd.client.put("key", String(count));
  await etcd.stop();
  await etcd.restart();
  assert.equal((await (await etcd.connect()).get("key")).value, "200");
  await etcd.close();
  console.log("passed: disk");
});

for (const options of [{}, { clock: "manual", seed: 1 }]) {
  test("cluster " + JSON.stringify(options), async () => {
    const cluster = await startCluster({ size: 3, ...options });
    const run = (promise) => (options.clock === "manual" ? cluster.run(promise) : promise);
    await run(cluster.client.put("key", "value"));
    cluster.crash(await run(cluster.waitForLeader()));
    assert.equal((await run(cluster.client.get("key"))).value, "value");
    await cluster.close();
    console.log("passed: cluster");
  });
}
`;

const project = new Project();

beforeAll(async () => {
  execFileSync("bash", [join(root, ".ci/install-tools"), ...runtimes.map(({ tool }) => tool)], { stdio: "inherit" });
  await project.install();
});
afterAll(() => project[Symbol.asyncDispose]());

describe.each(runtimes)("$tool", ({ tool, program, run, runTests, testModule }) => {
  const path = join(root, "node_modules/.cache/tools", tool, "bin", program);

  test("runs the application", () => project.expectWorkingApplication(path, ...run, "application.mjs"));

  test("runs tests that use quorate/testing", async () => {
    project.write(`${tool}.test.mjs`, testingSuite(testModule));
    const output = await project.run(path, ...runTests, `./${tool}.test.mjs`);
    expect(output.match(/(?<=passed: )\w+/g)).toEqual(["memory", "disk", "cluster", "cluster"]);
  });
});
