/**
 * Upstream etcdctl's watches, locks and elections continue when the leader it is connected to shuts down. (With
 * upstream members and authentication, an election observer may exit with `leader changed`.)
 */
import { type ChildProcess, spawn } from "node:child_process";
import { describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const root = { user: "root", password: "root" };

class EtcdctlProcess {
  output = "";
  readonly #child: ChildProcess;

  constructor(endpoints: readonly string[], withAuth: boolean, ...args: string[]) {
    const user = withAuth ? ["--user=root:root"] : [];
    const { etcdctl } = requireUpstreamEtcd("3.6");
    this.#child = spawn(etcdctl, [`--endpoints=${endpoints.join()}`, ...user, ...args], {
      stdio: ["ignore", "pipe", "pipe"],
    });
    for (const stream of [this.#child.stdout, this.#child.stderr]) {
      stream?.on("data", (chunk: Buffer) => (this.output += chunk.toString()));
    }
  }

  get state(): string {
    return this.#child.exitCode === null ? "runs" : `ended with ${this.#child.exitCode}: ${this.output}`;
  }

  kill(): void {
    this.#child.kill("SIGKILL");
  }
}

/** @returns the state of each etcdctl process after the leader has stopped. */
async function observe(withAuth: boolean): Promise<Record<string, string>> {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  const tools: Record<string, EtcdctlProcess> = {};
  try {
    const leader = await cluster.leader();
    if (withAuth) {
      await withClient(leader.endpoint, async (client) => {
        await client.call(methods.userAdd, { name: "root", password: "root" });
        await client.call(methods.userGrantRole, { user: "root", role: "root" });
        await client.call(methods.authEnable, {});
      });
    }
    const followers = cluster.members.filter((member) => member !== leader).map(({ endpoint }) => endpoint);
    const write = (key: string): Promise<unknown> =>
      withClient(followers[0], (client) => put(client, key, "v"), withAuth ? root : undefined);
    const endpoints = [leader.endpoint, ...followers];
    // A member accepts a token slightly later than the member that issued it, so etcdctl may have to be restarted.
    const start = (name: string, text: string, ...args: string[]): Promise<void> =>
      eventually(`${name} runs`, async () => {
        tools[name]?.kill();
        const tool = new EtcdctlProcess(endpoints, withAuth, ...args);
        tools[name] = tool;
        await eventually(`etcdctl prints ${text}`, async () => {
          if (tool.state === "runs") expect(tool.output).toContain(text);
        });
        expect(tool.state).toBe("runs");
      });
    await write("w/before");
    await start("watch", "w/before", "watch", "--prefix", "w/", "--rev=1");
    await start("lock", "mutex/", "lock", "mutex");
    await start("campaign", "office/", "elect", "office", "me");
    await start("observer", "me", "elect", "--listen", "office");
    await leader.stop();
    await eventually("the remaining members accept writes", () => write("w/after"));
    await eventually("the watch continues", async () => {
      if (tools["watch"]?.state === "runs") expect(tools["watch"].output).toContain("w/after");
    });
    return Object.fromEntries(Object.entries(tools).map(([name, { state }]) => [name, state]));
  } finally {
    for (const tool of Object.values(tools)) tool.kill();
    await cluster.close();
  }
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "the leader stops"), () => {
  test.each([false, true])("with authentication %s", async (withAuth) => {
    const runs = "runs";
    expect(await observe(withAuth)).toEqual({ watch: runs, lock: runs, campaign: runs, observer: runs });
  });
});
