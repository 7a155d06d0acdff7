/**
 * A load balancer in front of a quorate cluster, as in the Kubernetes guide: haproxy forwards connections to members
 * that report ready. etcdctl and a watch use it while the members are killed one at a time.
 */
import { spawn, type ChildProcess } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, externalProgram, program, runAsync } from "../support/process.ts";

const haproxy = externalProgram("haproxy");
const skipped = haproxy === undefined ? " (skipped: node scripts/fetch-peers.ts haproxy installs it)" : "";

const children: ChildProcess[] = [];
let cluster: TestCluster | undefined;
afterEach(async () => {
  for (const child of children.splice(0)) child.kill("SIGKILL");
  await cluster?.close();
});

/** The health check uses /readyz, not just an open port. */
function configuration(port: number, members: TestCluster["members"]): string {
  return [
    "global",
    "  maxconn 1000",
    "defaults",
    "  mode tcp",
    "  timeout connect 5s",
    "  timeout client 60s",
    "  timeout server 60s",
    "  option redispatch",
    "listen etcd",
    `  bind 127.0.0.1:${port}`,
    "  balance roundrobin",
    "  option httpchk GET /readyz",
    ...members.map(
      ({ name, ports }) =>
        `  server ${name} 127.0.0.1:${ports.client} check inter 200ms fall 1 rise 1 on-marked-down shutdown-sessions`,
    ),
    "",
  ].join("\n");
}

async function startBalancer(members: TestCluster["members"], folder: string): Promise<string> {
  const [port] = await freePorts(1);
  const file = join(folder, "haproxy.cfg");
  writeFileSync(file, configuration(port, members));
  children.push(spawn(haproxy!, ["-db", "-f", file], { stdio: "ignore" }));
  return `http://127.0.0.1:${port}`;
}

/** Lines that a running `etcdctl watch` has printed. */
function watchThrough(endpoint: string, key: string): string[] {
  const lines: string[] = [];
  const args = [`--endpoints=${endpoint}`, "watch", "--rev=1", key];
  const child = spawn(program("etcdctl"), args, { stdio: ["ignore", "pipe", "ignore"] });
  children.push(child);
  let rest = "";
  child.stdout.on("data", (chunk: Buffer) => {
    rest += chunk.toString();
    const parts = rest.split("\n");
    rest = parts.pop() ?? "";
    lines.push(...parts);
  });
  return lines;
}

describe.skipIf(haproxy === undefined)(`behind a load balancer${skipped}`, () => {
  test("etcdctl works and a watch receives every event once and in order while each member is killed in turn", async () => {
    cluster = await TestCluster.bootstrap([undefined, undefined, undefined]);
    const { members, folder } = cluster;
    const endpoint = await startBalancer(members, folder);
    const etcdctl = (...args: string[]) => runAsync(program("etcdctl"), [`--endpoints=${endpoint}`, ...args]);
    const put = (value: string): Promise<void> =>
      eventually(`${value} is written`, async () => {
        // A failed put may have been applied, so write only if the value is absent.
        const { stdout } = await etcdctl("get", "k", "--print-value-only");
        if (stdout === `${value}\n`) return;
        expect(await etcdctl("put", "k", value, "--command-timeout=10s")).toMatchObject({ code: 0, stdout: "OK\n" });
      });

    await put("0");
    const lines = watchThrough(endpoint, "k");
    const values: string[] = ["0"];
    await cluster.step("the watch begins", () => eventually("an event", async () => expect(lines).toContain("0")));
    for (const member of members) {
      await cluster.step(`the cluster works without ${member.name}`, async () => {
        await member.kill();
        for (const value of ["down", "still-down"]) {
          values.push(`${member.name}-${value}`);
          await put(values.at(-1)!);
        }
        expect(await etcdctl("endpoint", "health")).toMatchObject({ code: 0 });
      });
      await cluster.step(`${member.name} restarts`, async () => {
        await cluster!.start(member);
        values.push(`${member.name}-back`);
        await put(values.at(-1)!);
      });
    }
    await cluster.step("the watch has received every event", () =>
      eventually("all events", async () => {
        expect(lines.filter((line) => line !== "PUT" && line !== "k")).toEqual(values);
      }),
    );
  });
});
