/** Produces the findings that need only one member on a real process. */
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync, renameSync, truncateSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { afterAll, expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Diagnosis } from "../../src/tools/diagnosis/types.ts";
import { CertificateAuthority, certificatesMissing } from "../support/certificates.ts";
import { bytes, put, withClient } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { program, removeFolder, runAsync, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { TlsMember } from "../support/tls-member.ts";
import { PasteShell } from "./paste.ts";
import { expectFindings } from "./quick-doctor.ts";
import { doctor, NamedClient, quorate, top } from "./support.ts";

const folder = temporaryFolder();
const shell = new PasteShell(folder);
const value = "v".repeat(100_000);

afterAll(() => removeFolder(folder));

async function start(name: string, ...args: string[]): Promise<string> {
  const server = await ServerProcess.start({ dataDir: join(folder, name), args });
  onTestFinished(() => server.kill());
  return server.endpoint;
}

function namedClient(endpoint: string, userAgent: string): NamedClient {
  const client = new NamedClient(endpoint, userAgent);
  onTestFinished(() => client.close());
  return client;
}

test("a heavy client and a slow watcher are named, and a slow reader's time is spent sending", async () => {
  const endpoint = await start("clients");
  const pods = { key: bytes("/registry/pods/"), rangeEnd: bytes("/registry/pods0") };
  const [stuck, reading] = ["stuck-watcher", "good-watcher"].map((name) =>
    namedClient(endpoint, name).open(methods.watch, { createRequest: pods }),
  );
  await Promise.all([once(stuck, "response"), once(reading.resume(), "response")]);
  await withClient(endpoint, async (client) => {
    for (let pod = 0; pod < 20; pod++) await put(client, `/registry/pods/default/${pod}`, value);
  });
  const lister = namedClient(endpoint, "lister");
  for (let list = 0; list < 40; list++) await lister.call(methods.range, pods);
  const evidence = [expect.stringMatching(/^Range \(list\) \/registry\/pods\/: 40 requests, .* 80 MB sent/)];
  const client = { userAgent: "lister", address: "127.0.0.1" };
  const heavy = await expectFindings("heavy-client", [{ client, evidence }], endpoint);
  expect(heavy.findings.map(({ check }) => check)).not.toContain("heavy-load");
  expect((await shell.paste(heavy, "heavy-client")).output).toContain("lister");

  const paused = namedClient(endpoint, "slow-reader").open(methods.range, pods).end();
  await once(paused, "response");
  const lagging = await expectFindings("slow-watcher", [{ client: { userAgent: "stuck-watcher" } }], endpoint);
  expect((await shell.paste(lagging, "slow-watcher")).output).toContain("stuck-watcher");
  await sleep(200);
  await once(paused.resume(), "close");
  const slow = (await top(endpoint)).slowRequests.find(({ client }) => client.userAgent === "slow-reader");
  expect(slow?.phases.sendMs).toBeGreaterThan(1000);
  stuck.resume();
  await expectFindings("slow-watcher", [], endpoint);

  const listers = ["one", "two", "three"].map((name) => namedClient(endpoint, name));
  const shared = await eventually("the load of several clients is reported", async () => {
    for (let list = 0; list < 25; list++) await Promise.all(listers.map((one) => one.call(methods.range, pods)));
    const diagnosis = await doctor(endpoint);
    return diagnosis.findings.some(({ check }) => check === "heavy-load") && diagnosis;
  });
  expect((await shell.paste(shared, "heavy-load")).output).toMatch(/three.*\/registry\/pods\//);

  for (let count = 0; count < 12; count++) await lister.call(methods.put, { key: bytes("leased"), lease: 1n });
  const summary: unknown = expect.stringContaining("of the Put requests failed");
  const failing = await expectFindings("request-errors", [{ summary }], endpoint);
  expect((await shell.paste(failing, "request-errors")).output).toMatch(/lister.* Put/);
});

test("missing compaction, a nearly full quota and an alarm are reported, and the suggested compaction works", async () => {
  const endpoint = await start("space", "--quota-backend-bytes=8000000");
  const write = (count: number, key: (index: number) => string): Promise<void> =>
    withClient(endpoint, async (client) => {
      for (let index = 0; index < count; index++) await put(client, key(index), value);
    });
  await write(20, () => "/leases/one");
  await withClient(endpoint, async (client) => {
    await put(client, "/deleted", "precious");
    await client.call(methods.deleteRange, { key: bytes("/deleted") });
  });
  const summary = "The history has never been compacted";
  await expectFindings("missing-compaction", [{ summary }], endpoint);
  // A backup takes one endpoint, and a flag must not repeat a variable.
  const env = { ETCDCTL_ENDPOINTS: `${endpoint},${endpoint}` };
  const { stdout } = await runAsync(program("quorate"), ["doctor", "-w=json"], env);
  await shell.paste(JSON.parse(stdout) as Diagnosis, "missing-compaction", env);
  await expectFindings("missing-compaction", [], endpoint);
  const recovery = ["quorate undelete /deleted --from quorate-backups --yes", "etcdctl get /deleted"];
  expect((await shell.run(recovery, env)).output).toContain("precious");

  await write(62, (index) => `/registry/configmaps/${index % 2 === 0 ? "a" : "b"}/${index % 20}`);
  const evidence: unknown = expect.arrayContaining([expect.stringMatching(/^\d+ % is \/registry\/configmaps\/(,|$)/)]);
  await expectFindings("space", [{ members: ["default"], evidence }], endpoint);
  const raise = (alarm: 1 | 2): Promise<unknown> =>
    withClient(endpoint, async (client) => {
      const { header } = await client.call(methods.status, {});
      await client.call(methods.alarm, { action: 1, alarm, memberID: header?.memberId ?? 0n });
    });
  await raise(1);
  const noSpace = await expectFindings("alarm", [{ members: ["default"] }], endpoint);
  await shell.paste(noSpace, "alarm");
  // The history is already compacted when these commands are repeated.
  const compacting = noSpace.findings[0].commands.filter((command) => command.includes("compaction"));
  for (const commands of [compacting, [`quorate defrag --compaction --auto-disalarm --endpoints=${endpoint}`]]) {
    await raise(1);
    expect((await shell.run(commands)).output).toContain("Successfully disalarmed");
  }
  expect((await expectFindings("space", [], endpoint)).findings.map(({ check }) => check)).not.toContain("alarm");

  await raise(2);
  const corrupt = [{ severity: "critical", summary: "The CORRUPT alarm is raised for default" }];
  await shell.paste(await expectFindings("alarm", corrupt, endpoint), "alarm");
  await expectFindings("alarm", [], endpoint);
  const all = { key: bytes("/"), rangeEnd: bytes("0"), countOnly: true };
  expect(await withClient(endpoint, (client) => client.call(methods.range, all))).toMatchObject({ count: 22n });
});

test("a stopped service is started", async () => {
  const options = { dataDir: join(folder, "service") };
  const server = await ServerProcess.start(options);
  onTestFinished(() => server.kill());
  const { endpoint } = server;
  await withClient(endpoint, (client) => put(client, "key", "kept"));
  await server.kill();
  const units = join(folder, "units");
  mkdirSync(units);
  writeFileSync(join(units, "etcd.service"), "");
  const args = ["doctor", "-w=json", `--endpoints=${endpoint}`];
  const { stdout } = await runAsync(program("quorate"), args, { SYSTEMD_UNIT_PATH: units });
  expect((await shell.paste(JSON.parse(stdout) as Diagnosis, "quorum")).calls).toContain(
    "systemctl start etcd.service",
  );
  const ports = { client: server.port, peer: Number(new URL(server.peerUrl).port) };
  const restarted = await ServerProcess.start({ ...options, ports });
  onTestFinished(() => restarted.kill());
  expect(await doctor(endpoint)).toMatchObject({ hasQuorum: true, members: [{ revision: 2 }] });
});

test("stale backups are reported for a directory and for a member's schedule", async () => {
  const directory = join(folder, "it's $(backups)");
  const endpoint = await start(
    "backups-member",
    "--quorate-backup-schedule=0 0 29 2 *",
    `--quorate-backup-dir=${directory}`,
  );
  const none = { summary: `The backup in ${directory} has no tested state of this cluster` };
  await shell.paste(await expectFindings("stale-backup", [none], endpoint, `--dir=${directory}`), "stale-backup");
  await expectFindings("stale-backup", [], endpoint, `--dir=${directory}`);
  const old: unknown = expect.stringMatching(/^The newest tested state in .* old$/);
  const stale = [{ summary: "default has not completed a scheduled backup", members: ["default"] }, { summary: old }];
  await expectFindings("stale-backup", stale, endpoint, `--dir=${directory}`, "--max-backup-age=1s");
});

test("a continuous backup that cannot upload is stale", async () => {
  const repository = join(folder, "repository");
  const endpoint = await start("continuous", `--quorate-backup-url=${repository}`);
  await eventually(
    "there is a restorable window",
    async () => {
      const metrics = await (await fetch(`${endpoint}/metrics`)).text();
      return /^quorate_backup_window_end_timestamp_seconds [1-9]/m.test(metrics);
    },
    { pauseMs: 200 },
  );
  await expectFindings("stale-backup", [], endpoint);
  renameSync(repository, `${repository}-moved`);
  writeFileSync(repository, "");
  await withClient(endpoint, (client) => put(client, "key", "not backed up"));
  const summary: unknown = expect.stringContaining("The continuous backup lacks the writes");
  const evidence = [expect.stringMatching(/^default: [1-9]\d* failed operation/)];
  await expectFindings("stale-backup", [{ members: ["default"], summary, evidence }], endpoint, "--max-backup-age=1s");
});

test("a failed verification ends with a new base, and a second cluster in the repository is reported", async () => {
  const repository = join(folder, "shared-repository");
  const flag = `--quorate-backup-url=${repository}`;
  const endpoint = await start("first", flag);
  await withClient(endpoint, (client) => put(client, "key", "value"));
  const { url, revision } = await eventually("a base is taken", async () => {
    const { stdout } = await quorate("backup", "base", `--endpoints=${endpoint}`, "-w=json");
    return JSON.parse(stdout) as { url: string; revision: number };
  });
  expect(revision).toBe(2);
  truncateSync(url, 100);
  expect((await quorate("backup", "verify", repository)).exit).toBe(1);
  const failed = await expectFindings("stale-backup", [{ summary: expect.stringContaining("verification") }], endpoint);
  await eventually("the member has replaced the base", () =>
    readdirSync(dirname(url)).some((name) => name.endsWith(".json") && name > `${basename(url)}.json`),
  );
  expect((await shell.paste(failed, "stale-backup")).output).toMatch(/^Uploaded /m);
  await expectFindings("stale-backup", [], endpoint);

  const second = await start("second", flag);
  await withClient(second, (client) => put(client, "key", "other"));
  await expectFindings("stale-backup", [{ summary: expect.stringContaining("another cluster") }], second);
});

test.skipIf(certificatesMissing)(
  "expiring certificates are named by flag, and clients by their certificate",
  async () => {
    const authority = new CertificateAuthority(folder);
    // These are valid for 30 days, and the authority for a year.
    const serverCertificate = authority.sign("member", { usage: ["serverAuth"], names: ["IP:127.0.0.1"] });
    const user = authority.sign("kube-apiserver");
    const member = await TlsMember.start({
      folder,
      flags: [
        `--cert-file=${serverCertificate.cert}`,
        `--key-file=${serverCertificate.key}`,
        `--trusted-ca-file=${authority.cert}`,
        "--client-cert-auth",
      ],
    });
    onTestFinished(() => member.kill());
    const flags = [`--cacert=${authority.cert}`, `--cert=${user.cert}`, `--key=${user.key}`];
    const expiring = [
      { members: ["default"], evidence: [expect.stringMatching(/^--cert-file: CN=member, valid until /)] },
      { members: [], evidence: [expect.stringMatching(/^--cert: CN=kube-apiserver, /)] },
    ];
    const found = await expectFindings("expiring-certificate", expiring, member.endpoint, ...flags);
    await expectFindings("expiring-certificate", [], member.endpoint, ...flags, "--min-cert-validity=240h");
    await shell.paste(found, "expiring-certificate");
    await expectFindings("expiring-certificate", [expiring[1]], member.endpoint, ...flags);
    // The statistics omit the requests of doctor and top.
    expect(runSync(program("etcdctl"), [`--endpoints=${member.endpoint}`, ...flags, "put", "k", "v"]).code).toBe(0);
    expect((await top(member.endpoint, ...flags)).clients).toMatchObject([{ client: { user: "kube-apiserver" } }]);
  },
);

const hasScript = spawnSync("script", ["--version"]).status === 0;

test.skipIf(!hasScript)("on a terminal top refreshes, switches tables, and restores the screen", async () => {
  const endpoint = await start("live");
  const command = `'${program("quorate")}' top --interval=1s --endpoints=${endpoint}`;
  const env = { PATH: process.env["PATH"], TERM: "xterm" };
  const child = spawn("script", ["--quiet", "--return", "--command", command, join(folder, "typescript")], { env });
  onTestFinished(() => void child.kill("SIGKILL"));
  let screen = "";
  child.stdout.on("data", (chunk: Buffer) => (screen += chunk.toString()));
  await eventually("top has drawn", () => screen.includes("q:quit"));
  await withClient(endpoint, (client) => put(client, "/later/key", "v"));
  await eventually("top has refreshed", () => screen.includes("/later/"));
  child.stdin.write("4s");
  await eventually("top shows the requests", () => /CLIENT +METHOD +PREFIX[^]*sort\(requests\)/.test(screen));
  child.stdin.write("q");
  expect(await once(child, "close")).toEqual([0, null]);
  expect(screen.endsWith("\x1b[?25h\x1b[?1049l")).toBe(true);
});
