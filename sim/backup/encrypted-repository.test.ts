/** Members that lose their age recipients store nothing in an encrypted repository, and do not hinder those that have them. */
import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import { generateIdentity, identityToRecipient } from "age-encryption";
import { afterAll, beforeAll, expect, test, vi } from "vitest";
import { noteKey, parseSegmentKey } from "../../src/backup/repository/keys.ts";
import { fullOr } from "../../test/support/counts.ts";
import { Fleet } from "../auto-join/fleet.ts";
import type { Machine } from "../world/machine.ts";

// Virtual time does not wait for WebCrypto, which works in real threads.
const x25519 = join(dirname(createRequire(import.meta.url).resolve("age-encryption")), "x25519.js");
const { forceWebCryptoOff } = (await import(x25519)) as { forceWebCryptoOff: (isOff: boolean) => void };
beforeAll(() => forceWebCryptoOff(true));
afterAll(() => forceWebCryptoOff(false));

test.each(fullOr([1, 2, 3], [1]))("takeovers, backfills and new members stay encrypted; seed %d", async (seed) => {
  const recipient = await identityToRecipient(await generateIdentity());
  const fleet = new Fleet({ seed, size: 3, flags: ["--quorate-backup-url=s3://simulated/etcd"] });
  const { machines, random } = fleet;
  const store = fleet.world.backupStore;
  const hostFor = store.hostFor.bind(store);
  const encrypting = new Set<Machine>();
  let nextRecipients: string[] = [];
  vi.spyOn(store, "hostFor").mockImplementation((platform) => {
    const recipients = nextRecipients;
    return { ...hostFor(platform), recipients: () => Promise.resolve(recipients) };
  });
  const restart = async (machine: Machine, encrypts: boolean, isWiped = false): Promise<void> => {
    fleet.halt(machine);
    if (isWiped) machine.replaceDrive(random.uint32());
    nextRecipients = encrypts ? [recipient] : [];
    encrypting[encrypts ? "add" : "delete"](machine);
    fleet.start(machine);
    await fleet.runFor(500);
  };
  const plainKeys = (): string[] => [...store.objects.keys()].filter((key) => /\.(db|gz)$/.test(key));
  const gauge = async (machine: Machine, name: string): Promise<number | undefined> =>
    (await fleet.metricsOf(machine)).value(`quorate_backup_${name}`);
  const loseSegment = (): void => {
    const key = [...store.objects.keys()].filter((each) => each.includes("/changes/")).at(-2) ?? "";
    const timeline = key.split("/")[1];
    const { first, index } = parseSegmentKey(timeline, key, 0)!;
    store.objects.delete(key);
    store.objects.set(noteKey(timeline, { kind: "gap", first, index }), Buffer.from("\n"));
  };

  for (const machine of machines) await restart(machine, false);
  await fleet.requireSettled();
  await fleet.runFor(5_000);
  // The standbys have last seen the repository while it was plain.
  const roles = [];
  for (const machine of machines) roles.push(await gauge(machine, "uploader"));
  const uploader = machines[roles.indexOf(1)];
  await restart(uploader, true);
  await fleet.runFor(6_000);
  fleet.halt(uploader);
  const plainBefore = plainKeys();
  await fleet.runFor(10_000);
  await restart(uploader, true);
  expect(plainBefore).not.toEqual([]);

  for (let round = 0; round < 5; round++) {
    // The last round leaves no member with recipients.
    if (round < 4) await restart(machines[random.below(3)], random.below(3) === 0, round === 2);
    else for (const machine of machines) await restart(machine, false);
    await fleet.requireSettled();
    if (round % 2 === 1) loseSegment();
    await fleet.runFor(10_000);
    // A member that lacks entries starts a timeline only after 20 seconds.
    for (const machine of encrypting) if (Number(await gauge(machine, "lag_seconds")) > 5) await fleet.runFor(20_000);
    expect(plainKeys()).toEqual(plainBefore);
    for (const machine of machines)
      expect(await gauge(machine, "unencrypted_refused"), machine.name).toBe(Number(!encrypting.has(machine)));
    for (const machine of encrypting) expect(await gauge(machine, "lag_seconds"), `round ${round}`).toBeLessThan(10);
  }

  machines[0].flags = [...machines[0].flags, "--quorate-backup-allow-unencrypted"];
  await restart(machines[0], false);
  await fleet.runFor(65_000);
  expect(plainKeys().length).toBeGreaterThan(plainBefore.length);
  for (const machine of machines) expect(await gauge(machine, "unencrypted_refused")).toBe(0);
  expect(await fleet.finish()).toEqual([]);
});
