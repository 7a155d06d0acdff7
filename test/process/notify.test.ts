/** `Type=notify`: the messages on `NOTIFY_SOCKET`. By default, systemd accepts them only from the main process. */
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
    await expect.poll(() => received, { timeout: defaultTimeoutMs }).toContain(`${member.pid} ${line}`);
  }
  expect(await member.waitForLine("successfully notified init daemon")).toBe(true);
  await member.stop();
  await expect.poll(() => received.join("\n"), { timeout: defaultTimeoutMs }).toContain("STOPPING=1");
  expect(member.lines.filter((line) => !line.startsWith("{") || line.includes("ExperimentalWarning"))).toEqual([]);
});

test.runIf(process.platform === "linux").each([
  ["is missing", "missing.sock", "no such file or directory"],
  ["has too long a path", "s".repeat(200), "invalid argument"],
])("a member serves, and logs the reason, if the socket %s", async (kind, name, reason) => {
  const member = await ServerProcess.start({
    dataDir: `${folder}/${kind}`,
    env: { NOTIFY_SOCKET: `${folder}/${name}` },
  });
  onTestFinished(() => member.kill());
  expect(await member.waitForLine(`sendto: ${reason}`)).toBe(true);
});
