/** `quorate backup` and `quorate defrag` against a built member. */
import { once } from "node:events";
import { existsSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { type AddressInfo, createServer } from "node:net";
import { join } from "node:path";
import { Decrypter, generateX25519Identity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type RunResult, program, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";

let folder: string;
let server: ServerProcess;

beforeAll(async () => {
  folder = temporaryFolder();
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
  for (const key of ["a", "b", "c"]) {
    expect(run("etcdctl", "put", key, "x".repeat(5000)).code).toBe(0);
  }
});

afterAll(async () => {
  await server.stop();
  removeFolder(folder);
});

function run(name: "etcdctl" | "quorate" | "etcdutl", ...args: string[]): RunResult {
  const env = name === "etcdutl" ? {} : { ETCDCTL_ENDPOINTS: server.endpoint };
  return runSync(program(name), args, { env, cwd: folder });
}

test("a backup is verified, listed, and restorable with etcdutl", () => {
  const saved = run("quorate", "backup", "save", "--dir=plain");
  expect(saved.code, saved.stderr).toBe(0);
  expect(saved.stdout).toMatch(
    /^Saved etcd-\S+-r4\.db \(.*not encrypted\)\nVerified: a restored copy has HashKV \d+ at/,
  );
  const name = readdirSync(join(folder, "plain")).find((file) => file.endsWith(".db"))!;
  expect(run("quorate", "backup", "list", "--dir=plain").stdout).toMatch(
    new RegExp(`^Newest good point: revision 4 [^]*^${name} +4 .* false +20.* good$`, "m"),
  );
  expect(run("quorate", "backup", "list", "--dir=plan")).toEqual({
    code: 1,
    stdout: "",
    stderr: "Error: there is no directory plan\n",
  });
  const restored = run("etcdutl", "snapshot", "restore", join("plain", name), "--data-dir=restored");
  expect(restored.code, restored.stderr).toBe(0);
});

test("backup save -w json prints the record of the file", () => {
  const { name, removed, verdict, reason, ...facts } = JSON.parse(
    run("quorate", "backup", "save", "--dir=json", "-w=json").stdout,
  );
  expect([removed, verdict, reason]).toEqual([[], "good", expect.any(String)]);
  expect(facts).toEqual(JSON.parse(readFileSync(join(folder, "json", `${name}.json`), "utf8")));
});

test("an idle member that is compacted to its last revision can be backed up", () => {
  expect(run("etcdctl", "compaction", "--physical", "4").code).toBe(0);
  const saved = run("quorate", "backup", "save", "--dir=compacted");
  expect(saved.code, saved.stderr).toBe(0);
  expect(saved.stdout).toContain("at revision 4, matching the member");
});

test("backup and preflight time out on an unresponsive member and leave no files", async () => {
  const silent = createServer().listen(0, "127.0.0.1");
  await once(silent, "listening");
  const env = { ETCDCTL_ENDPOINTS: `127.0.0.1:${(silent.address() as AddressInfo).port}` };
  const runAgainstSilent = (...args: string[]) =>
    runSync(program("quorate"), [...args, "--dir=silent", "--command-timeout=300ms"], { env, cwd: folder });
  try {
    const saved = runAgainstSilent("backup", "save");
    expect(saved.code).toBe(1);
    expect(saved.stderr).toMatch(/^Error: cannot connect to .*no response/m);
    expect(readdirSync(join(folder, "silent"))).toEqual([]);
    const checked = runAgainstSilent("preflight");
    expect(checked.code).toBe(1);
    expect(checked.stdout).toContain("no response");
  } finally {
    silent.close();
  }
});

test("an encrypted backup leaves no plaintext, and its identity decrypts it", async () => {
  const identity = await generateX25519Identity();
  const recipient = await identityToRecipient(identity);
  writeFileSync(join(folder, "recipients.txt"), `# operators\n${recipient}\n`);
  for (let round = 0; round < 2; round++) {
    const saved = run("quorate", "backup", "save", "--dir=sealed", "--recipients-file=recipients.txt", "--keep=1");
    expect(saved.code, saved.stderr).toBe(0);
    // The write gives the second backup a different name, even within the same second.
    run("etcdctl", "put", "a", String(round));
  }
  const [rowChecks, ...names] = readdirSync(join(folder, "sealed"));
  expect(rowChecks).toMatch(/\.rows$/);
  expect(names).toEqual([expect.stringMatching(/\.db\.age$/), expect.stringMatching(/\.db\.age\.json$/)]);
  const decrypter = new Decrypter();
  decrypter.addIdentity(identity);
  const plain = await decrypter.decrypt(readFileSync(join(folder, "sealed", names[0])));
  writeFileSync(join(folder, "opened.db"), plain);
  const status = run("etcdutl", "snapshot", "status", "opened.db", "-w", "json");
  expect(JSON.parse(status.stdout)).toMatchObject({ revision: 5, totalKey: 3 });
});

test("flags may precede the command, as with etcdctl", () => {
  const listed = run("quorate", "--write-out=json", "backup", "list", "--dir=plain");
  expect(JSON.parse(listed.stdout)).toMatchObject([{ facts: { revision: 4 } }]);
});

test("an invalid recipient or an empty recipients file saves nothing instead of plaintext", () => {
  writeFileSync(join(folder, "empty.txt"), "# nobody\n");
  expect(run("quorate", "backup", "save", "--dir=none", "--recipients-file=empty.txt").code).toBe(128);
  const wrong = run("quorate", "backup", "save", "--dir=none", "--recipient=age1nonsense");
  expect(wrong.code).toBe(1);
  expect(wrong.stderr).toContain('"age1nonsense" is not an age recipient');
  expect(existsSync(join(folder, "none"))).toBe(false);
});

test("defrag obeys --defrag-rule, and a dry run defragments nothing", () => {
  const skipped = run("quorate", "defrag", "--cluster", "--defrag-rule=dbQuotaUsage > 0.8");
  expect(skipped.code, skipped.stderr).toBe(0);
  expect(skipped.stdout).toContain(`Evaluation result is false, so skipping endpoint: ${server.endpoint}\n`);
  const dry = run("quorate", "defrag", "--defrag-rule=dbSize > 0", "--dry-run");
  expect(dry.stdout).toContain(`[Dry run] Defragmenting endpoint: ${server.endpoint}\n`);
  expect(dry.stdout).not.toContain("Finished");
  const done = run("quorate", "defrag", "--defrag-rule=dbSize > 0");
  expect(done.stdout).toMatch(
    /Finished defragmenting etcd member\[.*\]\. took .*\nendpoint: .*\nThe defragmentation is successful\.\n$/,
  );
  const wrong = run("quorate", "defrag", "--defrag-rule=dbSize");
  expect(wrong).toMatchObject({ code: 128, stderr: 'Error: the rule "dbSize" is a number, not true or false\n' });
});

test("preflight requires a backup and reports each check", () => {
  const without = run("quorate", "preflight");
  expect(without).toMatchObject({ code: 1, stderr: "Error: 1 check(s) failed: do not proceed\n" });
  expect(without.stdout).toContain(
    "FAIL  no backup is known: take one (quorate backup save), and pass its directory in --dir\n",
  );
  expect(run("quorate", "preflight", "--dir=empty").stdout).toContain("FAIL  there is no directory empty");
  expect(run("quorate", "backup", "save", "--dir=before").code).toBe(0);
  const ready = run("quorate", "preflight", "--dir=before", "--downgrade-to=3.5");
  expect(ready.code, ready.stdout).toBe(0);
  // On a busy machine doctor may rightly warn of the disk or the CPU.
  expect(ready.stdout.split("\n").filter((line) => !line.endsWith("(see quorate doctor)"))).toEqual([
    "ok    no alarms",
    "warn  1 member(s): the cluster loses quorum while one is down",
    `ok    ${server.endpoint} is serving; version 3.6.18, storage 3.6.0`,
    expect.stringMatching(/^ok {4}all members follow the leader [0-9a-f]+$/),
    expect.stringMatching(
      /^ok {4}the backup in before: newest good point: revision \d+ .*; latest state: good; .*: none; .* a restore took /,
    ),
    "ok    the cluster, at 3.6, can be downgraded to 3.5",
    "",
  ]);
  const strict = run("quorate", "preflight", "--dir=before", "--max-backup-age=-1s", "--downgrade-to=3.3");
  expect(strict.stdout).toMatch(/^FAIL {2}the newest tested state in the backup in before is .* old: the limit is /m);
  expect(strict.stdout).toMatch(
    /^FAIL {2}the cluster cannot be downgraded to 3\.3: etcdserver: invalid downgrade target/m,
  );
});
