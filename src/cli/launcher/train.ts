/**
 * node dist/tools/train.cjs: writes complete compile caches for this Node.js, by running the programs against a temporary
 * member on the loopback interface. The build, the image and the single executables use it.
 */
import { fork } from "node:child_process";
import { once } from "node:events";
import { accessSync, constants, mkdtempSync, rmSync } from "node:fs";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageOf } from "../../base/errors.ts";
import { CachedBundle, type ProgramBundle } from "./compile-cache.ts";

const self = import.meta.filename;
const timeoutMs = 300_000;

/** In a child process. */
function runProgram(name: string): void {
  const bundle = join(self, "..", `${name}.cjs`);
  process.argv.splice(1, 2, name);
  // Stops a member on Windows too, which has no SIGTERM.
  process.on("disconnect", () => process.exit(0));
  (new CachedBundle(bundle).load(createRequire(bundle), true) as ProgramBundle).main();
}

/** @param whileServing - for a member, which is stopped afterwards. */
async function run(args: readonly string[], whileServing?: (address: string) => Promise<void>): Promise<void> {
  const env = { PATH: process.env["PATH"], LD_LIBRARY_PATH: process.env["LD_LIBRARY_PATH"] };
  const child = fork(self, args, { env, execArgv: [], stdio: ["ignore", "ignore", "pipe", "ipc"] });
  const exited = once(child, "exit");
  let log = "";
  const serving = new Promise<string>((resolve) => {
    child.stderr?.on("data", (chunk) => {
      log += String(chunk);
      const address = /"serving client traffic securely".*"address":"(.+?)"/.exec(log)?.[1];
      if (address !== undefined) resolve(address);
    });
  });
  const address = await Promise.race([serving, exited]);
  if (typeof address === "string") await whileServing?.(address).finally(() => child.disconnect());
  await exited;
  if (child.exitCode !== 0) throw new Error(`${args.join(" ")} failed:\n${log}`);
}

async function train(dataDir: string): Promise<void> {
  // The programs would fall back to this user's cache folder, which a service does not read.
  accessSync(join(self, ".."), constants.W_OK);
  const url = "https://127.0.0.1:0";
  const urlFlags = ["listen-client", "advertise-client", "listen-peer", "initial-advertise-peer"];
  const member = [
    "etcd",
    `--data-dir=${dataDir}`,
    "--peer-auto-tls",
    ...urlFlags.map((name) => `--${name}-urls=${url}`),
  ];
  const [cert, key] = ["cert.pem", "key.pem"].map((name) => join(dataDir, "fixtures", "client", name));
  const etcdctl = (address: string, ...args: string[]): Promise<void> => {
    const timeouts = ["dial", "command"].map((name) => `--${name}-timeout=${timeoutMs}ms`);
    return run([
      "etcdctl",
      `--endpoints=https://${address}`,
      `--cacert=${cert}`,
      `--cert=${cert}`,
      `--key=${key}`,
      ...timeouts,
      ...args,
    ]);
  };
  await run([...member, "--auto-tls"], (address) => etcdctl(address, "put", "key", "value"));
  await run([...member, `--cert-file=${cert}`, `--key-file=${key}`], async (address) => {
    await etcdctl(address, "endpoint", "health");
    await etcdctl(address, "get", "key");
  });
  await run(["etcdutl", "version"]);
  await run(["quorate", "--version"]);
}

if (process.send !== undefined) runProgram(process.argv[2]);
else {
  const dataDir = mkdtempSync(join(tmpdir(), "quorate-train-"));
  const fail = (error: unknown): void => {
    console.error(`cannot write the compile caches: ${messageOf(error)}`);
    process.exit(1);
  };
  process.once("exit", () => rmSync(dataDir, { recursive: true, force: true }));
  setTimeout(() => fail(new Error("timed out")), timeoutMs).unref();
  train(dataDir).catch(fail);
}
