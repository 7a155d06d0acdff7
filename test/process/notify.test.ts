/**
 * `Type=notify`: the messages that a service manager receives on `NOTIFY_SOCKET`, and their sender. The listener looks
 * up the sender after a delay, as systemd does on a busy machine. Before version 246, systemd ignores a message whose
 * sender has exited.
 */
import { spawn, spawnSync, type ChildProcess } from "node:child_process";
import { createInterface } from "node:readline";
import { afterAll, beforeAll, expect, test } from "vitest";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const listenerScript = `
import os, socket, struct, sys, time
s = socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM)
s.setsockopt(socket.SOL_SOCKET, socket.SO_PASSCRED, 1)
s.bind("\\0" + sys.argv[1][1:] if sys.argv[1][0] == "@" else sys.argv[1])
print("listening", flush=True)
while True:
  data, ancillary, _, _ = s.recvmsg(4096, 4096)
  pid = 0
  for _, kind, value in ancillary:
    if kind == socket.SCM_CREDENTIALS: pid = struct.unpack("3i", value)[0]
    elif kind == socket.SCM_RIGHTS: [os.close(fd) for fd in struct.unpack("%di" % (len(value) // 4), value)]
  time.sleep(0.2)
  alive = os.path.exists("/proc/%d/exe" % pid)
  for line in data.decode().split("\\n"): print("alive" if alive else "gone", line, flush=True)
`;

const hasPython = spawnSync("python3", ["--version"]).status === 0;
const title = `a member notifies systemd${hasPython ? "" : " (skipped: the listener needs python3)"}`;

let folder: string;
let listeners: ChildProcess[];
beforeAll(() => {
  folder = temporaryFolder();
  listeners = [];
});
afterAll(() => {
  for (const child of listeners) child.kill("SIGKILL");
  removeFolder(folder);
});

async function listen(address: string): Promise<string[]> {
  const child = spawn("python3", ["-c", listenerScript, address], { stdio: ["ignore", "pipe", "inherit"] });
  listeners.push(child);
  const received: string[] = [];
  createInterface({ input: child.stdout }).on("line", (line) => received.push(line));
  await expect.poll(() => received, { timeout: defaultTimeoutMs }).toContain("listening");
  return received;
}

test.skipIf(!hasPython).each([
  ["a file", (path: string) => path],
  ["an abstract name", (path: string) => `@${path}`],
])(`${title}: socket address is %s`, { timeout: 2 * defaultTimeoutMs }, async (kind, addressOf) => {
  const address = addressOf(`${folder}/${kind.length}.sock`);
  const received = await listen(address);
  const member = await ServerProcess.start({ dataDir: `${folder}/${kind}`, env: { NOTIFY_SOCKET: address } });
  for (const line of ["EXTEND_TIMEOUT_USEC=300000000", "READY=1", "STATUS=Ready to serve client requests"]) {
    await expect.poll(() => received, { timeout: defaultTimeoutMs }).toContain(`alive ${line}`);
  }
  expect(await member.waitForLine("successfully notified init daemon")).toBe(true);
  await member.stop();
  await expect.poll(() => received.join("\n"), { timeout: defaultTimeoutMs }).toContain("STOPPING=1");
});
