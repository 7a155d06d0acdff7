/** `quorate space` against a built member. */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type RunResult, program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
  await withClient(server.endpoint, async (client) => {
    for (let node = 0; node < 80; node++) await put(client, `/registry/minions/node-${node}`, "n".repeat(1_000));
    for (let pod = 0; pod < 10; pod++) await put(client, `/registry/pods/default/web-${pod}`, "p".repeat(1_500));
    for (let renewal = 0; renewal < 20; renewal++) await put(client, "/registry/leases/kube-system/lead", "l");
    await put(client, "\x1b[2J\x07", "w".repeat(4_000));
  });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

function space(...args: string[]): RunResult {
  return runSync(program("quorate"), ["space", ...args], { env: { ETCDCTL_ENDPOINTS: server.endpoint } });
}

/** The JSON report without the fields that vary between runs. */
function dataOf({ stdout }: RunResult): unknown {
  const varying = ["endpoint", "bytesPerMinute", "minutesUntilFull", "size", "free", "volumeFree"];
  return JSON.parse(stdout, (key, value: unknown) => (varying.includes(key) ? undefined : value));
}

test("the first line names the largest prefix, and control characters in keys are escaped", () => {
  const { code, stdout, stderr } = space("--limit=2");
  expect(code, stderr).toBe(0);
  expect(stderr).toBe("");
  expect(stdout).toMatch(/^80 % is \/registry\/minions\/\n/);
  expect(stdout).toMatch(/^\/registry\/minions\/ +\d\d % +86 kB +0 B +80 /m);
  expect(stdout).toMatch(/^\/registry\/pods\/default\/ /m);
  expect(stdout).toMatch(/^"\\x1b\[2J\\a" +4\.0 kB$/m);
  expect(stdout).toMatch(/^\/registry\/leases\/kube-system\/lead +19 +\d/m);
  // eslint-disable-next-line no-control-regex -- asserts that there are no control characters
  expect(stdout).toMatch(/^[\n\x20-\x7e]+$/);
});

test("the metrics name the largest prefixes, with valid labels", async () => {
  const lines = await usageMetrics();
  expect(lines).toContain('quorate_usage_prefix_keys{prefix="/registry/minions/"} 80');
  expect(lines.filter((line) => line.startsWith("quorate_usage_live_bytes"))).toEqual([
    expect.stringMatching(/ 1\d{5}$/),
  ]);
});

test("the figures survive a kill, and a compaction removes the history", async () => {
  const before = dataOf(space("-w=json"));
  expect(before).toMatchObject([{ keys: 92, oldRevisions: 19, volume: expect.any(Number) as unknown }]);
  await server.kill();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
  expect(dataOf(space("-w=json"))).toEqual(before);
  await withClient(server.endpoint, (client) => client.call(methods.compact, { revision: 112n, physical: true }));
  expect(dataOf(space("-w=json"))).toMatchObject([{ keys: 92, oldRevisions: 0, history: 0, mostRevisedKeys: [] }]);
});

test("with authentication only root may read usage, and the metrics name no prefixes", async () => {
  const as = (user: string): RunResult => space(`--user=${user}:secret`);
  await withClient(server.endpoint, async (client) => {
    await addUser(client, "root");
    await addUser(client, "guest");
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
    await client.call(methods.authEnable, {});
  });
  expect(as("root").stdout).toContain("/registry/minions/");
  const denied = as("guest");
  expect(denied.code).toBe(1);
  expect(denied.stdout).toBe("");
  expect(denied.stderr).toContain("etcdserver: permission denied");
  expect((await usageMetrics()).filter((line) => line.includes("prefix="))).toEqual([]);
});

async function usageMetrics(): Promise<string[]> {
  const text = await (await fetch(`${server.endpoint}/metrics`)).text();
  return text.split("\n").filter((line) => line.startsWith("quorate_usage_"));
}

async function addUser(client: Client, name: string): Promise<void> {
  await client.call(methods.userAdd, { name, password: "secret" });
}
