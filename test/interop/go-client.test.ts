/**
 * Runs a clientv3 3.6.17 program (`go-client/main.go`) that does what kube-apiserver and controllers do, against
 * upstream etcd and against quorate. The output must be identical.
 */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { afterAll, afterEach, beforeAll, describe, expect, test } from "vitest";
import { TestCluster } from "../support/cluster.ts";
import { defaultTimeoutMs, removeFolder, runAsync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { buildGo, buildMs, hasGo } from "./go-build.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const isSkipped = upstreamEtcd("3.6") === undefined || !hasGo;
const title = titleFor("3.6", `clientv3${hasGo ? "" : " (skipped: Go is not installed)"}`);

describe.skipIf(isSkipped)(title, { timeout: 5 * defaultTimeoutMs }, () => {
  let folder = "";
  let client = "";
  const servers: ServerProcess[] = [];
  let cluster: TestCluster | undefined;

  beforeAll(() => {
    folder = temporaryFolder();
    client = join(folder, "go-client");
    buildGo("go-client", client);
  }, buildMs);
  afterEach(async () => {
    await Promise.all(servers.splice(0).map((server) => server.kill()));
    await cluster?.close();
    cluster = undefined;
  });
  afterAll(() => removeFolder(folder));

  /** The program's output in `mode`, against upstream and against quorate. */
  async function runAgainstBoth(mode: string, args: readonly string[]): Promise<string[][]> {
    const outcomes = [requireUpstreamEtcd("3.6").etcd, undefined].map(async (command, index) => {
      const dataDir = join(folder, `${mode}-${index}`);
      const server = await ServerProcess.start({ dataDir, args, ...(command === undefined ? {} : { command }) });
      servers.push(server);
      const { code, stdout, stderr } = await runAsync(client, [mode, server.endpoint]);
      expect([code, stderr]).toEqual([0, ""]);
      return stdout.split("\n");
    });
    return Promise.all(outcomes);
  }

  test("objects, paginated lists, compactions, leases, watches, locks, maintenance", async () => {
    const [upstream, quorate] = await runAgainstBoth("plain", ["--watch-progress-notify-interval=2s"]);
    expect(quorate).toEqual(upstream);
    expect(quorate.join("\n")).toContain("after a while: progress true");
  });

  test("expired tokens are renewed, and permissions are enforced", async () => {
    const [upstream, quorate] = await runAgainstBoth("auth", ["--auth-token-ttl=2", "--bcrypt-cost=4"]);
    expect(quorate).toEqual(upstream);
  });

  test("a member without a quorum rejects clients that require a leader, and serves the other clients", async () => {
    const printed: string[][] = [];
    for (const command of [requireUpstreamEtcd("3.6").etcd, undefined]) {
      const started = await TestCluster.bootstrap([command, command, command]);
      cluster = started;
      const [survivor, ...killed] = started.members;
      const child = spawn(client, ["leader", survivor.endpoint], { stdio: ["pipe", "pipe", "inherit"] });
      let stdout = "";
      const waitForOutput = (text: string): Promise<void> =>
        new Promise((resolve, reject) => {
          const check = (): void => {
            if (stdout.includes(text)) resolve();
          };
          child.stdout.on("data", check);
          child.once("close", () => reject(new Error(`the program exited:\n${stdout}`)));
          check();
        });
      child.stdout.on("data", (chunk: Buffer) => (stdout += chunk.toString()));
      await waitForOutput("ready");
      for (const member of killed) await member.kill();
      child.stdin.write("\n");
      await waitForOutput("waiting");
      await Promise.all(killed.map((member) => started.start(member, command)));
      child.stdin.write("\n");
      await new Promise((resolve) => child.once("close", resolve));
      printed.push(stdout.split("\n"));
      await started.close();
    }
    expect(printed[1]).toEqual(printed[0]);
    expect(printed[1].join("\n")).toContain("the watch without require-leader sees back");
  });
});
