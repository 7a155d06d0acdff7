/** `quorate member add` with authentication enabled. A learner issues no tokens, but the command must still query it. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { connect } from "../support/client.ts";
import {
  freePorts,
  defaultTimeoutMs,
  program,
  removeFolder,
  runAsync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";

test("the command detects that the learner has started", async () => {
  const folder = temporaryFolder();
  const servers: ServerProcess[] = [];
  try {
    const first = await ServerProcess.start({ dataDir: join(folder, "m1"), args: ["--bcrypt-cost=4"] });
    servers.push(first);
    const client = connect(first.endpoint);
    await client.call(methods.userAdd, { name: "root", password: "pw" }, { timeoutMs: defaultTimeoutMs });
    await client.call(methods.userGrantRole, { user: "root", role: "root" }, { timeoutMs: defaultTimeoutMs });
    await client.call(methods.authEnable, {}, { timeoutMs: defaultTimeoutMs });
    client.close();
    const [port, peerPort] = await freePorts(2);
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const args = ["member", "add", `m2=${peerUrl}`, `--endpoints=${first.endpoint}`, "--user=root:pw"];
    const added = await runAsync(program("quorate"), [...args, "--wait=1s"]);
    expect(added.stderr).toContain("m2 has not been started yet");
    const clientUrl = `http://127.0.0.1:${port}`;
    const flags = [`--join=${first.peerUrl}`, "--name=m2", `--data-dir=${join(folder, "m2")}`];
    flags.push(`--listen-client-urls=${clientUrl}`, `--advertise-client-urls=${clientUrl}`);
    const second = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port, peerUrl });
    servers.push(second);
    expect(await second.waitUntilReady(), second.lines.join("\n")).toBe(true);
    const waited = await runAsync(program("quorate"), [...args, "--wait=2s"]);
    expect([waited.code, waited.stderr]).toEqual([
      1,
      expect.stringMatching(/m2 has been caught up for \ds; run the same/),
    ]);
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
    removeFolder(folder);
  }
});
