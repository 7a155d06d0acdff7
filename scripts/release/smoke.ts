/**
 * npm run smoke -- FOLDER: installs FOLDER/quorate-VERSION.tgz without a registry, and checks that it serves and that its
 * libraries work. It runs on Linux, macOS and Windows.
 */
import assert from "node:assert/strict";
import { existsSync, readFileSync, writeFileSync } from "node:fs";
import { join, resolve } from "node:path";
import { type Command, npm, run, runScript } from "./command.ts";
import { checkServes, onLoopback } from "./serves.ts";
import { currentVersion } from "./version.ts";

const useLibraries = `
import { connect } from "quorate/client";
import { startEtcd } from "quorate/testing";
const etcd = await startEtcd();
const client = await connect({ endpoints: etcd.endpoint, timeoutMs: 60000 });
await client.put("greeting", "hello");
console.log((await client.get("greeting")).value);
await client.close();
await etcd.close();`;

await runScript("smoke", async (project) => {
  if (process.argv.length !== 3) throw new Error("usage: npm run smoke -- FOLDER");
  const version = currentVersion();
  const tarball = resolve(process.argv[2], `quorate-${version}.tgz`);
  if (!existsSync(tarball)) throw new Error(`${tarball} does not exist; \`npm pack\` writes it`);
  writeFileSync(join(project, "package.json"), '{ "private": true }');
  run(npm("install", `--prefix=${project}`, "--offline", "--no-audit", `--cache=${join(project, "cache")}`, tarball));
  const installed = (path: string): string => join(project, "node_modules", "quorate", path);
  const { scripts } = JSON.parse(readFileSync(installed("package.json"), "utf8")) as { scripts?: object };
  assert.equal(scripts, undefined, "the package has scripts");

  // On Windows, npm installs batch files. They need a shell, and terminating that shell would not stop the member.
  const link = (program: string): string => join(project, "node_modules", ".bin", program);
  const commandOf = (program: string): Command =>
    process.platform === "win32" ? [process.execPath, installed(`bin/npm/${program}`)] : [link(program)];
  assert.equal(run([`"${link("quorate")}" --version`], { shell: true }).split("\n")[0], `quorate Version: ${version}`);

  const commit = readFileSync(installed("dist/tools/commit.txt"), "utf8").trim();
  await checkServes(await onLoopback(commandOf, project), commit, project);
  writeFileSync(join(project, "use.mjs"), useLibraries);
  assert.equal(run([process.execPath, join(project, "use.mjs")]), "hello");
  console.log(
    `quorate ${version} (${commit}) serves on ${process.platform} ${process.arch}, Node.js ${process.version}`,
  );
});
