/**
 * A volume that cannot rename over an open file needs two renames to replace the database. Wherever that is interrupted or fails,
 * the next start has every acknowledged write, and no second copy of the database remains.
 */
import { afterEach, expect, test } from "vitest";
import { DiskError } from "../../src/platform/disk.ts";
import type { VirtualDrive } from "../../src/platform/virtual/index.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { everyNth } from "../support/counts.ts";
import { get, put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";

const snapDir = "/etcd/member/snap";
const database = `${snapDir}/db`;
/** With Raft snapshots, the WAL alone cannot rebuild the database. */
const flags = ["--snapshot-count=5", "--snapshot-catchup-entries=1"];

let fleet: VirtualFleet;
let acknowledged: string[];
let writes = 0;

afterEach(() => fleet.close());

const memberOf = (name: string): Member => fleet.machine(name).running!.member;
const databasesOf = (name: string): string[] =>
  fleet
    .diskOf(name)
    .list(snapDir)
    .filter((file) => file.startsWith("db"));

async function write(name: string): Promise<void> {
  const key = `key-${writes++}`;
  await put(memberOf(name), key, "stored");
  acknowledged.push(key);
}

async function bootstrap(size: number, denied: VirtualDrive["deniedWhileOpen"] = ["rename"]): Promise<void> {
  acknowledged = [];
  fleet = VirtualFleet.plan(size, flags);
  for (const { drive } of fleet.machines.values()) drive.deniedWhileOpen = denied;
  await fleet.run(Promise.all([...fleet.machines.keys()].map((name) => fleet.restart(name))));
  for (let count = 0; count < 12; count++) await fleet.run(write("m1"));
}

/** Without a repair from the peers, which would hide a lost database. */
async function expectCompleteRestart(name: string, what = ""): Promise<void> {
  await fleet.run(fleet.restart(name));
  await fleet.advance(6_000);
  expect(
    acknowledged.filter((key) => get(memberOf(name), key) === undefined),
    what,
  ).toEqual([]);
  expect(fleet.machine(name).hasLogged(".broken"), what).toBe(false);
  expect(databasesOf(name), what).toEqual(["db"]);
}

/** Ends the process before the `count`-th disk operation from the first rename of the database on. @returns a test for that. */
function interruptAt(name: string, count: number, how: "killed" | "powerFailed"): () => boolean {
  const { drive } = fleet.machine(name);
  let seen = 0;
  drive.fault = (operation, path) => {
    if ((seen === 0 && (operation !== "rename" || path !== database)) || ++seen < count) return;
    drive.fault = undefined;
    fleet.kill(name, how);
    fleet.machine(name).platform!.disk.checkAlive();
  };
  return () => seen >= count;
}

/** Each prepares a member, and returns its name and what starts the replacement. */
const replacements: Record<string, (denied: VirtualDrive["deniedWhileOpen"]) => Promise<[string, () => unknown]>> = {
  async "a defragmentation"(denied) {
    await bootstrap(1, denied);
    const start = (): void => {
      void memberOf("m1").backend.defragment();
      for (let count = 0; count < 8; count++) void write("m1");
    };
    return ["m1", start];
  },
  async "the installation of a snapshot"(denied) {
    await bootstrap(3, denied);
    const [leader, follower] = [true, false].map((leads) =>
      [...fleet.machines.keys()].find((name) => memberOf(name).raft.isLeader === leads)!,
    );
    fleet.kill(follower);
    for (let count = 0; count < 120; count++) await fleet.run(write(leader));
    await fleet.advance(6_000);
    return [follower, () => fleet.restart(follower)];
  },
};

const cases = Object.keys(replacements).flatMap((replacement) =>
  (["killed", "powerFailed"] as const).flatMap((how) =>
    ([["rename"], ["rename", "remove"]] as const).map((denied) => ({ replacement, how, denied })),
  ),
);

test.each(everyNth(3, cases))(
  "$replacement is interrupted at each step: $how, $denied",
  async ({ replacement, how, denied }) => {
    let withoutDatabase = 0;
    for (let count = 1; count <= 10; count++) {
      const [name, start] = await replacements[replacement](denied);
      const isInterrupted = interruptAt(name, count, how);
      start();
      await fleet.advance(7_000);
      expect(fleet.machine(name).failure).toBeUndefined();
      fleet.machine(name).drive.fault = undefined;
      if (!isInterrupted()) {
        expect(databasesOf(name)).toEqual(["db"]);
        fleet.kill(name, how);
      }
      if (!databasesOf(name).includes("db")) withoutDatabase++;
      await expectCompleteRestart(name, `operation ${count}`);
      fleet.close();
    }
    // A power failure may lose the first rename.
    if (how === "killed") expect(withoutDatabase).toBeGreaterThan(0);
  },
);

async function killBetweenRenames(): Promise<void> {
  await bootstrap(1);
  const isInterrupted = interruptAt("m1", 2, "killed");
  void memberOf("m1").backend.defragment();
  await fleet.scheduler.runUntil(isInterrupted);
  expect(databasesOf("m1")).toEqual(["db.replaced-1", "db.tmp.0"]);
}

test.each(["nothing", "a blank file", "an empty database"])(
  "with %s in its place, the database is restored although the power fails at any step of that",
  async (content) => {
    for (let count = 1; count <= 12; count++) {
      await killBetweenRenames();
      const { drive } = fleet.machine("m1");
      const disk = fleet.diskOf("m1");
      if (content === "a blank file") disk.open(database, "createNew").close();
      else if (content === "an empty database") {
        const { clock, log } = fleet.outside();
        await fleet.run((await fleet.run(Backend.open(disk, clock, log, database))).close());
      }
      let hasCrashed = false;
      drive.crashAt(drive.operationCount + count, () => (hasCrashed = true));
      fleet.restart("m1").catch(() => undefined);
      await fleet.scheduler.runUntil(() => hasCrashed);
      fleet.kill("m1");
      await expectCompleteRestart("m1", `operation ${count}`);
      fleet.close();
    }
  },
);

test("a start deletes no file that was moved aside while the database is corrupt", async () => {
  await killBetweenRenames();
  const file = fleet.diskOf("m1").open(database, "createNew");
  file.writeSync(new Uint8Array(20_000).fill(0xee), 0);
  file.close();
  await expect(fleet.run(fleet.restart("m1"))).rejects.toThrow("corrupt");
  expect(databasesOf("m1")).toContain("db.replaced-1");
});

test.each([
  { failing: [1], code: "EACCES", left: "db" },
  { failing: [2], code: "EACCES", left: "db" },
  { failing: [2], code: "EIO", left: "db" },
  { failing: [2, 3], code: "EIO", left: "db.replaced-1" },
])("$code from the renames $failing fails a defragmentation, and leaves $left", async ({ failing, code, left }) => {
  await bootstrap(1);
  const { drive } = fleet.machine("m1");
  let renames = 0;
  drive.fault = (operation, path) => {
    if (operation === "rename" && path.startsWith(database) && failing.includes(++renames))
      throw new DiskError(code, path, code);
  };
  await expect(fleet.run(memberOf("m1").backend.defragment())).rejects.toThrow(code);
  await fleet.run(write("m1"));
  await fleet.advance(11_000);
  expect(databasesOf("m1")).toEqual([left]);
  expect(memberOf("m1").dataDir.problem).toBe(left === "db" ? undefined : "displaced");
  fleet.kill("m1", "powerFailed");
  await expectCompleteRestart("m1");
});

test("the member is not suspended while its database is moved aside", async () => {
  await bootstrap(1);
  const { disk } = fleet.machine("m1").platform!;
  const rename = disk.renameAsync.bind(disk);
  disk.renameAsync = (from, to) => disk.after(2_500, () => rename(from, to)).then((renamed) => renamed);
  await fleet.run(memberOf("m1").backend.defragment());
  expect(fleet.machine("m1").hasLogged("no longer in its data directory")).toBe(false);
});

test("an old file that cannot be deleted while a snapshot reads it is deleted afterwards", async () => {
  await bootstrap(1, ["rename", "remove"]);
  const image = await fleet.run(memberOf("m1").backend.snapshot());
  for (let count = 0; count < 2; count++) await fleet.run(memberOf("m1").backend.defragment());
  await fleet.advance(11_000);
  expect(databasesOf("m1")).toEqual(["db", "db.replaced-1"]);
  image.close();
  await fleet.advance(6_000);
  expect(databasesOf("m1")).toEqual(["db"]);
});
