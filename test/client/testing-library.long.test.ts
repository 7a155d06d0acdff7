/** `quorate/testing` as an installed package, loaded by Node.js, by test runners and by tsc. */
import { cpSync, mkdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type RunResult, program, removeFolder, root, runAsync, temporaryFolder } from "../support/process.ts";

/** The examples run several test runners sequentially. */
const examplesMs = 240_000;

let project: string;

beforeAll(() => {
  program("etcd"); // Throws if the project is not built.
  project = temporaryFolder();
  const modules = join(project, "node_modules");
  // Copied, because the target of a symlink is not treated as an installed package.
  for (const part of ["package.json", "dist/library"]) {
    cpSync(join(root, part), join(modules, "quorate", part), { recursive: true });
  }
  mkdirSync(join(modules, ".bin"));
  for (const name of ["vitest", "etcd3", "@types"]) symlinkSync(join(root, "node_modules", name), join(modules, name));
  symlinkSync(join(root, "node_modules", "vitest", "vitest.mjs"), join(modules, ".bin", "vitest"));
});

afterAll(() => removeFolder(project));

function node(...args: string[]): Promise<RunResult> {
  return runAsync(process.execPath, args, { HOME: project });
}

test("every example in the reference page runs unchanged", { timeout: examplesMs }, async () => {
  const page = join(root, "docs", "reference", "testing-library.md");
  const { code, stdout, stderr } = await node(join(root, "scripts", "page-examples.ts"), page, project);
  expect(stderr).toBe("");
  expect(code).toBe(0);
  expect(stdout.match(/: works$/gm)?.length).toBeGreaterThanOrEqual(4);
});

const leaks = {
  "an etcd with a watch and a lease that is renewed": `
    const etcd = await startEtcd();
    await etcd.client.watch("k");
    await etcd.client.lease(60);
    await etcd.client.put("k", "v");`,
  "a cluster that has lost quorum, and a watch on it": `
    const cluster = await startCluster();
    await cluster.client.watch("k");
    await cluster.client.put("k", "v");
    for (const member of cluster.members.slice(1)) cluster.crash(member);`,
  "a public client with a lock and a watch": `
    const client = await (await startCluster()).connect();
    await client.lock("job", { ttlSeconds: 2 });
    await client.watch("k");`,
  "an etcd that has hashed a password": `
    const { endpoint } = await startEtcd();
    const response = await fetch(endpoint + "/v3/auth/user/add", { method: "POST", body: '{"name":"a","password":"b"}' });
    if (!response.ok) throw new Error(await response.text());`,
  "a call that never gets a response": `
    const etcd = await startEtcd();
    etcd.crash();
    etcd.client.get("k").catch(() => undefined);`,
};

test.concurrent.each(Object.entries(leaks))("the process exits without closing %s", async (_, text) => {
  const name = join(project, `${text.length}.mjs`);
  writeFileSync(name, `import { startCluster, startEtcd } from "quorate/testing";${text}\nconsole.log("done");\n`);
  expect(await node(name)).toEqual({ code: 0, stdout: "done\n", stderr: "" });
});

test.concurrent.each([
  ["mjs", 'import { startEtcd } from "quorate/testing"; import * as errors from "quorate/client";'],
  ["cjs", 'const { startEtcd } = require("quorate/testing"), errors = require("quorate/client");'],
])(
  "in a .%s file, a public client keeps the process alive while awaited, with quorate/client's errors",
  async (type, imports) => {
    const name = join(project, `public-client.${type}`);
    writeFileSync(
      name,
      `${imports}
    (async () => {
      const etcd = await startEtcd();
      const { client } = etcd;
      const watch = await client.watch("k");
      await client.put("k", "v", { lease: await client.grantLease(1) });
      for await (const { type } of watch) if (type === "delete") break;
      console.log((await client.get("k", { revision: 99 }).catch((error) => error)) instanceof errors.EtcdError);
      const { signal } = await client.lease(2);
      etcd.crash();
      if (!signal.aborted) await new Promise((resolve) => signal.addEventListener("abort", resolve));
      console.log(signal.reason instanceof errors.LeaseLostError);
    })();`,
    );
    expect(await node(name)).toEqual({ code: 0, stdout: "true\ntrue\n", stderr: "" });
  },
);

/** `npm run test:installation` covers the older module resolution modes, with a TypeScript version that supports them. */
test("has type declarations for ESM, CommonJS and bundlers", async () => {
  const text = `
    import { startCluster, startEtcd, type TestEtcd } from "quorate/testing";
    import type { Client, Entry } from "quorate/client";
    export async function use(): Promise<string> {
      const etcd: TestEtcd = await startEtcd({ flags: ["--max-request-bytes=1024"] });
      const entry: Entry | undefined = await etcd.client.get("k");
      const client: Client = await etcd.connect({ timeoutMs: 1000 });
      // @ts-expect-error: the member sets the endpoints.
      await etcd.connect({ endpoints: [] });
      await etcd.close();
      // @ts-expect-error: unknown options are type errors.
      await startEtcd({ nothing: 1 });
      return entry?.value + (await (await startCluster()).waitForLeader()).name;
    }`;
  const files = ["use.ts", "use.mts", "use.cts"].map((name) => join(project, name));
  for (const file of files) writeFileSync(file, text);
  const tsc = join(root, "node_modules", "typescript", "bin", "tsc");
  const modes = [
    ["nodenext", "--module", "nodenext"],
    ["bundler", "--module", "preserve"],
  ];
  for (const [resolution, ...mode] of modes) {
    const flags = [
      "--noEmit",
      "--strict",
      "--skipLibCheck",
      "false",
      "--target",
      "es2020",
      "--types",
      "",
      "--ignoreConfig",
    ];
    const { stdout } = await node(tsc, ...flags, "--moduleResolution", resolution, ...mode, ...files);
    expect(stdout, resolution).toBe("");
  }
});
