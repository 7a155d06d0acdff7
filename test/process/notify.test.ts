/**
 * `Type=notify`: the messages that a service manager receives on `NOTIFY_SOCKET`, and their sender. The listener looks
 * up the sender after a delay, as systemd does on a busy machine. Before version 246, systemd ignores a message whose
 * sender has exited.
 */
import { spawnSync } from "node:child_process";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { listenForNotifications } from "../support/notify-listener.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const hasPython = spawnSync("python3", ["--version"]).status === 0;
const title = `a member notifies systemd${hasPython ? "" : " (skipped: the listener needs python3)"}`;

let folder: string;
beforeAll(() => {
  folder = temporaryFolder();
});
afterAll(() => removeFolder(folder));

test.skipIf(!hasPython).each([
  ["a file", (path: string) => path],
  ["an abstract name", (path: string) => `@${path}`],
])(`${title}: socket address is %s`, { timeout: 2 * defaultTimeoutMs }, async (kind, addressOf) => {
  const address = addressOf(`${folder}/${kind.length}.sock`);
  const received = await listenForNotifications(address, onTestFinished);
  const member = await ServerProcess.start({ dataDir: `${folder}/${kind}`, env: { NOTIFY_SOCKET: address } });
  for (const line of ["EXTEND_TIMEOUT_USEC=300000000", "READY=1", "STATUS=Ready to serve client requests"]) {
    await expect.poll(() => received, { timeout: defaultTimeoutMs }).toContain(`alive ${line}`);
  }
  expect(await member.waitForLine("successfully notified init daemon")).toBe(true);
  await member.stop();
  await expect.poll(() => received.join("\n"), { timeout: defaultTimeoutMs }).toContain("STOPPING=1");
});
