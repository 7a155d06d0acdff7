/** No writer stores plain data where the newest data is encrypted, not even for a moment. */
import { cpSync, existsSync, mkdirSync, readdirSync, readFileSync, rmSync, watch, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gunzipSync } from "node:zlib";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, onTestFinished, test, vi } from "vitest";
import { BackupScheduler } from "../../src/backup/backup-scheduler.ts";
import type { BackupTool } from "../../src/backup/backup-tool.ts";
import { createEncrypter, encryptFile } from "../../src/backup/encrypt.ts";
import { type ObjectStore, StoreError } from "../../src/backup/store/object-store.ts";
import { program } from "../../src/cli/quorate/program.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { PasteShell } from "../diagnosis/paste.ts";
import { doctor } from "../diagnosis/support.ts";
import { FollowerProcess } from "../interop/follower/follower-process.ts";
import { put as putRemote } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { put, startReadyMember } from "../support/member.ts";
import { Scenario } from "./scenario.ts";

const secret = "password=tangerine";
const refusal = "is encrypted, so nothing is stored there in plain text";

let cluster: TestCluster;
let recipient: string;
let identityFlag: string;
let scenario: Scenario;
let repository: string;

beforeAll(async () => {
  cluster = await TestCluster.bootstrap([undefined]);
  await cluster.members[0].withClient((client) => putRemote(client, "secret", secret));
  const identity = await generateIdentity();
  recipient = await identityToRecipient(identity);
  writeFileSync(join(cluster.folder, "identity"), identity);
  identityFlag = `--identity-file=${join(cluster.folder, "identity")}`;
});
afterAll(() => cluster.close());
beforeEach(async () => {
  scenario = await Scenario.create();
  mkdirSync((repository = scenario.target.url));
});
afterEach(() => scenario.close());

type Mode = "encrypted" | "plain" | "allowed";

const recipientsIn = (mode: Mode): string[] => (mode === "encrypted" ? [recipient] : []);
const flagsIn = (mode: Mode): string[] =>
  ({ encrypted: [`--recipient=${recipient}`], plain: [], allowed: ["--allow-unencrypted"] })[mode];
const save = (...flags: string[]) =>
  scenario.run("backup", "save", `--dir=${repository}`, `--endpoints=${cluster.members[0].endpoint}`, ...flags);

async function continuous(mode: Mode, dataDir = join(scenario.folder, "data")): Promise<boolean> {
  await scenario.start(
    { dataDir },
    {
      recipients: recipientsIn(mode),
      allowsUnencrypted: mode === "allowed",
      until: ({ isUnencryptedRefused, window }) => isUnencryptedRefused || window !== undefined,
    },
  );
  const { backup, member } = scenario;
  await put(member, "secret", secret);
  const error = await backup.takeBase().catch((cause: unknown) => cause);
  await scenario.stop();
  if (!(error instanceof Error)) return true;
  expect(error.message).toContain(refusal);
  expect(scenario.lines.join()).toContain("refusing to back up without encryption");
  return false;
}

/** Each resolves to whether it stored a backup, and checks that it reported a refusal. */
const writers = {
  async "backup save"(mode: Mode): Promise<boolean> {
    const { exit, stderr } = await save(...flagsIn(mode));
    if (exit !== 0) expect(stderr).toContain(refusal);
    return exit === 0;
  },
  async "a schedule"(mode: Mode, bucket?: ObjectStore): Promise<boolean> {
    const member = await startReadyMember({ dataDir: join(scenario.folder, "scheduled") });
    await put(member, "secret", secret);
    const tool: BackupTool = {
      verify: (path, scratch) => drill(member.platform, path, join(scratch, "drill")),
      encrypt: ({ source, target }, to) => encryptFile(member.platform.disk, createEncrypter(to), source, target),
    };
    const settings = {
      schedule: { next: vi.fn().mockReturnValueOnce(Date.now() + 10) },
      directory: repository,
      retention: { count: 0, ageMs: 0 },
      recipientSources: recipientsIn(mode),
      allowsUnencrypted: mode === "allowed",
    };
    const scheduler = new BackupScheduler(settings, member, tool, bucket);
    scheduler.start();
    await eventually("it has run", () => scheduler.successes + scheduler.failures > 0);
    await scheduler.stop();
    await member.stop();
    expect(scheduler.isUnencryptedRefused).toBe(scheduler.failures > 0);
    return scheduler.successes > 0;
  },
  "a member": (mode: Mode): Promise<boolean> => continuous(mode),
  async "a follower"(mode: Mode): Promise<boolean> {
    const follower = await FollowerProcess.plan(cluster.members[0], repository, flagsIn(mode));
    onTestFinished(async () => void (await follower.end("SIGKILL")));
    rmSync(follower.workDir, { recursive: true, force: true });
    follower.start();
    const outcome = await eventually("it has a base or is refused", async () => {
      if ((await follower.metric("window_end_revision")) !== 0) return "stored";
      const { status, reason } = await follower.health();
      return status !== 200 && reason.includes("has no age recipients") && "refused";
    });
    expect(await follower.metric("unencrypted_refused")).toBe(Number(outcome === "refused"));
    await follower.end("SIGTERM");
    return outcome === "stored";
  },
};
const names = Object.keys(writers) as (keyof typeof writers)[];

const files = (): string[] => readdirSync(repository, { recursive: true, encoding: "utf8" }).sort();

function plainFiles(): string[] {
  return files().filter((name) => {
    try {
      const bytes = readFileSync(join(repository, name));
      return (name.endsWith(".gz") ? gunzipSync(bytes) : bytes).includes(secret);
    } catch {
      return false;
    }
  });
}

/** The names that `work` creates in the repository's root, however briefly. */
async function namesCreatedBy(work: () => Promise<unknown>): Promise<string[]> {
  const created = new Set<string>();
  const watcher = watch(repository, (_, name) => created.add(name ?? ""));
  await work();
  writeFileSync(join(repository, "end"), "");
  await eventually("all events have arrived", () => created.delete("end"));
  watcher.close();
  rmSync(join(repository, "end"));
  return [...created];
}

describe.each(["backup save", "a member"] as const)("after an encrypted backup by %s", (first) => {
  test.each(names)("%s without recipients changes nothing, unless a flag allows it", async (name) => {
    expect(await writers[first]("encrypted")).toBe(true);
    const before = files();
    expect(await namesCreatedBy(async () => expect(await writers[name]("plain")).toBe(false))).toEqual([]);
    expect(files()).toEqual(before);
    expect(plainFiles()).toEqual([]);
    expect(await writers[name]("allowed")).toBe(true);
    expect(plainFiles()).not.toEqual([]);
  });
});

test("a restored cluster without recipients starts no timeline, and the list tells once a flag has allowed it", async () => {
  const list = (): Promise<string> => scenario.succeed("backup", "list", `--dir=${repository}`);
  await continuous("encrypted");
  const dataDir = await scenario.restore(identityFlag);
  const before = files();
  expect(await continuous("plain", dataDir)).toBe(false);
  expect(files()).toEqual(before);
  expect(await list()).toContain(", encrypted)");
  await continuous("allowed");
  expect(await continuous("plain")).toBe(true);
  await continuous("encrypted");
  expect(await list()).toContain(", partly in plain text)");
});

test.each(["backup save", "a schedule"] as const)("%s writes only encrypted files to its directory", async (name) => {
  const created = await namesCreatedBy(() => writers[name]("encrypted"));
  expect(created).toContainEqual(expect.stringMatching(/\.db\.age$/));
  const others = created.filter((each) => !/\.age(\.json(\.part)?)?$/.test(each));
  // The store writes the row checks under a temporary name.
  expect(others).toEqual([expect.stringMatching(/^\.saving-[0-9a-f]{16}\.part$/), expect.stringMatching(/\.rows$/)]);
});

test.each(["base", "segment"])("a running member stores no %s once an encrypted backup is the newest", async (kind) => {
  await scenario.start();
  const { backup, member } = scenario;
  const uploadedMs = Date.now();
  // Until then, the member knows without a listing that its own upload is the newest.
  await eventually("another member could have taken over", () => Date.now() > uploadedMs + 1_100);
  await writers["backup save"]("encrypted");
  const before = files();
  if (kind === "base") await expect(backup.takeBase()).rejects.toThrow(refusal);
  await put(member, "secret", secret);
  await eventually("the member has left its timeline", () => backup.isUnencryptedRefused && !backup.isUploader);
  expect(files()).toEqual(before);
});

test.each(["plain", "encrypted"] as const)("an encrypted save warns only if it can stop a backup: %s", async (mode) => {
  await continuous(mode);
  const { exit, stderr } = await save(...flagsIn("encrypted"));
  expect(exit).toBe(0);
  expect(stderr.includes("can stop the repository's continuous backup")).toBe(mode === "plain");
});

test("a schedule is refused by an encrypted bucket, and credentials that can only write keep working", async () => {
  const { store } = scenario;
  expect(await writers["a schedule"]("encrypted", store)).toBe(true);
  expect(await writers["a schedule"]("plain", store)).toBe(false);
  for (const read of ["get", "list", "children"] as const) {
    const deny = (): never => {
      throw new StoreError("access denied", false);
    };
    vi.spyOn(store, read).mockImplementation(read === "children" ? () => Promise.resolve().then(deny) : deny);
  }
  for (const mode of ["encrypted", "plain"] as const) expect(await writers["a schedule"](mode, store)).toBe(true);
});

test("a save without a retention removes the row checks of snapshots that the operator has deleted", async () => {
  await save();
  const before = files();
  for (const name of before.filter((each) => each.startsWith("etcd-"))) rmSync(join(repository, name));
  await cluster.members[0].withClient((client) => putRemote(client, "later", "value"));
  await save();
  expect(before.filter((name) => name.endsWith(".rows"))).toHaveLength(1);
  expect(files().filter((name) => before.includes(name))).toEqual([]);
});

test("no reader decrypts into the directory", async () => {
  await writers["backup save"]("encrypted");
  const file = join(
    repository,
    files().find((name) => name.endsWith(".age"))!,
  );
  const run = (...args: string[]) => runInProcess(program, [...args, identityFlag], { directory: repository });
  const elsewhere = join(scenario.folder, "out");
  const created = await namesCreatedBy(async () => {
    for (const args of [
      ["backup", "verify", file],
      ["backup", "verify", repository],
      ["get", `--snapshot=${file}`, "secret"],
      ["recover", "--describe", "--from=.", `--to=${elsewhere}`],
      ["restore", "--from=.", `--data-dir=${elsewhere}`],
    ])
      expect((await run(...args)).exit, args.join(" ")).toBe(0);
    for (const args of [
      ["backup", "verify", ".", "--scratch-dir=."],
      ["recover", "--from=."],
      ["restore", "--from=."],
    ])
      expect(String((await run(...args)).stderr)).toContain("would hold unencrypted data");
    expect((await save(...flagsIn("encrypted"), `--scratch-dir=${repository}`)).stderr).toContain("would hold");
    vi.stubEnv("TMPDIR", join(scenario.folder, "missing"));
    const { stderr } = await run("get", `--snapshot=${file}`, "secret").finally(() => vi.unstubAllEnvs());
    expect(String(stderr)).toContain("set TMPDIR");
  });
  expect(created).toEqual([]);
});

test.each(names)("%s with recipients removes the plain leftovers of release 0.8.0", async (name) => {
  const database = join(cluster.members[0].dataDir, "member", "snap", "db");
  const leftovers = [
    ".saving-7.part",
    ".saving-7.part.scratch/drill/member/snap/db",
    ".verifying-8.part",
    "timelines/000001-00000000/bases/.verifying-9.drill/member/snap/db",
  ];
  for (const path of leftovers) cpSync(database, join(repository, path));
  const inUse = join(repository, ".saving-0123456789abcdef.part");
  writeFileSync(inUse, "age-encryption.org/v1\n");
  expect(plainFiles()).toEqual(leftovers);
  await writers[name]("encrypted");
  expect(plainFiles()).toEqual([]);
  expect(existsSync(inUse)).toBe(true);
});

test("doctor reports a refused member, which serves, and its remedy for a stale backup is refused", async () => {
  await writers["backup save"]("encrypted");
  const schedule = ["--quorate-backup-schedule=0 0 1 1 *", `--quorate-backup-dir=${repository}`];
  const other = await TestCluster.bootstrap([undefined], schedule);
  onTestFinished(() => other.close());
  const { findings } = await doctor(other.members[0].endpoint, `--dir=${repository}`);
  const [refused, stale] = findings.filter(({ check }) => check === "stale-backup");
  expect(refused).toMatchObject({ severity: "critical", summary: expect.stringContaining("is encrypted") });
  await other.members[0].withClient((client) => putRemote(client, "secret", secret));
  const failing = stale.commands.map((command) => `! ${command} 2>&1`);
  expect((await new PasteShell(other.folder).run(failing)).output).toContain(refusal);
  expect(plainFiles()).toEqual([]);
});
