/**
 * Cuts the power of one member, in virtual time, at each disk operation of a short scenario: bootstrap, writes, a
 * compaction, a Raft snapshot, a graceful shutdown and a restart. Whichever unsynced data the drive keeps, every
 * acknowledged write survives, and nothing appears that was never requested.
 */
import { expect, test } from "vitest";
import type { VirtualPlatform } from "../../src/platform/virtual/index.ts";
import { memberConfig, type MemberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { decodeKeyValue } from "../../src/wire/hot/key-value.ts";
import { encodeDeleteRangeRequest } from "../../src/wire/hot/kv-requests.ts";
import { fullOr } from "../support/counts.ts";
import { propose, put, rangeAll } from "../support/member.ts";
import { VirtualMachine } from "../support/virtual-machine.ts";

const none = new Uint8Array(0);
const config = memberConfig({ dataDir: "/data", snapshotCount: 5, backendBatchIntervalMs: 20, maxWals: 1 });
const withoutFsync = { ...config, unsafeNoFsync: true };
const stride = fullOr(1, 7);
/** A keyspace: key → value. */
type Keyspace = Map<string, string>;

/** The client's view: the state after the last acknowledged request, and the request in flight. */
class ClientView {
  acknowledged: Keyspace = new Map();
  /** The state if the request in flight takes effect. */
  pending: Keyspace | undefined;

  async track(change: (keys: Keyspace) => void, request: () => Promise<unknown>): Promise<void> {
    const after = new Map(this.acknowledged);
    change(after);
    this.pending = after;
    await request();
    this.acknowledged = after;
    this.pending = undefined;
  }
}

async function startReady(platform: VirtualPlatform, settings: MemberConfig = config): Promise<Member> {
  const member = await startMember(settings, platform);
  await member.whenReady();
  return member;
}

/** The scenario that the power failure interrupts. */
async function runScenario(platform: VirtualPlatform, view: ClientView, settings: MemberConfig): Promise<void> {
  let member = await startReady(platform, settings);
  for (let round = 0; round < 8; round++) {
    const key = `key-${round % 3}`;
    const value = `value-${round}`;
    await view.track(
      (keys) => keys.set(key, value),
      () => put(member, key, value),
    );
    if (round === 4) {
      const request = encodeDeleteRangeRequest({ key: Buffer.from("key-0"), rangeEnd: none, prevKv: false });
      await view.track(
        (keys) => keys.delete("key-0"),
        () => propose(member, "deleteRange", request),
      );
      await propose(member, "compaction", CompactionRequest.encode({ revision: 4n, physical: false }).finish());
      await new Promise<void>((resolve) => platform.clock.setTimer(resolve, 50));
    }
  }
  await member.stop();
  member = await startReady(platform, settings);
  await view.track(
    (keys) => keys.set("last", "word"),
    () => put(member, "last", "word"),
  );
  await member.stop();
}

function keyspace(member: Member): Keyspace {
  const pairs = member.store.range(rangeAll()).response.kvs.map((kv) => decodeKeyValue(kv));
  return new Map(pairs.map(({ key, value }) => [Buffer.from(key).toString(), Buffer.from(value).toString()]));
}

function sorted(keys: Keyspace): [string, string][] {
  return [...keys].sort(([a], [b]) => (a < b ? -1 : 1));
}

/** Runs the scenario until the power fails at `operation`. @returns false if the scenario finished first. */
async function crashAt(operation: number, settings: MemberConfig = config): Promise<boolean> {
  const machine = new VirtualMachine(operation);
  const view = new ClientView();
  const platform = machine.boot();
  const hasCrashed = await machine.crashDuring(platform, operation, () => runScenario(platform, view, settings));
  if (!hasCrashed) return false;
  const { acknowledged, pending } = view;
  const member = await machine.scheduler.run(startReady(machine.boot()));
  const found = keyspace(member);
  const outcomes = [acknowledged, ...(pending === undefined ? [] : [pending])].map(sorted);
  // Compare arrays, not maps: `toContainEqual` treats any two maps as equal.
  expect(outcomes, `power failed at operation ${operation}`).toContainEqual(sorted(found));
  // The member still works: a write after the crash survives another restart.
  await machine.scheduler.run(put(member, "after", "crash"));
  await machine.scheduler.run(member.stop());
  const again = await machine.scheduler.run(startReady(machine.boot()));
  expect(keyspace(again)).toEqual(new Map([...found, ["after", "crash"]]));
  await machine.scheduler.run(again.stop());
  return true;
}

test("a power failure at any disk operation loses no acknowledged write and invents none", async () => {
  let operation = 1;
  while (await crashAt(operation)) operation += stride;
  // Guards against the loop ending early.
  expect(operation).toBeGreaterThan(60);
}, 240_000);

test("the check detects the data loss of a member that does not fsync", async () => {
  const losses: unknown[] = [];
  for (let operation = 1; operation < 200; operation += stride) {
    try {
      if (!(await crashAt(operation, withoutFsync))) break;
    } catch (error) {
      losses.push(error);
    }
  }
  expect(losses.map(String)).toContainEqual(expect.stringContaining("power failed at operation"));
}, 240_000);
