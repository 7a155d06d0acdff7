/** How scripts find a member and signal it, and what the first process of a container (pid 1) makes of that. */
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

test("a member without a terminal lives on after a hangup, as nohup wants it, and opens no port for debuggers", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/data` });
  server.signal("SIGHUP");
  await server.waitForLine('"msg":"received signal; ignoring it","signal":"hangup"');
  server.signal("SIGUSR1");
  await server.waitForLine('"signal":"user defined signal 1"');
  await withClient(server.endpoint, async (client) => expect(await get(client, "a")).toBeUndefined());
  expect(await server.stop()).toBe(0);
  expect(server.lines.join("\n")).not.toContain("Debugger listening");
});

test("signals that Go etcd outlives change nothing, and one that comes twice does not cut a stop short", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/data` });
  for (const signal of ["SIGUSR2", "SIGALRM", "SIGVTALRM", "SIGXCPU", "SIGIO", "SIGPWR"] as const)
    server.signal(signal);
  await server.waitForLine('"signal":"user defined signal 2"');
  await withClient(server.endpoint, async (client) => expect(await get(client, "a")).toBeUndefined());
  server.signal("SIGINT");
  await server.waitForLine("received signal; shutting down");
  expect(await server.stop()).toBe(0);
  expect(server.lines.join("\n")).toContain("closed etcd server");
});

test.skipIf(process.platform !== "linux")("the system lists a member as etcd, with its arguments", async () => {
  const server = await ServerProcess.start({ dataDir: `${folder}/my däta` });
  const of = (name: string): string => readFileSync(`/proc/${server.pid}/${name}`, "utf8");
  expect(of("comm")).toBe("etcd\n");
  const words = of("cmdline").split("\0");
  expect(words[0]).toBe(program("etcd"));
  expect(words).toContain(`--data-dir=${folder}/my däta`);
  await server.stop();
});

test("a tool that waits opens no port for debuggers", async () => {
  const [port] = await freePorts(1);
  const watch = spawn(program("etcdctl"), [`--endpoints=127.0.0.1:${port}`, "watch", "a"], {
    stdio: ["ignore", "pipe", "pipe"],
  });
  let text = "";
  watch.stderr.on("data", (chunk: Buffer) => void (text += chunk.toString()));
  const ended = new Promise((resolve) => watch.once("exit", (_code, signal) => resolve(signal)));
  // SigCgt has a bit for each signal that is listened for.
  await eventually("SIGUSR2 is heard", () => {
    const mask = /SigCgt:\s*([0-9a-f]+)/.exec(readFileSync(`/proc/${watch.pid}/status`, "utf8"))?.[1];
    return (BigInt(`0x${mask}`) & (1n << 11n)) !== 0n;
  });
  watch.kill("SIGUSR1");
  watch.kill("SIGUSR2");
  watch.kill("SIGTERM");
  expect(await ended).toBe("SIGTERM");
  expect(text).not.toContain("Debugger");
});

const asFirst = ["--user", "--map-root-user", "--pid", "--fork", "--mount-proc", "--kill-child"];
const canUnshare = spawnSync("unshare", [...asFirst, "true"]).status === 0;

/** The status of a command that runs as pid 1 and gets a signal once it has said so much. */
async function statusAfter(
  signal: NodeJS.Signals,
  awaited: string,
  command: readonly string[],
): Promise<number | null> {
  const outer = spawn("unshare", [...asFirst, ...command], { stdio: ["ignore", "pipe", "pipe"] });
  const ended = new Promise<number | null>((resolve) => outer.once("exit", resolve));
  await new Promise<void>((resolve, reject) => {
    let text = "";
    const read = (chunk: Buffer): void => {
      text += chunk.toString();
      if (text.includes(awaited)) resolve();
    };
    outer.stdout.on("data", read);
    outer.stderr.on("data", read);
    outer.once("exit", () => reject(new Error(`it ended: ${text}`)));
  });
  const [inner] = readFileSync(`/proc/${outer.pid}/task/${outer.pid}/children`, "utf8").split(" ");
  process.kill(Number(inner), signal);
  return ended;
}

test.skipIf(!canUnshare)(
  "as the first process of a container a member stops in order, and a tool at once",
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
