/** The check of every installation: start a member, put, get, restart, get, snapshot. It runs on Linux, macOS and Windows. */
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, mkdtempSync, openSync, readFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import { attempt, type Command, run } from "./command.ts";

export interface Installation {
  /** Starts the member, each time on the same data directory. */
  readonly etcd: Command;
  /** Connects to that member. */
  readonly etcdctl: Command;
  readonly etcdutl: Command;
  /** A path that etcdctl can write and etcdutl can read. */
  readonly snapshot: string;
}

/** A prefix for `etcd` in a chroot. `buildah run` would answer SIGTERM by killing it, so the member is signaled directly. */
export const printingPid: Command = ["sh", "-c", 'echo "pid $$" && exec "$@"', "sh"];

const startTimeoutMs = 120_000;
const stopTimeoutMs = 60_000;
const pollMs = 200;
/** The programs would take settings from these variables. */
const env = Object.fromEntries(Object.entries(process.env).filter(([name]) => !name.startsWith("ETCD")));

async function freeUrls(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const urls = servers.map((server) => `http://127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return urls;
}

/** A member on free ports of the loopback interface. @param folder - for its data, as the programs see it. */
export async function onLoopback(commandOf: (program: string) => Command, folder: string): Promise<Installation> {
  const [client, peer] = await freeUrls(2);
  const flags = [
    `--data-dir=${join(folder, "data")}`,
    `--listen-client-urls=${client}`,
    `--advertise-client-urls=${client}`,
    `--listen-peer-urls=${peer}`,
    `--initial-advertise-peer-urls=${peer}`,
  ];
  return {
    etcd: [...commandOf("etcd"), ...flags],
    etcdctl: [...commandOf("etcdctl"), `--endpoints=${client}`],
    etcdutl: commandOf("etcdutl"),
    snapshot: join(folder, "snapshot.db"),
  };
}

/** Runs `use` while the member serves, and then stops the member. */
async function withMember({ etcd, etcdctl }: Installation, logPath: string, use: () => void): Promise<void> {
  // A pipe could fill up while this process waits for a tool.
  const log = openSync(logPath, "w");
  const member = spawn(etcd[0], etcd.slice(1), { env, stdio: ["ignore", log, log] });
  closeSync(log);
  await once(member, "spawn");
  const exited = once(member, "exit");
  const isRunning = (): boolean => member.exitCode === null && member.signalCode === null;
  try {
    const deadline = Date.now() + startTimeoutMs;
    while (!attempt([...etcdctl, "endpoint", "health"], { env }).succeeded) {
      await sleep(pollMs);
      assert.ok(isRunning(), "the member exited before it served");
      assert.ok(Date.now() < deadline, `the member did not serve within ${startTimeoutMs} ms`);
    }
    use();
  } finally {
    const pid = readFileSync(logPath, "utf8").match(/(?<=^pid )\d+$/m)?.[0];
    if (pid === undefined) member.kill("SIGTERM");
    else if (isRunning()) process.kill(Number(pid), "SIGTERM");
    const timer = setTimeout(() => member.kill("SIGKILL"), stopTimeoutMs);
    await exited;
    clearTimeout(timer);
  }
  // Windows has no SIGTERM: the process is terminated, so the restart is a crash recovery.
  if (process.platform !== "win32") assert.equal(member.exitCode, 0, "the member did not shut down gracefully");
}

/** @param commit - what the member must log as its commit. @throws {Error} with the server log. */
export async function checkServes(installation: Installation, commit: string, scratch: string): Promise<void> {
  const { etcdutl, snapshot } = installation;
  const logPath = join(mkdtempSync(join(scratch, "log-")), "etcd.log");
  const etcdctl = (...args: string[]): string =>
    run([...installation.etcdctl, "--command-timeout=60s", ...args], { env });
  const checkValue = (): void => assert.equal(etcdctl("get", "greeting", "--print-value-only"), "hello");
  try {
    await withMember(installation, logPath, () => {
      assert.equal(etcdctl("put", "greeting", "hello"), "OK");
      checkValue();
    });
    await withMember(installation, logPath, () => {
      checkValue();
      etcdctl("snapshot", "save", snapshot);
    });
    const status = run([...etcdutl, "snapshot", "status", snapshot, "--write-out=json"], { env });
    assert.equal((JSON.parse(status) as { revision: number }).revision, 2, "the snapshot has the wrong revision");
    const logged = /"quorate-commit":"(.*?)"/.exec(readFileSync(logPath, "utf8"))?.[1];
    assert.equal(logged, commit, `the member logs the commit ${logged} instead of ${commit}`);
  } catch (error) {
    throw new Error(`${messageOf(error)}\nThe server log of the last start:\n${readFileSync(logPath, "utf8")}`, {
      cause: error,
    });
  }
}
