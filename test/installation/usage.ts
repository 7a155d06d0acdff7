/** What every installation must be able to do. */
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { join } from "node:path";
import { expect } from "vitest";
import { ConsoleProcess } from "../support/console-process.ts";
import { eventually } from "../support/eventually.ts";
import {
  freePorts,
  defaultTimeoutMs,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

/** No HOME, no writable working directory and, if possible, a user that owns nothing. */
const unprivileged = {
  cwd: "/",
  env: { PATH: process.env["PATH"] },
  ...(process.getuid?.() === 0 ? { uid: 65_534, gid: 65_534 } : {}),
};

function execute(program: string, ...args: string[]): string {
  return execFileSync(program, args, { ...unprivileged, encoding: "utf8", stdio: "pipe", timeout: defaultTimeoutMs });
}

/** Starts a member from the folder `bin`, uses each tool, and stops the member gracefully. */
export async function expectWorkingPrograms(bin: string): Promise<void> {
  expect(execute(join(bin, "quorate"), "--version")).toContain("etcd Version: 3.");
  const folder = temporaryFolder();
  chmodSync(folder, 0o777);
  const [client, peer] = (await freePorts(2)).map((port) => `http://127.0.0.1:${port}`);
  const urls = [
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ];
  const member = spawn(join(bin, "etcd"), [`--data-dir=${folder}/data`, "--log-level=error", ...urls], {
    ...unprivileged,
    stdio: "inherit",
  });
  const exited = once(member, "exit");
  const etcdctl = (...args: string[]): string => execute(join(bin, "etcdctl"), `--endpoints=${client}`, ...args);
  try {
    await eventually("a write succeeds", () => etcdctl("put", "greeting", "hello"));
    expect(etcdctl("get", "greeting", "--print-value-only")).toBe("hello\n");
    etcdctl("snapshot", "save", `${folder}/snapshot.db`);
    execute(join(bin, "etcdutl"), "snapshot", "restore", `${folder}/snapshot.db`, `--data-dir=${folder}/restored`);
    await expectS3Client(bin);
    await using served = await ConsoleProcess.run(join(bin, "quorate"), ["console", `--endpoints=${client}`]);
    expect((await served.request({ path: "/main.js", method: "GET" })).body).toContain("No key selected");
    expect((await served.call("list")).total).toBeGreaterThan(0);
    if (process.platform === "linux") expect(readFileSync(`/proc/${member.pid}/comm`, "utf8")).toBe("etcd\n");
  } finally {
    member.kill("SIGTERM");
    await exited;
    removeFolder(folder);
  }
  expect(member.exitCode).toBe(0);
}

/** The AWS SDK is a separate bundle, which both programs must find. */
async function expectS3Client(bin: string): Promise<void> {
  const server = createServer((_, response) => response.writeHead(403).end("<Error><Code>AccessDenied</Code></Error>"));
  await once(server.listen(0, "127.0.0.1"), "listening");
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const env = { AWS_ACCESS_KEY_ID: "key", AWS_SECRET_ACCESS_KEY: "secret", AWS_EC2_METADATA_DISABLED: "true" };
  const folder = temporaryFolder();
  const args = ["--quorate-backup-url=s3://bucket", `--quorate-backup-s3-endpoint=${endpoint}`];
  const member = await ServerProcess.launch({ command: join(bin, "etcd"), dataDir: join(folder, "data"), args, env });
  try {
    const list = await runAsync(
      join(bin, "quorate"),
      ["backup", "list", "--dir=s3://bucket", `--s3-endpoint=${endpoint}`],
      env,
    );
    expect(list.stderr).toContain("AccessDenied (HTTP 403)");
    expect(await member.waitForLine("AccessDenied (HTTP 403)")).toBe(true);
  } finally {
    await member.kill();
    server.close();
    removeFolder(folder);
  }
}

/** The body of an async function that has `startEtcd` and `connect` in scope. */
export const greeting = `
  const etcd = await startEtcd();
  const client = await connect({ endpoints: etcd.endpoint, timeoutMs: ${defaultTimeoutMs} });
  await etcd.client.put("greeting", "hello");
  const lock = await client.lock("reader");
  for await (const { value } of await client.list({ prefix: "greet" })) console.log(value);
  await lock.release();
  await client.close();`;

export const importStatements =
  'import { startEtcd } from "quorate/testing";\nimport { connect } from "quorate/client"';

export function createProject(folder: string): string {
  mkdirSync(folder);
  writeFileSync(join(folder, "package.json"), '{ "private": true }');
  return folder;
}

/** Uses the programs and the libraries of a project that depends on quorate. */
export async function expectWorkingDependency(project: string): Promise<void> {
  await expectWorkingPrograms(join(project, "node_modules", ".bin"));
  const imports = {
    "use.mjs": importStatements,
    "use.cjs": 'const { startEtcd } = require("quorate/testing"), { connect } = require("quorate/client")',
  };
  for (const [name, statement] of Object.entries(imports)) {
    writeFileSync(join(project, name), `${statement};\n(async () => {${greeting}})();\n`);
    expect(execute(process.execPath, join(project, name))).toBe("hello\n");
  }
}
