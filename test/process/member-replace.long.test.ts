/** `quorate member replace` on real processes is resumable: the command is killed after each line that it prints. */
import { spawn } from "node:child_process";
import { join } from "node:path";
import { expect, test } from "vitest";
import { eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, program, ServerProcess } from "../support/process.ts";

/** Runs the command until it prints a line that no earlier run printed. @returns whether it completed. */
function runForOneLine(args: readonly string[], known: Set<string>): Promise<boolean> {
  const child = spawn(program("quorate"), args, { stdio: ["ignore", "pipe", "pipe"] });
  let [text, errors] = ["", ""];
  child.stderr.on("data", (chunk: Buffer) => (errors += chunk.toString()));
  child.stdout.on("data", (chunk: Buffer) => {
    text += chunk.toString();
    const newLines = text.split("\n").filter((line) => line !== "" && !known.has(line));
    if (newLines.length === 0) return;
    known.add(newLines[0]);
    if (!newLines[0].startsWith("Done")) child.kill("SIGKILL");
  });
  return new Promise((resolve, reject) => {
    child.once("exit", (code, signal) => {
      if (signal === null && code !== 0) reject(new Error(errors));
      else resolve(signal === null);
    });
  });
}

test("a running leader is replaced by a command that is repeatedly killed and restarted", async () => {
  const cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
  let replacement: ServerProcess | undefined;
  try {
    const leader = await cluster.leader();
    const [clientPort, peerPort] = await freePorts(2);
    const peerUrl = `http://127.0.0.1:${peerPort}`;
    const endpoint = `http://127.0.0.1:${clientPort}`;
    const endpoints = cluster.members.map((member) => member.endpoint).join(",");
    const args = ["member", "replace", leader.name, "--with", `m4=${peerUrl}`, `--endpoints=${endpoints}`];
    const lines = new Set<string>();
    for (let isDone = false; !isDone;) {
      isDone = await runForOneLine(args, lines);
      if (replacement !== undefined || ![...lines].some((line) => line.startsWith("Start it now"))) continue;
      const peerUrls = cluster.members.map((member) => member.peerUrl).join(",");
      const flags = [`--join=${peerUrls}`, "--name=m4", `--data-dir=${join(cluster.folder, "m4")}`];
      flags.push(`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`);
      replacement = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port: clientPort, peerUrl });
    }
    expect(await leader.process?.exitWithinTimeout()).toBe(1);
    const remaining = cluster.members.filter((member) => member !== leader);
    await eventually("the remaining members agree on a leader", async () => {
      const statuses = await Promise.all(remaining.map((member) => member.status()));
      expect(new Set(statuses.map(({ leaderId }) => leaderId)).size).toBe(1);
      expect(statuses[0].leaderId).not.toBe(0n);
    });
    const list = [...lines].join("\n");
    expect(list).toMatch(/^Added m4[^]*^Removed /m);
  } finally {
    await replacement?.kill();
    await cluster.close();
  }
});
