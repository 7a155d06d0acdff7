/** How a member appears in the process list and reacts to signals, also as PID 1 of a container. */
import { spawn, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { afterEach, beforeEach, expect, test } from "vitest";
import { get, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;

beforeEach(() => {
  folder = temporaryFolder();
});

afterEach(() => removeFolder(folder));

test("a member without a terminal survives SIGHUP, as nohup expects, and SIGUSR1 opens no debugger port", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/data` });
  server.signal("SIGHUP");
  expect(await server.waitForLine('"msg":"received signal; ignoring it","signal":"hangup"')).toBe(true);
  server.signal("SIGUSR1");
  expect(await server.waitForLine('"signal":"user defined signal 1"')).toBe(true);
  await withClient(server.endpoint, async (client) => expect(await get(client, "a")).toBeUndefined());
  expect(await server.stop()).toBe(0);
  expect(server.lines.join("\n")).not.toContain("Debugger listening");
});

test("signals that upstream etcd ignores are ignored, and a second signal does not cut a graceful shutdown short", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/data` });
  for (const signal of ["SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGXCPU", "SIGIO", "SIGPWR"] as const)
    server.signal(signal);
  expect(await server.waitForLine('"signal":"user defined signal 2"')).toBe(true);
  await withClient(server.endpoint, async (client) => expect(await get(client, "a")).toBeUndefined());
  server.signal("SIGINT");
  expect(await server.waitForLine("received signal; shutting down")).toBe(true);
  expect(await server.stop()).toBe(0);
  expect(server.lines.join("\n")).toContain("closed etcd server");
});

test.skipIf(process.platform !== "linux")("the system lists a member as etcd, with its arguments", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/my däta` });
  const procFile = (name: string): string => readFileSync(`/proc/${server.pid}/${name}`, "utf8");
  expect(procFile("comm")).toBe("etcd\n");
  const words = procFile("cmdline").split("\0");
  expect(words[0]).toBe(program("etcd"));
  expect(words).toContain(`--data-dir=${folder}/my däta`);
  await server.stop();
});

test("SIGUSR1 opens no debugger port in a running tool", async () => {
  const [port] = await freePorts(1);
  const watch = spawn(program("etcdctl"), [`--endpoints=127.0.0.1:${port}`, "watch", "a"], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  let text = "";
  watch.stderr.on("data", (chunk: Buffer) => void (text += chunk.toString()));
  const ended = new Promise((resolve) => watch.once("exit", (_code, signal) => resolve(signal)));
  // SigCgt has a bit for each signal that has a handler.
  await eventually("SIGUSR2 has a handler", () => {
    const mask = /SigCgt:\s*([0-9a-f]+)/.exec(readFileSync(`/proc/${watch.pid}/status`, "utf8"))?.[1];
    return (BigInt(`0x${mask}`) & (1n << 11n)) !== 0n;
  });
  watch.kill("SIGUSR1");
  watch.kill("SIGUSR2");
  watch.kill("SIGTERM");
  expect(await ended).toBe("SIGTERM");
  expect(text).not.toContain("Debugger");
});

const asPid1 = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
const canUnshare = spawnSync("unshare", [...asPid1, "true"]).status === 0;

/** Runs a command as PID 1, sends `signal` once it has printed `awaited`, and returns its exit status. */
async function statusAfter(
  signal: NodeJS.Signals,
  awaited: string,
  command: readonly string[],
): Promise<number | null> {
  const outer = spawn("unshare", [...asPid1, ...command], { stdio: ["ignore", "pipe", "pipe"] });
  const ended = new Promise<number | null>((resolve) => outer.once("exit", resolve));
  await new Promise<void>((resolve, reject) => {
    let text = "";
    const read = (chunk: Buffer): void => {
      text += chunk.toString();
      if (text.includes(awaited)) resolve();
    };
    outer.stdout.on("data", read);
    outer.stderr.on("data", read);
    outer.once("exit", () => reject(new Error(`the command exited: ${text}`)));
  });
  const [inner] = readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, "utf8").split(" ");
  process.kill(Number(inner), signal);
  return ended;
}

test.skipIf(!canUnshare)(
  "as PID 1 of a container a member shuts down gracefully, and a tool exits immediately",
  async () => {
    const server = await ServerProcess.start({ dataDir: `${folder}/data` });
    await withClient(server.endpoint, (client) => put(client, "a", "1"));
    const watch = [program("etcdctl"), `--endpoints=${server.endpoint}`, "watch", "a", "--rev=1"];
    expect(await statusAfter("SIGINT", "PUT", watch)).toBe(130);
    await server.stop();
    const [client, peer] = await freePorts(2);
    const urls = [`--listen-client-urls=http://127.0.0.1:${client}`, `--listen-peer-urls=http://127.0.0.1:${peer}`];
    const member = [program("etcd"), `--data-dir=${folder}/data`, `--advertise-client-urls=http://127.0.0.1:${client}`];
    expect(await statusAfter("SIGTERM", "ready to serve client requests", [...member, ...urls])).toBe(0);
  },
);
