/** Which backup empty members restore, what they advise otherwise, and the lineage of the restored cluster. */
import { expect, test, vi } from "vitest";
import type { Timeline } from "../../src/backup/repository/timeline.ts";
import { StoreError } from "../../src/backup/store/object-store.ts";
import { initialClusterOf } from "../run/recover-machines.ts";
import type { Machine } from "../world/machine.ts";
import { Fleet } from "./fleet.ts";

const flags = ["--quorate-backup-url=s3://simulated/etcd", "--quorate-auto-join-restore"];

/** A sole member that has written timeline 1, and is stopped. */
async function backedUp(): Promise<{ fleet: Fleet; m1: Machine; objects: Map<string, Uint8Array> }> {
  const fleet = new Fleet({ seed: 1, size: 1, flags });
  const [m1] = fleet.machines;
  await serveEmpty(fleet, m1);
  return { fleet, m1, objects: fleet.world.backupStore.objects };
}

function startEmpty(fleet: Fleet, machine: Machine, ...more: string[]): void {
  fleet.halt(machine);
  machine.replaceDrive(fleet.random.uint32());
  machine.flags = [...machine.flags, ...more];
  fleet.start(machine);
}

/** Starts a sole member on an empty volume, lets it write a timeline, and stops it. @returns its keys. */
async function serveEmpty(fleet: Fleet, machine: Machine, ...more: string[]): Promise<string> {
  startEmpty(fleet, machine, `--initial-cluster=${initialClusterOf([machine])}`, ...more);
  expect(await fleet.settle([machine], 30_000), lastWait(machine)).toBe(true);
  await fleet.runFor(4_000);
  const read = await fleet.keysOn(machine);
  fleet.halt(machine);
  return [...(read?.keys ?? [])].join();
}

/** @returns the reason and the advice. */
async function waitEmpty(fleet: Fleet, machine: Machine, ...more: string[]): Promise<string> {
  startEmpty(fleet, machine, ...more);
  await fleet.runFor(10_000);
  expect(machine.isServing).toBe(false);
  return lastWait(machine);
}

function lastWait({ log }: Machine): string {
  return log.lines().findLast((line) => line.includes("waiting to join a cluster")) ?? "";
}

function advisedFlags(wait: string): string[] {
  return wait.match(/--quorate-auto-join-timeline=\S+/g) ?? [];
}

function manifests(objects: ReadonlyMap<string, Uint8Array>): Timeline[] {
  return [...objects].flatMap(([key, bytes]) =>
    key.endsWith("/timeline.json") ? (JSON.parse(Buffer.from(bytes).toString()) as Timeline) : [],
  );
}

/** Replaces the peer URLs of timeline 1. Release 0.3 writes none. */
function recordUrls(objects: Map<string, Uint8Array>, peerUrls: string[] | undefined): void {
  const [first] = manifests(objects);
  objects.set(`timelines/${first.id}/timeline.json`, Buffer.from(JSON.stringify({ ...first, peerUrls })));
}

test.each([true, false])(
  "new machines restore an upgraded deployment; its first URLs are known: %s",
  async (isKnown) => {
    const { fleet, m1, objects } = await backedUp();
    recordUrls(objects, undefined);
    await serveEmpty(fleet, m1);
    const [, second] = manifests(objects);
    const parent = { ...second.parent, peerUrls: undefined };
    if (!isKnown)
      objects.set(`timelines/${second.id}/timeline.json`, Buffer.from(JSON.stringify({ ...second, parent })));
    const stale = fleet.addMachine();
    const wait = await waitEmpty(
      fleet,
      stale,
      `--initial-cluster=${initialClusterOf([stale])}`,
      "--quorate-auto-join-timeline=1",
    );
    expect(advisedFlags(wait)).toEqual([expect.stringContaining(second.id)]);
    fleet.halt(stale);
    await serveEmpty(fleet, fleet.addMachine());
    expect(manifests(objects)[2].parent?.timeline).toBe(second.id);
    await fleet.finish();
  },
);

test("the uploader adds missing peer URLs to the manifest, and bounds the former ones", async () => {
  const { fleet, m1, objects } = await backedUp();
  fleet.start(m1);
  const former = Array.from({ length: 500 }, (_, count) => `http://former-${count}:2380`);
  for (const recorded of [undefined, former]) {
    recordUrls(objects, recorded);
    await fleet.runFor(35_000);
    const { peerUrls = [] } = manifests(objects)[0];
    expect([peerUrls[0], peerUrls.at(-1)]).toEqual([recorded?.[0] ?? m1.peerUrl, m1.peerUrl]);
    expect(peerUrls.length).toBeLessThan(100);
  }
  await fleet.finish();
});

test.each([2023, 2027])("in %d, a second restore of one backup starts after the first one's writes", async (year) => {
  const { fleet, m1, objects } = await backedUp();
  const original = new Map(objects);
  m1.wallOffsetMs = (year - 2023) * 366 * 86_400_000;
  const starts = [];
  for (let count = 0; count < 2; count++) {
    await serveEmpty(fleet, m1);
    const restored = m1.log.lines().findLast((line) => line.includes("start-revision"));
    starts.push(Number(/start-revision\D+(\d+)/.exec(restored ?? "")?.[1]));
    for (const key of objects.keys()) if (!original.has(key)) objects.delete(key);
  }
  expect(starts[1]).toBeGreaterThan(starts[0] + 1_000);
  await fleet.finish();
});

test("a moved cluster is restored twice, although the store denies overwrites", async () => {
  const { fleet, m1, objects } = await backedUp();
  recordUrls(objects, ["http://former:2380"]);
  let denied = 0;
  fleet.world.backupStore.onPut = (key, bytes) => {
    if (!key.endsWith("/timeline.json") || !objects.has(key)) return bytes;
    denied++;
    throw new StoreError("access denied", false);
  };
  fleet.start(m1);
  await fleet.runFor(65_000);
  expect(denied).toBe(1);
  expect((await fleet.metricsOf(m1)).value("quorate_backup_failures_total")).toBe(0);
  for (let count = 0; count < 2; count++) await serveEmpty(fleet, m1);
  await fleet.finish();
});

test.each([true, false])("production does not restore a rehearsal; its manifest has peer URLs: %s", async (hasUrls) => {
  const { fleet, m1, objects } = await backedUp();
  if (!hasUrls) recordUrls(objects, undefined);
  expect(await serveEmpty(fleet, fleet.addMachine())).toMatch(/m1-.*m2-/);
  const wait = await waitEmpty(fleet, m1);
  expect(wait).toContain("several deployments");
  expect(await serveEmpty(fleet, m1, advisedFlags(wait)[0])).not.toContain("m2-");
  expect(await waitEmpty(fleet, m1)).toMatch(/which timeline 000003-\w+ continues/);
  await fleet.finish();
});

test("a snapshot of another deployment needs a selection too", async () => {
  const { fleet, m1, objects } = await backedUp();
  const [, record] = [...objects].find(([key]) => key.endsWith(".db.json"))!;
  const name = "etcd-ab-20990101T000000Z-r1000000000.db";
  objects.set(name, new Uint8Array(1_000));
  objects.set(
    `${name}.json`,
    Buffer.from(Buffer.from(record).toString().replaceAll(m1.peerUrl, "http://rehearsal:2380")),
  );
  expect(await waitEmpty(fleet, m1)).toMatch(/several deployments.*cluster ab at http:..rehearsal/);
  await fleet.finish();
});

test("a deployment that began with another's timeline does not restore it again", async () => {
  const { fleet } = await backedUp();
  const moved = fleet.addMachine();
  await serveEmpty(fleet, moved, "--quorate-auto-join-timeline=1");
  const advised = advisedFlags(await waitEmpty(fleet, moved));
  expect(advised).toEqual([expect.stringContaining("=000002-")]);
  await serveEmpty(fleet, moved, ...advised);
  await fleet.finish();
});

test("if the newest timeline has no base, the advised one is accepted", async () => {
  const { fleet, m1, objects } = await backedUp();
  for (let count = 0; count < 2; count++) await serveEmpty(fleet, m1);
  for (const key of objects.keys()) if (/^timelines\/000003-.*\/bases\//.test(key)) objects.delete(key);
  const advised = advisedFlags(await waitEmpty(fleet, m1));
  expect(advised).toEqual([expect.stringContaining("=000002-")]);
  await serveEmpty(fleet, m1, ...advised);
  await fleet.finish();
});

test("with a restore URL, members wait if their own repository holds data, or the source holds none", async () => {
  const { fleet, m1, objects } = await backedUp();
  // Both URLs lead to the simulator's only store.
  expect(await waitEmpty(fleet, m1, "--quorate-auto-join-restore-url=s3://alias")).toContain("own repository");
  objects.clear();
  expect(await waitEmpty(fleet, m1)).toContain("--quorate-auto-join-restore-url holds no backup");
  await fleet.fetch(m1.clientUrl, "/health");
  expect(m1.log.lines().at(-1)).toBe(lastWait(m1));
  await fleet.finish();
});

test("a failing restore backs off, and succeeds once the base is intact", async () => {
  const { fleet, m1, objects } = await backedUp();
  const [baseKey, base] = [...objects].find(([key]) => key.endsWith(".db"))!;
  const onGet = vi.spyOn(fleet.world.backupStore, "onGet");
  base[100] ^= 1;
  expect(await waitEmpty(fleet, m1)).toContain("cannot restore the backup");
  await fleet.runFor(110_000);
  expect(onGet.mock.calls.filter(([key]) => key === baseKey)).toHaveLength(4);
  base[100] ^= 1;
  expect(await fleet.settle()).toBe(true);
  await fleet.finish();
});

test.each(["its admission", "a peer"])(
  "a joined member starts the timeline with the origin from %s",
  async (source) => {
    const { fleet, m1, objects } = await backedUp();
    const joined = [fleet.addMachine(), fleet.addMachine()];
    startEmpty(fleet, m1);
    const hasRestored = (): boolean => m1.log.lines().some((line) => line.includes("restored the backup"));
    for (let ms = 0; ms < 30_000 && !hasRestored(); ms++) await fleet.runFor(1);
    const endFault = fleet.world.backupStore.inject("down");
    await fleet.requireSettled([m1]);
    // Without auto-join on any voter, a member adds itself through the client API. Without a backup, a peer serves no origin.
    fleet.halt(m1);
    const disabled = source === "a peer" ? "--quorate-auto-join=false" : "--quorate-backup-url=";
    m1.flags = [...m1.flags, "--quorate-auto-join-restore=false", disabled];
    fleet.start(m1, ...joined);
    expect(await fleet.settle()).toBe(true);
    await fleet.runFor(1_000);
    fleet.halt(m1);
    expect(manifests(objects)).toHaveLength(1);
    endFault();
    await fleet.runFor(20_000);
    const [first, second] = manifests(objects);
    expect(second).toMatchObject({ parent: { timeline: first.id }, supersedes: { [first.id]: expect.any(Number) } });
    await fleet.finish();
  },
);
