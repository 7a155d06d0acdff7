/**
 * When stdout is a closed pipe or a full disk, the programs behave as upstream's: they print no error, and completed
 * writes are kept.
 */
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

/**
 * @param command - a bash command line. Programs are called by name, and `full COMMAND` runs one with a stdout that
 * cannot be written.
 */
function shell(command: string) {
  const names = (["etcd", "etcdctl", "etcdutl", "quorate"] as const).map(
    (name) => `${name}() { '${program(name)}' "$@"; }`,
  );
  // A file size limit simulates a full disk without root or a separate file system.
  const script = `${names.join("\n")}\nout=unwritable; full() { (ulimit -f 0; "$@" >$out); }\n${command}`;
  return runSync("bash", ["--norc", "-c", script], { cwd: folder, env: { ETCDCTL_ENDPOINTS: server.endpoint } });
}

/** The writer was terminated by SIGPIPE, which a shell reports as 141. */
const closedPipe = { code: 141, stdout: "", stderr: "" };

test.each([
  "etcdctl put k piped",
  "etcdctl get '' --prefix",
  "etcdctl --help",
  "etcdctl member list -w json",
  "etcdutl --help",
  "etcd --version",
  "quorate --help",
  "quorate defrag",
  "quorate nonsense 2>&1",
  "etcdctl nonsense 2>&1",
])("%s | true", (command) => {
  expect(shell(`${command} | true; exit \${PIPESTATUS[0]}`)).toMatchObject(closedPipe);
});

test("a watch exits when its reader closes the pipe", () => {
  const command = `for value in $(seq 100); do etcdctl put w $value; done >$out & writer=$!
    etcdctl watch w | head -n 1; ended=\${PIPESTATUS[0]}; kill $writer; exit $ended`;
  expect(shell(command)).toMatchObject({ code: 141, stdout: "PUT\n", stderr: "" });
});

test("stdout on a full disk does not change the exit code", () => {
  expect(shell("full etcdctl put k stored")).toMatchObject({ code: 0, stderr: "" });
  expect(shell("etcdctl get k --print-value-only")).toMatchObject({ stdout: "stored\n" });
  expect(shell("full etcdctl get k && cat $out")).toMatchObject({ code: 0, stdout: "", stderr: "" });
  expect(shell("full etcdctl get k -w nonsense").code).toBe(4);
  expect(shell("full etcdutl --help")).toMatchObject({ code: 0, stderr: "" });
  expect(shell("full quorate --version")).toMatchObject({ code: 0, stderr: "" });
});
