/** A backup that a peer disputes displaces no intact backup, and is used only if the operator names it. */
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import { recipientsDigest, writeNote } from "../../src/backup/repository/bases.ts";
import type { Note } from "../../src/backup/repository/keys.ts";
import type { Pruning } from "../../src/backup/repository/retention.ts";
import { takeBackup } from "../../src/backup/take-backup.ts";
import { drill } from "../../src/offline/restore/drill.ts";
import { get } from "../support/member.ts";
import { choicesIn, Scenario } from "./scenario.ts";

let scenario: Scenario;
beforeEach(async () => void (scenario = await Scenario.create()));
afterEach(async () => {
  vi.restoreAllMocks();
  await scenario.close();
});

const retention = { count: 1, ageMs: 0 };
const disputeNext = () =>
  vi.spyOn(scenario.member.integrity, "compare").mockResolvedValueOnce({ outcome: "disputed", isCompared: true });
const marks = async (): Promise<boolean[]> => (await scenario.bases()).map(({ isDisputed }) => isDisputed === true);

/** The repository is encrypted, so that no replay by the member finds the corruption. @returns the identity flag. */
async function uploadCorruptBase(): Promise<string> {
  const identity = await generateIdentity();
  const recipients = [await identityToRecipient(identity)];
  writeFileSync(join(scenario.folder, "key.txt"), identity);
  await scenario.start({}, { recipients });
  await scenario.write("secret", "GOODGOOD");
  await scenario.stop();
  const path = join(scenario.folder, "data/member/snap/db");
  writeFileSync(path, readFileSync(path, "latin1").replaceAll("GOODGOOD", "FOODGOOD"), "latin1");
  await scenario.start({}, { recipients });
  await scenario.write("a");
  disputeNext();
  expect(await scenario.backup.takeBase()).toMatchObject({ isDisputed: true });
  await scenario.write("b");
  return `--identity-file=${scenario.folder}/key.txt`;
}

test("the base before a dispute is kept and restored until a comparison ends the dispute", async () => {
  const identity = await uploadCorruptBase();
  const { alarms, integrity } = scenario.member;
  vi.spyOn(integrity, "compare").mockResolvedValue({ outcome: "uncompared", isCompared: false });
  await scenario.takeBase();
  vi.restoreAllMocks();
  vi.spyOn(alarms, "list").mockReturnValue([{ memberId: 0n, alarm: AlarmType.Corrupt }]);
  await scenario.takeBase();
  vi.restoreAllMocks();
  expect(await marks()).toEqual([false, true, true, true]);
  await scenario.prune({ retention });
  await scenario.prune({ retention: { count: 0, ageMs: 1 } });
  expect(await marks()).toEqual([false, true]);
  expect(scenario.backup.problems).toEqual(["disputed"]);
  expect(await scenario.succeed("backup", "list", `--dir=${scenario.target.url}`)).toContain("DISPUTED");
  for (const flags of [[], ["--to-revision=4"], ["--to-time=now"]]) {
    const values = await scenario.inspect([identity, ...flags], (member) => [get(member, "secret"), get(member, "b")]);
    expect(values).toEqual(["GOODGOOD", "b"]);
  }

  await scenario.write("c");
  await scenario.takeBase();
  await scenario.prune({ retention });
  expect(await marks()).toEqual([false]);
  expect(scenario.backup.problems).toEqual([]);
});

test.each(["missing", "corrupt"])("a disputed base must be named if a segment is %s", async (damage) => {
  const identity = await uploadCorruptBase();
  await scenario.stop();
  const clusterId = (...flags: string[]): Promise<bigint> =>
    scenario.inspect([identity, "--bump-revision=0", ...flags], (member) => member.clusterId);
  const intactId = await clusterId();
  const { key } = await scenario.segmentOf(2);
  if (damage === "missing") await scenario.store.remove(key);
  else await scenario.replace(key, (await scenario.read(key)).fill(0, 30, 34));
  const named = choicesIn(await scenario.failToRestore(identity)).find(
    (flags) => !flags.join().includes("--to-index"),
  )!;
  const { exit, stderr } = await scenario.run(...scenario.restoreArguments(identity, ...named).args);
  expect(stderr).toMatch(/Warning: .* is disputed .* confirmed it$/m);
  expect(exit).toBe(0);
  expect(await clusterId(...named)).not.toBe(intactId);
});

interface Expiry extends Partial<Pruning> {
  /** Positions in a timeline whose bases 0 and 1 are undisputed, and 2 to 6 disputed. */
  readonly kept: readonly number[];
  readonly corruptBase?: number;
  /** The segment before this base. */
  readonly lostSegment?: number;
  readonly note?: (index: number) => Note;
}

const ages = () => [70, 60, 50, 40, 30, 20, 10];
const expiries: Record<string, Expiry> = {
  "by count": { kept: [0, 1, 5, 6], retention: { count: 2, ageMs: 0 } },
  "by age": { kept: [1, 4, 5, 6], retention: { count: 1, ageMs: 25 }, agesMs: ages },
  "except before an unverified one": { kept: [1, 5, 6], isUnverified: true },
  "except the first after a lost segment": { kept: [1, 3, 6], lostSegment: 3 },
  "except the first after a corrupt base": { kept: [0, 1, 2, 6], corruptBase: 1 },
  "unless their successor is corrupt": { kept: [1, 2, 3, 4, 5, 6], corruptBase: 6 },
  "except around a recorded gap": { kept: [1, 3, 4, 6], note: (index) => ({ kind: "gap", first: index, index }) },
  "except around a change of recipients": {
    kept: [1, 3, 4, 6],
    note: (index) => ({ kind: "recipients", index, digest: recipientsDigest([]) }),
  },
  "except from a mismatch on": {
    kept: [1, 4, 5, 6],
    note: (index) => ({ kind: "mismatch", index, laterIndex: index + 100 }),
  },
};

test("disputed bases expire among themselves, and their revisions stay restorable", async () => {
  await scenario.start();
  for (let at = 1; at <= 6; at++) {
    await scenario.write(`k${at}`);
    if (at >= 2) disputeNext();
    await scenario.takeBase();
  }
  await scenario.stop();
  const [bases, timeline] = [await scenario.bases(), await scenario.timeline()];
  const { store, target, folder } = scenario;
  cpSync(target.url, join(folder, "original"), { recursive: true });
  for (const [name, { kept, corruptBase, lostSegment, note, ...options }] of Object.entries(expiries)) {
    rmSync(target.url, { recursive: true });
    cpSync(join(folder, "original"), target.url, { recursive: true });
    if (corruptBase !== undefined) await scenario.replace(bases[corruptBase].key, Buffer.from("corrupt"));
    if (lostSegment !== undefined) await store.remove((await scenario.segmentOf(bases[lostSegment].revision)).key);
    if (note !== undefined) await writeNote(store, timeline, note(bases[4].index));
    await scenario.prune({ retention, ...options });
    const left = (await scenario.bases()).map((base) => bases.findIndex(({ key }) => key === base.key));
    expect(left, name).toEqual(kept);
    expect(await marks(), name).toEqual(kept.map((at) => at >= 2));
    if (note !== undefined) continue;
    // Only a disputed base leads past the damage.
    const named =
      lostSegment === undefined && corruptBase !== 1 ? [] : [`--base=${bases[left.find((at) => at >= 2)!].key}`];
    expect(await scenario.restoredKeys(`--to-revision=${bases[4].revision}`, ...named), name).toEqual([
      "k1",
      "k2",
      "k3",
      "k4",
    ]);
    if (corruptBase === undefined && lostSegment === undefined) await scenario.succeed("backup", "verify", target.url);
  }
});

test("disputed snapshots expire among themselves", async () => {
  await scenario.start();
  const { member, folder } = scenario;
  const directory = join(folder, "snapshots");
  const tool = {
    verify: (path: string, scratch: string) => drill(member.platform, path, join(scratch, "drill")),
    encrypt: vi.fn(),
  };
  const { signal } = new AbortController();
  const names: string[] = [];
  for (const isDisputed of [false, false, true, true, true, true]) {
    await scenario.write("a");
    if (isDisputed) disputeNext();
    const job = { member, directory, retention: { count: 2, ageMs: 0 }, signal, recipients: [], tool };
    names.push((await takeBackup(job)).name);
  }
  const kept = readdirSync(directory).filter((name) => name.endsWith(".db"));
  expect(kept.sort()).toEqual([...names.slice(0, 2), ...names.slice(-2)].sort());
});

test("the commands that read a disputed snapshot report it", async () => {
  await scenario.start();
  await scenario.write("a");
  const { member, folder } = scenario;
  const directory = join(folder, "snapshots");
  const verify = (path: string, scratch: string) => drill(member.platform, path, join(scratch, "drill"));
  const { signal } = new AbortController();
  const job = { member, directory, retention, signal, recipients: [], tool: { verify, encrypt: vi.fn() } };
  const intact = await takeBackup(job);
  disputeNext();
  await takeBackup(job);
  const { name } = await takeBackup({ ...job, isUnconfirmed: true });
  const restore = ["restore", `--from=${directory}`, `--data-dir=${folder}/unused`, "--dry-run"];
  const readers = [directory, join(directory, name)].flatMap((source) => [
    ["backup", "verify", source],
    ["recover", `--from=${source}`],
  ]);
  for (const args of [restore, ...readers]) {
    const { exit, stdout, stderr } = await scenario.run(...args);
    const isNamed = args[1] === `--from=${join(directory, name)}`;
    expect(exit, args.join(" ")).toBe(args[1] === "verify" ? 3 : Number(!isNamed));
    expect(stdout + stderr, args.join(" ")).toContain(`${name} is disputed`);
  }
  expect((await scenario.succeed("backup", "list", `--dir=${directory}`)).match(/DISPUTED/g)).toHaveLength(2);
  expect(await scenario.succeed(...restore, "--to-revision=2")).toContain(intact.name);
});
