/** Produces each fault of a cluster on real processes, and checks that doctor names the right member. The tests run in order. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect, createServer, type Server, type Socket } from "node:net";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, beforeAll, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { freePorts, program } from "../support/process.ts";
import { PasteShell } from "./paste.ts";
import { expectFindings } from "./quick-doctor.ts";
import { expectHealthy, quorate, top } from "./support.ts";

let cluster: TestCluster;
let shell: PasteShell;
let m1: ClusterMember, m2: ClusterMember, m3: ClusterMember;
/** Controls the failpoints of m2. */
let failpointsUrl: string;

beforeAll(async () => {
  // No fault of these tests lasts long enough to cause an election.
  cluster = await TestCluster.bootstrap([undefined, undefined, undefined], ["--election-timeout=2000"]);
  [m1, m2, m3] = cluster.members;
  shell = new PasteShell(cluster.folder);
  await cluster.moveLeader(m1);
});

afterAll(() => cluster.close());

async function restart(member: ClusterMember, env: Record<string, string>): Promise<void> {
  await member.kill();
  cluster.launch(member, { env });
  expect(await member.process?.waitUntilReady()).toBe(true);
}

async function withFailpoint(name: string, terms: string, action: () => Promise<unknown>): Promise<void> {
  expect((await fetch(`${failpointsUrl}/${name}`, { method: "PUT", body: terms })).ok).toBe(true);
  try {
    await action();
  } finally {
    await fetch(`${failpointsUrl}/${name}`, { method: "DELETE" });
  }
}

/** Repeats `fault` until `check` has settled. */
async function during(fault: () => Promise<unknown>, check: Promise<unknown>): Promise<void> {
  const done = new AbortController();
  const settled = check.finally(() => done.abort());
  const repeat = async (): Promise<void> => {
    while (!done.signal.aborted) await fault();
  };
  await Promise.all([repeat(), settled]);
}

test("a healthy cluster yields no warning", async () => {
  const { members, limitations } = await expectHealthy(m1.endpoint);
  expect(members).toMatchObject(["m1", "m2", "m3"].map((name) => ({ name, statistics: "available", lagEntries: 0 })));
  expect(limitations).toEqual([]);
});

test("a paused member is resumed, and stays a member", async () => {
  const { memberId } = await m2.status();
  m2.process?.signal("SIGSTOP");
  const found = await expectFindings("unreachable-member", [{ members: ["m2"] }], m1.endpoint, "--command-timeout=1s");
  await shell.paste(found, "unreachable-member");
  await expectFindings("unreachable-member", [], m1.endpoint);
  expect(await m2.status()).toMatchObject({ memberId });
});

const hasScript = spawnSync("script", ["--version"]).status === 0;

test.skipIf(!hasScript).each([
  ["member replace m2 --with m9=http://127.0.0.1:1", /remove m2/, "n"],
  ["defrag --compaction", /undelete/, ""],
  ["defrag --compaction", /undelete/, "y"],
])("on a terminal, %s asks first", async (words, plan, answer) => {
  const command = `'${program("quorate")}' ${words} --endpoints=${m1.endpoint}`;
  const child = spawn("script", ["--quiet", "--return", "--command", command, join(cluster.folder, "typescript")]);
  onTestFinished(() => void child.kill("SIGKILL"));
  let screen = "";
  child.stdout.on("data", (chunk: Buffer) => (screen += chunk.toString()));
  await eventually("it asks", () => screen.includes("[y/N]"));
  expect(screen).toMatch(plan);
  child.stdin.write(`${answer}\n`);
  expect(await once(child, "close")).toEqual([answer === "y" ? 0 : 1, null]);
  expect(screen.includes("Running compaction")).toBe(answer === "y");
  expect((await withClient(m1.endpoint, (client) => client.call(methods.memberList, {}))).members).toHaveLength(3);
});

test.skipIf(!hasScript)(
  "a script that was started from a terminal is not asked if it redirects output or agrees",
  async () => {
    const defrag = `'${program("quorate")}' defrag --compaction --endpoints=${m1.endpoint}`;
    const write = `'${program("etcdctl")}' put key value --endpoints=${m1.endpoint}`;
    const command = `${write} && ${defrag} | cat && ${write} && QUORATE_YES=1 ${defrag}`;
    const child = spawn("script", ["--quiet", "--return", "--command", command, join(cluster.folder, "typescript")]);
    onTestFinished(() => void child.kill("SIGKILL"));
    let screen = "";
    child.stdout.on("data", (chunk: Buffer) => (screen += chunk.toString()));
    child.stdin.end();
    await once(child, "close");
    expect(screen.match(/\[y\/N]|Running compaction/g)).toEqual(["Running compaction", "Running compaction"]);
  },
);

test("defrag and member print one JSON document", async () => {
  const json = async (...args: string[]): Promise<unknown> =>
    JSON.parse((await quorate(...args, "-w=json", `--endpoints=${m1.endpoint}`)).stdout);
  expect(await json("defrag")).toMatchObject({ members: [{ endpoint: m1.endpoint, result: "defragmented" }] });
  expect(await json("member", "add", "m9=http://127.0.0.1:1", "--dry-run")).toMatchObject({
    isDryRun: true,
    steps: [{ kind: "add" }, { kind: "start" }, { kind: "promote" }],
  });
});

test("a dead member is named, and so is the lost quorum margin", async () => {
  await m2.kill();
  const { findings } = await expectFindings("quorum", [{ severity: "warning", members: ["m2"] }], m1.endpoint);
  expect(findings.filter(({ check }) => check === "unreachable-member")).toMatchObject([
    { summary: "m2 is unreachable" },
  ]);
  const [port] = await freePorts(1);
  failpointsUrl = `http://127.0.0.1:${port}`;
  await restart(m2, { GOFAIL_HTTP: `127.0.0.1:${port}` });
});

test("a slow disk is attributed to its member, and slow writes to its fsync", async () => {
  await cluster.moveLeader(m2);
  await withFailpoint("walBeforeSync", "sleep(600)", async () => {
    const found = expectFindings("slow-disk", [{ members: ["m2"] }], m1.endpoint, "--window=10s");
    const slow = found.then(() => expectFindings("high-latency", [{ severity: "warning" }], m1.endpoint));
    await withClient(m2.endpoint, (client) => during(() => put(client, "/disk/key", "v"), slow));
    await shell.paste(await found, "slow-disk");
    expect(await cluster.leader()).not.toBe(m2);
    expect((await shell.paste(await slow, "high-latency")).output).toContain("/disk/");
  });
  const { slowRequests } = await top(m1.endpoint, "--limit=100");
  const puts = slowRequests.filter(({ prefix }) => prefix?.text === "/disk/");
  expect(puts).not.toEqual([]);
  for (const { member, method, phases } of puts) {
    expect({ member, method }).toEqual({ member: "m2", method: "Put" });
    expect(phases.fsyncMs).toBeGreaterThan(590);
  }
});

test("a member that stops applying lags, and its reads wait for the read index", async () => {
  let read: Promise<unknown> | undefined;
  await withFailpoint("beforeApplyOneEntryNormal", "sleep(700)", async () => {
    const found = expectFindings("lagging-member", [{ members: ["m2"] }], m1.endpoint, "--command-timeout=1s");
    const write = (): Promise<unknown> => withClient(m1.endpoint, (client) => put(client, "/lag/key", "v"));
    await during(() => Promise.all([write(), sleep(200)]), found);
    await shell.paste(await found, "lagging-member");
    await write();
    // The statistics omit doctor's own probes, so an ordinary client reads.
    read = withClient(m2.endpoint, (client) => client.call(methods.range, { key: Buffer.from("/waiting/key") }));
    await sleep(300);
  });
  await read;
  const { slowRequests } = await top(m1.endpoint, "--limit=100");
  const waits = slowRequests.filter(({ member, prefix }) => member === "m2" && prefix?.text === "/waiting/");
  expect(Math.max(...waits.map(({ phases }) => phases.replicationMs))).toBeGreaterThan(100);
  await expectFindings("lagging-member", [], m1.endpoint);
});

test("a throttled member is starved of CPU, and preflight shares the finding", async () => {
  const throttle = async (): Promise<void> => {
    m3.process?.signal("SIGSTOP");
    await sleep(400);
    m3.process?.signal("SIGCONT");
    await sleep(200);
  };
  const found = expectFindings("cpu-starvation", [{ members: ["m3"] }], m1.endpoint, "--window=2s");
  await during(throttle, found);
  expect((await shell.paste(await found, "cpu-starvation")).calls).toContain(`renice -n -10 -p ${m3.process?.pid}`);
  const warned = eventually("preflight warns", async () => {
    const { stdout } = await quorate("preflight", `--endpoints=${m1.endpoint}`, "-w=json");
    const text = "m3 does not get enough CPU time (see quorate doctor)";
    expect(JSON.parse(stdout)).toContainEqual({ verdict: "warn", text });
  });
  await during(throttle, warned);
});

test("a member with a wrong clock is named", async () => {
  const script = join(cluster.folder, "fast-clock.cjs");
  const isWrong = 'require("node:fs").existsSync(__filename)';
  writeFileSync(script, `const { now } = Date; Date.now = () => now() + (${isWrong} ? 30_000 : 0);`);
  shell.standIn("timedatectl", `test "$*" = "set-ntp true" && rm '${script}'`);
  await restart(m2, { NODE_OPTIONS: `--require=${script}` });
  const summary: unknown = expect.stringMatching(/^The clock of m2 is \d\d s fast$/);
  await shell.paste(await expectFindings("clock-drift", [{ members: ["m2"], summary }], m1.endpoint), "clock-drift");
  await expectFindings("clock-drift", [], m1.endpoint);
});

test("frequent elections name the member that lost leadership most often", async () => {
  for (const member of [m3, m1, m3, m2, m3, m1, m3, m1]) await cluster.moveLeader(member);
  const members: unknown = expect.arrayContaining(["m3"]);
  await shell.paste(await expectFindings("frequent-elections", [{ members }], m1.endpoint), "frequent-elections");
});

test("a member with a slow link is named", async () => {
  const [port] = await freePorts(1);
  await m3.kill();
  const relay = await delayingRelay(m3.ports.peer, port, 120);
  try {
    await cluster.start(m3, undefined, [`--listen-peer-urls=http://127.0.0.1:${port}`]);
    await shell.paste(await expectFindings("slow-link", [{ members: ["m3"] }], m1.endpoint), "slow-link");
  } finally {
    await m3.kill();
    relay.close();
  }
  await cluster.start(m3);
});

test("a learner that has caught up is reported with the command that promotes it", async () => {
  const learner = await cluster.join("m4", { isLearner: true });
  const found = await expectFindings("learner", [{ severity: "warning", members: ["m4"] }], m1.endpoint);
  await shell.paste(found, "learner");
  await expectFindings("learner", [], m1.endpoint);
  await eventually("m4 is removed", () => cluster.remove(learner));
  await learner.kill();
});

test("without a quorum doctor and top still work, and a password user gets what /metrics shows", async () => {
  await withClient(m1.endpoint, async (client) => {
    await client.call(methods.userAdd, { name: "root", password: "secret" });
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
  });
  await Promise.all([m2.kill(), m3.kill()]);
  const lost = [{ severity: "critical", members: ["m2", "m3"] }];
  expect(await expectFindings("quorum", lost, m1.endpoint, "--command-timeout=2s")).toMatchObject({ hasQuorum: false });
  expect((await top(m1.endpoint, "--window=1h", "--limit=100")).prefixes.map(({ prefix }) => prefix?.text)).toContain(
    "/lag/",
  );

  await cluster.start(m2);
  await eventually("authentication is on", () =>
    withClient(m1.endpoint, (client) => client.call(methods.authEnable, {})),
  );
  await m2.kill();
  const flags = ["--user=root:secret", "--dial-timeout=1s", "--command-timeout=2s"];
  const summary: unknown = expect.stringContaining("no quorum");
  const { limitations } = await expectFindings("quorum", [{ severity: "critical", summary }], m1.endpoint, ...flags);
  expect(limitations[0]).toContain("Logging in needs a quorum");
});

/** Forwards connections, and delays the bytes of both directions. */
async function delayingRelay(port: number, targetPort: number, delayMs: number): Promise<Server> {
  const forward = (from: Socket, to: Socket): void => {
    from.on("data", (chunk) => setTimeout(() => to.write(chunk), delayMs));
    from.on("close", () => setTimeout(() => to.destroy(), delayMs));
    // "close" follows.
    from.on("error", () => undefined);
  };
  const server = createServer((accepted) => {
    const dialed = connect(targetPort, "127.0.0.1");
    forward(accepted, dialed);
    forward(dialed, accepted);
  });
  await once(server.listen(port, "127.0.0.1"), "listening");
  return server;
}
