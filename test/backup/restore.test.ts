/** `quorate restore`, `backup list` and `backup verify` on a directory repository. */
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test } from "vitest";
import { writeNote } from "../../src/backup/repository/bases.ts";
import { noteKey } from "../../src/backup/repository/keys.ts";
import { runToCompletion } from "../../src/base/steps.ts";
import { program as etcdutl } from "../../src/cli/etcdutl/program.ts";
import { Store } from "../../src/mvcc/store.ts";
import { materialize } from "../../src/offline/restore/materialize.ts";
import { planRestore } from "../../src/offline/restore/restore-plan.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { AuthRoleAddRequest, AuthUserAddRequest, CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { runInProcess } from "../support/command-line.ts";
import { eventually } from "../support/eventually.ts";
import { hashKv, leaseGrant, propose, put, rangeAll, startReadyMember, testPlatform } from "../support/member.ts";
import { choicesIn, keysOf, Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => {
  scenario = await Scenario.create();
});
afterEach(() => scenario.close());

const compact = (revision: number) =>
  propose(
    scenario.member,
    "compaction",
    CompactionRequest.encode({ revision: BigInt(revision), physical: false }).finish(),
  );

test("the latest state has the member's hash, leases, users and roles", async () => {
  await scenario.start();
  const { member } = scenario;
  for (let number = 0; number < 50; number++) await put(member, `key${number % 7}`, String(number));
  await compact(30);
  await propose(member, "leaseGrant", leaseGrant(5n, 600n));
  await propose(member, "authRoleAdd", AuthRoleAddRequest.encode({ name: "reader" }).finish());
  const user = { name: "ann", password: "", hashedPassword: "", options: { noPassword: true } };
  await propose(member, "authUserAdd", AuthUserAddRequest.encode(user).finish());
  const stateOf = (each: typeof member) => [
    hashKv(each, 0),
    runToCompletion(each.auth.userNames()),
    runToCompletion(each.auth.roleNames()),
    each.lessor.has(5n),
  ];
  const expected = stateOf(member);
  // A graceful stop uploads the remaining changes.
  await scenario.stop();
  expect(await scenario.inspect(["--bump-revision=0"], stateOf)).toEqual(expected);
  const raised = await scenario.inspect(["--bump-revision=1000"], ({ store }) => [
    store.currentRevision,
    store.compactRevision,
  ]);
  expect(raised).toEqual([1_051, 1_051]);
});

test("a time selects the writes up to that millisecond, and a dry run names the revision", async () => {
  await scenario.start();
  await scenario.backup.stop();
  await scenario.startBackup();
  await put(scenario.member, "before", "");
  const time = Date.now();
  await eventually("time passes", () => Date.now() > time, { pauseMs: 0 });
  await put(scenario.member, "after", "");
  await scenario.stop();
  const flag = `--to-time=${new Date(time + 3_600_000).toISOString().replace("Z", "+01:00")}`;
  const { dataDir, args } = scenario.restoreArguments(flag, "--dry-run");
  expect(await scenario.succeed(...args)).toMatch(/\(time zone: UTC\+01:00\)\nRevision: +2\n/);
  expect(existsSync(dataDir)).toBe(false);
  expect(await scenario.restoredKeys(flag)).toEqual(["before"]);
  expect(await scenario.restoredKeys("--to-time=now")).toEqual(["after", "before"]);
  expect(await scenario.failToRestore("--to-time=3 days ago")).toMatch(/is not restorable[^]*revision 1 at/);
  expect(await scenario.failToRestore("--to-time=2999-01-01")).toContain("is in the future");
  expect(await scenario.failToRestore("--to-revision=4")).toContain("revision 4 is not restorable");
  expect(await scenario.failToRestore("--to-revision=2", flag)).toContain("exclude each other");
});

test("members that were restored to different states get different cluster IDs", async () => {
  await scenario.start();
  const a = await scenario.write("a");
  await scenario.write("b");
  await scenario.stop();
  const cluster = "--initial-cluster=m1=http://127.0.0.1:1,m2=http://127.0.0.1:2";
  const restore = async (number: number, ...flags: string[]) => {
    const member = [cluster, `--name=m${number}`, `--initial-advertise-peer-urls=http://127.0.0.1:${number}`];
    const output = await scenario.succeed(...scenario.restoreArguments(...member, "-w=json", ...flags).args);
    return (JSON.parse(output) as { restored: { clusterId: string; flags: string[] } }).restored;
  };
  const first = await restore(1);
  expect((await restore(2, ...first.flags)).clusterId).toBe(first.clusterId);
  expect((await restore(2, `--to-revision=${a}`)).clusterId).not.toBe(first.clusterId);
});

test("an encrypted repository needs the identity, and no message prints it", async () => {
  const [identity, other] = [await generateIdentity(), await generateIdentity()];
  const [right, wrong, broken] = [identity, other, identity.slice(0, -1)].map((text, at) => {
    writeFileSync(join(scenario.folder, `key${at}`), `${text}\n`);
    return `--identity-file=${join(scenario.folder, `key${at}`)}`;
  });
  await scenario.start({}, { recipients: [await identityToRecipient(identity)] });
  const segment = await scenario.segmentOf(await scenario.write("secret", "x".repeat(200_000)));
  await scenario.stop();
  expect((await scenario.read(segment.key)).toString("latin1")).toMatch(/^age-encryption\.org\/v1/);
  expect(await scenario.failToRestore()).toContain("is encrypted: give --identity-file");
  expect(await scenario.failToRestore(wrong)).toContain("no identity matched");
  expect(await scenario.failToRestore(broken)).not.toContain(identity.slice(20, 40));
  expect(await scenario.restoredKeys(right)).toEqual(["secret"]);
  await scenario.fail("backup", "verify", scenario.target.url);
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).toContain(
    "encrypted)\n  test restore: never",
  );
  await scenario.succeed("backup", "verify", scenario.target.url, right);
  const [base] = await scenario.bases();
  const path = join(scenario.target.url, base.key);
  const { stderr } = await runInProcess(etcdutl, ["snapshot", "restore", path, `--data-dir=${scenario.folder}/plain`]);
  expect(stderr.toString()).toContain(`${path} is encrypted with age`);
});

test("a truncated or foreign object is named with the last restorable point, and the restore can be repeated", async () => {
  await scenario.start();
  const a = await scenario.segmentOf(await scenario.write("a"));
  const b = await scenario.segmentOf(await scenario.write("b"));
  await scenario.stop();
  const intact = await scenario.read(b.key);
  const { dataDir, args } = scenario.restoreArguments();
  for (const bytes of [intact.subarray(0, 30), new Uint8Array(0), await scenario.read(a.key)]) {
    await scenario.replace(b.key, bytes);
    const stderr = await scenario.fail(...args);
    expect(stderr).toContain(`${b.key} is truncated, corrupt or foreign`);
    expect(stderr).toContain(`--to-index ${a.index})`);
    expect(existsSync(dataDir)).toBe(false);
  }
  expect(await scenario.restoredKeys(`--to-index=${a.index}`)).toEqual(["a"]);
  await scenario.replace(b.key, intact);
  // The files that a killed restore leaves behind.
  mkdirSync(join(dataDir, "member.restoring", "snap"), { recursive: true });
  writeFileSync(join(dataDir, "member.restoring", "snap", "db"), "partial");
  await scenario.succeed(...args);
  expect(readdirSync(dataDir)).toEqual(["member"]);
  expect(await scenario.fail(...args)).toContain("not empty");
});

test("the loss of the newest segment is an error once a member has recorded it", async () => {
  await scenario.start();
  const kept = await scenario.write("kept");
  const { key, first, index } = await scenario.segmentOf(await scenario.write("lost"));
  await scenario.stop();
  await scenario.store.remove(key);
  await writeNote(scenario.store, await scenario.timeline(), { kind: "gap", first, index });
  for (const flags of [[], [`--to-time=${new Date().toISOString()}`]])
    expect(await scenario.failToRestore(...flags)).toMatch(new RegExp(`is missing.* revision ${kept} `));
  expect(await scenario.restoredKeys(`--to-revision=${kept}`)).toEqual(["kept"]);
});

test("a base that is ahead of the segments fails only a full verification", async () => {
  await scenario.start();
  await scenario.write("uploaded");
  const pending = await scenario.segmentOf(await scenario.write("pending"));
  await scenario.takeBase();
  await scenario.stop();
  await scenario.store.remove(pending.key);
  await scenario.succeed("backup", "verify", scenario.target.url, "--newest");
  expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain("is missing");
});

test("a corrupt base is replaced by an earlier one, and a wrong recorded hash fails the verification", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.takeBase();
  await scenario.write("b");
  await scenario.stop();
  const [oldest, newest] = await scenario.bases();
  const record = (await scenario.read(`${newest.key}.json`)).toString();
  await scenario.replace(`${newest.key}.json`, Buffer.from(record.replace(/"hash": \d+/, '"hash": 1')));
  expect(await scenario.fail("backup", "verify", scenario.target.url)).toContain(
    `${newest.key}.json records 1 at revision 2`,
  );
  const note = { kind: "mismatch", index: oldest.index, laterIndex: newest.index } as const;
  expect(await scenario.failToRestore()).toContain("is bad");
  await scenario.store.remove(noteKey(await scenario.timeline(), note));
  await scenario.replace(`${newest.key}.json`, Buffer.from(record));
  await scenario.succeed("backup", "verify", scenario.target.url);
  await scenario.replace(newest.key, (await scenario.read(newest.key)).fill(7, 9000, 9001));
  const { dataDir, args } = scenario.restoreArguments();
  expect((await scenario.run(...args)).stderr).toMatch(
    /Warning: .* is truncated, corrupt or foreign.*starting from an earlier base/,
  );
  const member = await startReadyMember({ dataDir });
  expect(keysOf(member)).toEqual(["a", "b"]);
  await member.stop();
  await scenario.store.remove(oldest.key);
  await scenario.store.remove(newest.key);
  expect(await scenario.failToRestore()).toContain(`${oldest.key} is missing`);
});

test("a corrupt base that ends with a change of the membership is replaced only by choice", async () => {
  await scenario.start();
  await scenario.write("a");
  await scenario.member.changes.add(["http://127.0.0.1:1"], true);
  await scenario.takeBase();
  await scenario.stop();
  const [, newest] = await scenario.bases();
  expect(newest.index).toBeGreaterThan((await scenario.segments()).at(-1)!.index);
  await scenario.replace(newest.key, (await scenario.read(newest.key)).fill(7, 9000, 9001));
  const [choice] = choicesIn(await scenario.failToRestore());
  expect(await scenario.restoredKeys(...choice)).toEqual(["a"]);
});

test("the history since the base stays readable on request", async () => {
  await scenario.start();
  await scenario.write("key", "old");
  await compact(await scenario.write("key", "new"));
  await scenario.stop();
  const platform = testPlatform();
  const repository = { store: scenario.store, identities: [] };
  const path = join(scenario.folder, "history.db");
  await materialize(platform, repository, await planRestore(repository, { kind: "latest" }), {
    path,
    keepHistoryFrom: 0,
  });
  const backend = await Backend.open(platform.disk, platform.clock, platform.log, path, { readOnly: true });
  expect(Buffer.from(Store.open(backend).range(rangeAll(2)).response.kvs[0]).toString()).toContain("old");
  await backend.close();
});

test("recover takes the latest state of a repository", async () => {
  await scenario.start();
  await scenario.write("a");
  const id = scenario.member.clusterId.toString(16);
  await scenario.stop();
  const to = join(scenario.folder, "recovered");
  await scenario.succeed(
    "recover",
    `--from=${scenario.target.url}`,
    `--to=${to}`,
    `--yes=${id}`,
    "--initial-cluster=default=http://127.0.0.1:1",
  );
  const member = await startReadyMember({ dataDir: join(to, "default") });
  expect(keysOf(member)).toEqual(["a"]);
  await member.stop();
});
