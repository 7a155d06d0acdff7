/** A long-running tool under `nohup` survives the loss of its terminal. */
import { spawn, spawnSync } from "node:child_process";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { program, removeFolder, root, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: `${folder}/data` });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

/** Starts an `etcdctl watch`, which runs until it gets a signal. */
function startWatch(wrapper: readonly string[], launcher = program("etcdctl")) {
  const [command, ...args] = [...wrapper, launcher, `--endpoints=${server.endpoint}`, "watch", "a", "--rev=1"];
  // Without nohup the command would kill itself with SIGHUP, and the watch would exit because its command failed.
  const job = wrapper.length === 0 ? [] : ["--", "sh", "-c", "kill -HUP $$; echo the command survived"];
  const child = spawn(command, [...args, ...job], { stdio: ["ignore", "pipe", "ignore"] });
  const watch = {
    text: "",
    signal: (name: NodeJS.Signals) => child.kill(name),
    ended: new Promise((resolve) => child.once("exit", (_code, signal) => resolve(signal))),
  };
  child.stdout.on("data", (chunk: Buffer) => void (watch.text += chunk.toString()));
  return watch;
}

test("under nohup a watch and the commands that it runs survive SIGHUP", async () => {
  await withClient(server.endpoint, (client) => put(client, "a", "1"));
  const watch = startWatch(["nohup"]);
  await eventually("the first event", () => watch.text.includes("the command survived"));
  watch.signal("SIGHUP");
  await withClient(server.endpoint, (client) => put(client, "a", "2"));
  await eventually("the second event", () => watch.text.split("the command survived").length === 3);
  watch.signal("SIGTERM");
  expect(await watch.ended).toBe("SIGTERM");
});

test("npm's launcher, which has no shell, also survives SIGHUP under nohup", async () => {
  await withClient(server.endpoint, (client) => put(client, "a", "1"));
  const watch = startWatch(["nohup"], join(root, "bin", "npm", "etcdctl"));
  await eventually("the first event", () => watch.text.includes("the command survived"));
  watch.signal("SIGHUP");
  await withClient(server.endpoint, (client) => put(client, "a", "after the signal"));
  await eventually("the second event", () => watch.text.includes("after the signal"));
  watch.signal("SIGTERM");
  expect(await watch.ended).toBe("SIGTERM");
});

test("under nohup a missing program is reported as upstream reports it", () => {
  const { stderr } = runSync("nohup", [program("etcdctl"), `--endpoints=${server.endpoint}`, "lock", "b", "missing"]);
  expect(stderr).toContain('exec: "missing": executable file not found in $PATH');
});

test("without nohup SIGHUP terminates the watch", async () => {
  await withClient(server.endpoint, (client) => put(client, "a", "1"));
  const watch = startWatch([]);
  await eventually("an event", () => watch.text.includes("PUT"));
  watch.signal("SIGHUP");
  expect(await watch.ended).toBe("SIGHUP");
});

test("the launcher does not leak QUORATE_HANGUP into the environment of a command", () => {
  const args = [`--endpoints=${server.endpoint}`, "lock", "a", "env"];
  expect(runSync(program("etcdctl"), args).stdout).not.toContain("QUORATE_HANGUP");
  // An inherited value is also removed when SIGHUP is not ignored.
  const nested = `trap - HUP; exec "$0" "$@"`;
  const { stdout } = spawnSync("sh", ["-c", nested, program("etcdctl"), ...args], {
    encoding: "utf8",
    env: { ...process.env, QUORATE_HANGUP: "ignored" },
  });
  expect(stdout).toContain("ETCD_LOCK_KEY");
  expect(stdout).not.toContain("QUORATE_HANGUP");
});
