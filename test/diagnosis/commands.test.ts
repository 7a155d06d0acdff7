/** `quorate top` and `quorate doctor` against one built member. The findings are tested in the long tests. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { parseTar } from "nanotar";
import { afterAll, beforeAll, expect, test } from "vitest";
import { program } from "../../src/cli/quorate/program.ts";
import { httpGet } from "../../src/cli/shared/http-get.ts";
import { program as etcdctl } from "../../src/cli/etcdctl/program.ts";
import { methods } from "../../src/client/methods.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import { NodeClock } from "../../src/platform/node/clock.ts";
import { bytes, connect, put, withClient } from "../support/client.ts";
import { program as programPath, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { runInProcess } from "../support/command-line.ts";
import { doctor, NamedClient, quorate, top } from "./support.ts";

const hostileAgent = "evil\x9b2J\xff";
const hostileKey = "/\x1b[2J\u202e/\x07/key";
const onlyText = /^[\n\x20-\x7e]+$/;
let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
});

afterAll(async () => {
  await server.kill();
  removeFolder(folder);
});

test("top attributes requests, bytes, errors and watchers to clients, methods and prefixes", async () => {
  const client = new NamedClient(server.endpoint, "scheduler/1.0");
  const pods = { key: bytes("/registry/pods/"), rangeEnd: bytes("/registry/pods0") };
  try {
    const watch = client.open(methods.watch, { createRequest: pods });
    await new Promise((resolve) => watch.once("data", resolve));
    // Larger than the transactions that the member copies.
    const requestPut = { key: bytes("/registry/pods/default/web"), value: bytes("v".repeat(10_000)) };
    for (let count = 0; count < 3; count++) await client.call(methods.txn, { success: [{ requestPut }] });
    await client.call(methods.range, pods);
    await client.call(methods.range, { ...pods, revision: 999n });
    await client.call(methods.range, { key: bytes("/registry/pods") });
    const report = await top(server.endpoint, "--sort=bytes", "--window=1h");
    const rows = report.requests.filter((row) => row.client?.userAgent === "scheduler/1.0");
    const kB = (size: number): number => Math.round(size / 1000);
    expect(
      rows
        .map((row) => [
          row.method,
          row.prefix?.text,
          row.requests,
          row.errors,
          kB(row.receivedBytes),
          kB(row.sentBytes),
        ])
        .sort((one, other) => String(one[0]).localeCompare(String(other[0]))),
    ).toEqual([
      ["Range (list)", "/registry/pods/", 2, 1, 0, 10],
      ["Range (revision probe)", "/registry/pods", 1, 0, 0, 0],
      ["Txn", "/registry/pods/", 3, 0, 30, 0],
      ["Watch", "/registry/pods/", 1, 0, 0, 30],
    ]);
    const identity = { user: "", address: "127.0.0.1", userAgent: "scheduler/1.0" };
    expect(report.clients[0]).toMatchObject({ client: identity, requests: 7 });
    expect(report.watchers).toMatchObject([{ client: identity, watchers: 1, slowWatchers: 0 }]);
    const limited = await top(server.endpoint, "--limit=1", "--window=1h");
    expect(limited.methods).toMatchObject([{}, { isOther: true }]);
    expect(limited.methods[0].requests + limited.methods[1].requests).toBe(limited.total.requests);
  } finally {
    client.close();
  }
});

test("a client's user agent and keys stay text in the terminal", async () => {
  const client = new NamedClient(server.endpoint, hostileAgent);
  await client.call(methods.put, { key: bytes(hostileKey) });
  client.close();
  const { stdout } = await quorate("top", "--once", "--limit=100", `--endpoints=${server.endpoint}`);
  expect(stdout).toMatch(/evil\\x9b2J\\xff\) +Put +"\/\\x1b\[2J\\u202e\/\\a\/"/);
  expect(stdout).toMatch(onlyText);
});

test.each([
  ["top", "--by=nobody"],
  ["top", "--sort=constructor"],
  ["top", "--limit=0"],
  ["top", "--window=2h"],
  ["top", "--interval=0s"],
  ["doctor", "--bundle="],
  ["doctor", "--max-backup-age=-1s"],
])("%s rejects %s", async (command, flag) => {
  const { exit, stdout, stderr } = await quorate(command, flag, `--endpoints=${server.endpoint}`);
  expect({ exit, stdout }).toEqual({ exit: 128, stdout: "" });
  expect(stderr).toContain(flag.split("=")[0]);
});

test.each(["--max-backup-aeg=1h", "--max-backup-age=soon"])(
  "doctor %s does not exit as if it had findings",
  async (flag) => {
    expect((await quorate("doctor", flag, `--endpoints=${server.endpoint}`)).exit).toBe(128);
  },
);

test("doctor exits with 3 for a certificate file that it cannot read", async () => {
  const { exit, stderr } = await quorate(
    "doctor",
    `--cacert=${join(folder, "absent.crt")}`,
    `--endpoints=${server.endpoint}`,
  );
  expect(exit).toBe(3);
  expect(stderr).toContain("absent.crt");
});

test("space rejects an empty list of endpoints", async () => {
  expect(await quorate("space", "--endpoints=")).toMatchObject({ exit: 128, stdout: "" });
});

test("space shows both alarms, and disarm clears only the one that it is given", async () => {
  const endpoints = `--endpoints=${server.endpoint}`;
  const raised = () =>
    withClient(server.endpoint, async (client) => {
      const { alarms } = await client.call(methods.alarm, { action: 0 });
      return alarms.map(({ alarm, memberID }) => `${alarm} ${memberID}`).sort();
    });
  await withClient(server.endpoint, async (client) => {
    await client.call(methods.alarm, { action: 1, alarm: 1, memberID: 10n });
    for (const memberID of [10n, 11n]) await client.call(methods.alarm, { action: 1, alarm: 2, memberID });
  });
  const { stdout } = await quorate("space", endpoints);
  for (const type of ["NOSPACE", "CORRUPT"]) expect(stdout).toContain(`The ${type} alarm is raised`);
  for (const bad of ["--member=", "--member=m1"]) {
    expect(await quorate("disarm", "CORRUPT", bad, endpoints)).toMatchObject({ exit: 128 });
  }
  await quorate("disarm", "CORRUPT", "--member=a", endpoints);
  expect(await raised()).toEqual(["1 10", "2 11"]);
  await quorate("disarm", "NOSPACE", endpoints);
  expect(await raised()).toEqual(["2 11"]);
  const last = await quorate("disarm", "CORRUPT", "-w=json", endpoints);
  expect(JSON.parse(last.stdout)).toEqual({ disarmed: [{ memberId: "b", type: "CORRUPT" }] });
});

test("a dry run of defrag plans the compaction and the disarming, and performs neither", async () => {
  const flags = ["--compaction", "--auto-disalarm", "--dry-run", `--endpoints=${server.endpoint}`];
  await withClient(server.endpoint, (client) => put(client, "/planned", "v"));
  const { header } = await withClient(server.endpoint, (client) => client.call(methods.status, {}));
  const { stdout, stderr } = await quorate("defrag", ...flags, "-w=json");
  expect(JSON.parse(stdout)).toEqual({
    isDryRun: true,
    plannedCompactionRevision: Number(header?.revision),
    isDisarmPlanned: true,
    members: [expect.objectContaining({ result: "planned" })],
  });
  expect(stderr).toContain(`[Dry run] Running compaction until revision: ${header?.revision},`);
  await withClient(server.endpoint, (client) => client.call(methods.range, { key: bytes("/planned"), revision: 1n }));
});

test("the help names every command", () => {
  const { stdout } = runSync(programPath("quorate"), ["--help"]);
  const commands = program.root.commands?.map(({ name }) => name) ?? [];
  expect(commands).toContain("console");
  expect(commands.filter((name) => !stdout.includes(`quorate ${name} `))).toEqual([]);
});

test("doctor sends a paused member no further request after both protocols have timed out", async () => {
  const paths: string[] = [];
  const inspector = new Inspector({
    endpoints: [server.endpoint],
    timeoutMs: 500,
    clock: new NodeClock(),
    logIn: async () => undefined,
    connect: async (endpoint) => connect(endpoint),
    httpGet(endpoint, path) {
      paths.push(path);
      return httpGet(endpoint, path, { timeoutMs: 500 });
    },
    serverCertificate: async () => void paths.push("certificate"),
  });
  server.signal("SIGSTOP");
  try {
    const { members } = await inspector.diagnose();
    expect(members).toMatchObject([{ isReachable: false, error: "no response within 500 ms" }]);
    expect(paths).toEqual(["/version"]);
  } finally {
    server.signal("SIGCONT");
    inspector.close();
  }
});

test("with authentication only root reads the statistics, and the bundle has no values or credentials", async () => {
  const { endpoint } = server;
  await withClient(endpoint, async (client) => {
    await put(client, "/registry/secrets/default/db", "secret-value");
    for (const name of ["root", "guest"]) await client.call(methods.userAdd, { name, password: `${name}-password` });
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
    await client.call(methods.authEnable, {});
  });
  const guest = [
    `--endpoints=${endpoint}`,
    "--user=guest:guest-password",
    "--dial-timeout=60s",
    "--command-timeout=60s",
  ];
  await runInProcess(etcdctl, [...guest, "lease", "list"]);
  const asGuest = await doctor(endpoint, "--user=guest:guest-password");
  expect(asGuest).toMatchObject({ hasQuorum: true, members: [{ statistics: "not-permitted", role: "leader" }] });
  expect(asGuest.limitations).toEqual([expect.stringContaining("Only root may read")]);
  expect(JSON.stringify(asGuest)).not.toContain("/registry");
  expect(await quorate("doctor", `--endpoints=${endpoint}`, "--user=root:wrong")).toMatchObject({
    exit: 3,
    stdout: "",
  });

  const space = ["space", `--endpoints=${endpoint}`, "--user=root:wrong"];
  expect([(await quorate(...space)).exit, (await quorate(...space, "--cluster")).exit]).toEqual([1, 2]);

  const path = join(folder, "bundle.tar.gz");
  const withPassword = endpoint.replace("//", "//someone:url-password@");
  const { stdout } = await quorate(
    "doctor",
    `--endpoints=${withPassword}`,
    "--user=root:root-password",
    `--bundle=${path}`,
  );
  expect(stdout).toMatch(onlyText);
  const archive = gunzipSync(readFileSync(path));
  const files = new Map(parseTar(archive).map(({ name, text }) => [name.replace("quorate-bundle/", ""), text]));
  expect(files.get("load-last-hour.json")).toContain('"user": "guest"');
  expect(files.get("load-last-hour.json")).toContain("/registry/secrets/");
  expect(files.get("members/1-default/metrics.txt")).toContain("etcd_server_has_leader 1");
  expect(JSON.parse(files.get("history.json")!)).toMatchObject({ members: [{ source: "member" }] });
  expect(archive.toString()).not.toMatch(/secret-value|-password/);
});
