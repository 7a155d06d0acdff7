// npm run test:installation [-- WAYS]: installs quorate in each way that the README names, outside of the checkout, and does the main
// job with what is there: start a member, write and read, start an etcd inside a test, by import and by require, and with each test
// runner. Needs the npm registry.
import { spawn, spawnSync } from "node:child_process";
import { chmodSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { pathToFileURL } from "node:url";
import { runPage } from "./page-examples.mjs";
import { root } from "./setup.mjs";

/** A git address is installed with all that builds it, which takes minutes on a busy machine. */
const limitMs = 900_000;
const readyMs = 60_000;

/** A user that owns nothing, when we may become one. */
const stranger = process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {};

/** Without HOME, and in a folder that is nobody's. */
const bare = { cwd: "/", env: { PATH: process.env.PATH }, ...stranger };

function execute(command, args, options = {}) {
  const result = spawnSync(command, args, { encoding: "utf8", timeout: limitMs, ...options });
  if (result.error) throw result.error;
  if (result.status !== 0)
    throw new Error(`${command} ${args.join(" ")}: status ${result.status}\n${result.stdout}${result.stderr}`);
  return result.stdout;
}

function expectText(text, expected) {
  if (!text.includes(expected)) throw new Error(`expected ${JSON.stringify(expected)} in ${JSON.stringify(text)}`);
}

function freePort() {
  return new Promise((resolve) => {
    const server = createServer();
    server.listen(0, "127.0.0.1", () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });
}

/** Starts the member, writes and reads with the tools, and stops it in order. @param bin - folder of the programs. */
async function useMember(bin, scratch) {
  expectText(execute(join(bin, "quorate"), ["--version"], bare), "etcd Version: 3.");
  const dataDir = mkdtempSync(join(scratch, "data-"));
  if (stranger.uid !== undefined) execute("chown", [`${stranger.uid}:${stranger.gid}`, dataDir]);
  const [client, peer] = [`http://127.0.0.1:${await freePort()}`, `http://127.0.0.1:${await freePort()}`];
  const flags = [
    `--data-dir=${join(dataDir, "x")}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
  ];
  flags.push(
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
    `--initial-cluster=default=${peer}`,
  );
  const member = spawn(join(bin, "etcd"), flags, { stdio: ["ignore", "ignore", "pipe"], ...bare });
  const ended = new Promise((resolve) => member.once("exit", (code, signal) => resolve(signal ?? code)));
  let log = "";
  const ready = new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`not ready in time\n${log}`)), readyMs);
    member.stderr.on("data", (chunk) => {
      log += chunk;
      if (!log.includes("ready to serve client requests")) return;
      clearTimeout(timer);
      resolve();
    });
    void ended.then((how) => reject(new Error(`the member ended with ${how}\n${log}`)));
  });
  try {
    await ready;
    const tool = (...args) => execute(join(bin, "etcdctl"), [`--endpoints=${client}`, ...args], bare);
    expectText(tool("put", "greeting", "hello"), "OK");
    expectText(tool("get", "greeting", "--print-value-only"), "hello");
  } finally {
    member.kill("SIGTERM");
  }
  const how = await ended;
  if (how !== "SIGTERM" && how !== 0) throw new Error(`the member ended with ${how}\n${log}`);
}

const inATest = `
  const etcd = await startEtcd();
  await etcd.client.put("greeting", "hello");
  console.log(await etcd.client.get("greeting"));
`;

/** An etcd inside a program, which then ends by itself although nobody has stopped the member. */
function useInTests(folder) {
  writeFileSync(join(folder, "by-import.mjs"), `import { startEtcd } from "quorate/testing";\n${inATest}`);
  writeFileSync(
    join(folder, "by-require.cjs"),
    `const { startEtcd } = require("quorate/testing");\n(async () => {${inATest}})();\n`,
  );
  for (const name of ["by-import.mjs", "by-require.cjs"]) {
    expectText(execute(process.execPath, [join(folder, name)], { ...bare, timeout: readyMs }), "hello");
  }
}

/** The examples of the page about it, and its types for the TypeScript that still knows the older ways to find them. */
function useWithRunners(folder) {
  const tools = ["jest", "mocha", "vitest", "etcd3", "typescript@5", "@types/node@20"];
  execute("npm", ["install", "--no-audit", "--no-fund", ...tools], { cwd: folder });
  runPage(join(root, "docs", "reference", "testing-library.md"), folder);
  writeFileSync(
    join(folder, "types.ts"),
    `import { startEtcd } from "quorate/testing";\nvoid (async () => {${inATest}})();\n`,
  );
  for (const [resolution, module] of Object.entries({ node10: "commonjs", node16: "node16" })) {
    const mode = ["--moduleResolution", resolution, "--module", module];
    const tsc = join(folder, "node_modules", ".bin", "tsc");
    execute(tsc, ["--noEmit", "--strict", "--types", "node", ...mode, "types.ts"], { cwd: folder });
  }
}

/** An empty project outside of the checkout, with the package of that name or address installed. */
async function installAndUse(scratch, name, ...what) {
  const folder = join(scratch, name);
  mkdirSync(folder);
  writeFileSync(join(folder, "package.json"), JSON.stringify({ name, private: true }));
  execute("npm", ["install", "--no-audit", "--no-fund", ...what], { cwd: folder });
  await useMember(join(folder, "node_modules", ".bin"), scratch);
  useInTests(folder);
  return folder;
}

const gitAddress = `git+${pathToFileURL(root).href}`;

const ways = {
  "npm pack": async (scratch) => {
    const [{ filename }] = JSON.parse(execute("npm", ["pack", "--json", "--pack-destination", scratch], { cwd: root }));
    useWithRunners(await installAndUse(scratch, "from-pack", join(scratch, filename)));
  },
  "git address": (scratch) => installAndUse(scratch, "from-git", gitAddress),
  npx: (scratch) => {
    const version = execute("npx", ["--yes", `--package=${gitAddress}`, "etcdctl", "version"], { cwd: scratch });
    expectText(version, "etcdctl version: 3.");
  },
  "npm run package": async (scratch) => {
    execute("npm", ["run", "package"], { cwd: root });
    const release = join(root, "release");
    const files = readdirSync(release);
    const archive = files.find((name) => name.endsWith(".tar.gz"));
    execute("tar", ["-xzf", join(release, archive), "-C", scratch]);
    await useMember(join(scratch, archive.replace(/\.tar\.gz$/, ""), "bin"), scratch);
    await installAndUse(scratch, "from-archive", join(release, archive));
    const executables = files.find((name) => !name.endsWith(".tar.gz"));
    if (executables !== undefined) await useMember(join(release, executables), scratch);
  },
};

const wanted = process.argv.slice(2);
const chosen = Object.entries(ways).filter(([name]) => wanted.length === 0 || wanted.includes(name));
if (chosen.length === 0) throw new Error(`there are these ways: ${Object.keys(ways).join(", ")}`);

const scratch = mkdtempSync(join(tmpdir(), "quorate-installation-"));
chmodSync(scratch, 0o755);
let failed = 0;
for (const [name, use] of chosen) {
  const started = performance.now();
  try {
    await use(scratch);
    console.log(`${name}: works (${Math.round((performance.now() - started) / 1000)} s)`);
  } catch (error) {
    failed++;
    console.log(`${name}: ${error.stack}`);
  }
}
rmSync(scratch, { recursive: true, force: true });
console.log(`${chosen.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
