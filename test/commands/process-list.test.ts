/** No program keeps a secret in /proc/PID/cmdline, which every local user can read, whatever launched it. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { enableAuth } from "../client/support.ts";
import { withClient } from "../support/client.ts";
import {
  freePorts,
  program,
  removeFolder,
  root,
  runAsync,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

const folder = temporaryFolder();
afterAll(() => removeFolder(folder));

/** @returns the listed arguments of a program that has connected to `ADDRESS`, which never responds. */
async function listedWords(command: string, args: readonly string[], env: NodeJS.ProcessEnv = {}): Promise<string> {
  const silent = createServer((socket) => socket.on("error", () => undefined)).listen(0, "127.0.0.1");
  await once(silent, "listening");
  const address = `127.0.0.1:${(silent.address() as AddressInfo).port}`;
  const [client, peer] = await freePorts(2);
  const memberEnv = {
    ETCD_LISTEN_CLIENT_URLS: `http://127.0.0.1:${client}`,
    ETCD_ADVERTISE_CLIENT_URLS: `http://127.0.0.1:${client}`,
    ETCD_LISTEN_PEER_URLS: `http://127.0.0.1:${peer}`,
  };
  const child = spawn(
    command,
    args.map((word) => word.replace("ADDRESS", address)),
    { cwd: folder, stdio: "ignore", env: { PATH: process.env["PATH"], ...memberEnv, ...env } },
  );
  const exited = once(child, "exit");
  onTestFinished(async () => {
    child.kill("SIGKILL");
    await exited;
    silent.close();
  });
  await Promise.race([once(silent, "connection"), exited]);
  expect(child.exitCode).toBeNull();
  return readFileSync(`/proc/${child.pid}/cmdline`, "utf8").replaceAll(address, "ADDRESS").replace(/\0+$/, "");
}

const patient = "--endpoints=ADDRESS --dial-timeout=1m --command-timeout=1m";
const lines = [
  [
    "etcd",
    "--discovery-endpoints=http://ADDRESS -discovery-token SECRET --discovery-user=u --discovery-password=SECRET",
  ],
  ["etcdctl", `${patient} --user root:SECRET user add app:SECRET`],
  ["quorate", `get k --user=root --password SECRET ${patient}`],
] as const;

describe.skipIf(process.platform !== "linux")("the process list", () => {
  const cases = (launchers: readonly string[]) =>
    launchers.flatMap((launcher) => lines.map(([name, line]) => ({ launcher, name, line })));

  async function expectRedacted(command: string, line: string): Promise<void> {
    const listed = await listedWords(command, line.replaceAll("SECRET", "s\u00e9cret word").split(/ (?!word)/));
    expect(listed.split("\0")).toEqual([command, ...line.replaceAll("SECRET", "xxxxx").split(" ")]);
  }

  test.each(cases(["bin", "bin/npm"]))("has no secret of $launcher/$name", ({ launcher, name, line }) =>
    expectRedacted(join(root, launcher, name), line),
  );

  describe("of single executables", () => {
    const buildMsMax = 300_000;
    beforeAll(async () => {
      const args = ["deploy/make-executables.sh", process.execPath, folder, ...lines.map(([name]) => name)];
      const { code, stderr } = await runAsync("sh", args, {}, root, buildMsMax);
      expect(code, stderr).toBe(0);
    }, buildMsMax);

    test.each(lines)("has no secret of %s", (name, line) => expectRedacted(join(folder, name), line));
  });

  test("keeps the last argument after secrets that are shorter than their mask", async () => {
    const args = ["--password=a", "--password=b", "--user=c:d", "get", "k", ...patient.split(" ")];
    const listed = await listedWords(program("etcdctl"), args);
    expect(listed.split("\0").slice(1)).toEqual(["--password=x", "--password=x", "--user=c:x", ...args.slice(3)]);
  });

  test("has no secret if /proc/self/mem is denied", async () => {
    const denial = join(folder, "deny.cjs");
    writeFileSync(
      denial,
      `const fs = require("fs"), { openSync } = fs;
       fs.openSync = (path, ...rest) => openSync(path === "/proc/self/mem" ? folder : path, ...rest);`.replace(
        "folder",
        JSON.stringify(join(folder, "missing")),
      ),
    );
    const [, [name, line]] = lines;
    const listed = await listedWords(program(name), line.split(" "), { NODE_OPTIONS: `--require=${denial}` });
    expect(listed).toBe(`${program(name)} ${line.replaceAll("SECRET", "xxxxx")}`);
  });

  test("is redacted without changing the password that the program uses", async () => {
    const server = await ServerProcess.start({ dataDir: join(folder, "data"), args: ["--bcrypt-cost=4"] });
    onTestFinished(() => server.kill());
    await withClient(server.endpoint, (client) => enableAuth(client, "app/"));
    const args = [`--endpoints=${server.endpoint}`, "--user=root:secret", "user", "add", "new:other"];
    expect(runSync(program("etcdctl"), args).code).toBe(0);
    await withClient(server.endpoint, (client) =>
      client.call(methods.authenticate, { name: "new", password: "other" }),
    );
  });
});
