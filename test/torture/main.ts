/**
 * npm run torture -- [--seconds 60] [--members 3] [--go COUNT --peers DIR] [--seed N] [--heal-limit MS] [--small-cache] [--apply-ahead]
 *
 * Runs real processes under seeded faults: kill -9 and SIGSTOP, and as root also partitions (two-way, one-way,
 * flapping), 5 % packet loss and 200 ms delay. The clients record a history, which the simulator's checkers verify, and
 * at the end all members must have the same HashKV. After each fault the cluster must serve again within the limit (by
 * default two election timeouts). `--go 1` runs one member as upstream etcd. With `--small-cache`, the database is
 * several times the page cache, and a run without misses fails. `--apply-ahead` sets `--quorate-apply-ahead`.
 */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { checkHistory } from "../../sim/checkers/check-history.ts";
import { Recording, RecordingClient } from "../../sim/history/recorder.ts";
import { probeErrors } from "../../sim/workload/error-probe.ts";
import { runWatcher } from "../../sim/workload/watcher.ts";
import type { Request } from "../../sim/history/history.ts";
import { methods } from "../../src/client/methods.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { generator } from "../fuzz/random.ts";
import { SmallCache } from "../small-cache/small-cache.ts";
import { connect } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { freePorts } from "../support/process.ts";
import { TorturedMember } from "./members.ts";
import { openNetwork } from "./network.ts";

const { values: options } = parseArgs({
  options: {
    seconds: { type: "string", default: "60" },
    members: { type: "string", default: "3" },
    go: { type: "string", default: "0" },
    peers: { type: "string", default: join("node_modules", ".cache", "peers") },
    seed: { type: "string", default: String(Date.now() % 1_000_000) },
    "heal-limit": { type: "string", default: "2000" },
    "small-cache": { type: "boolean" },
    "apply-ahead": { type: "boolean", default: false },
  },
});
const count = Number(options.members);
const healLimitMs = Number(options["heal-limit"]);
const random = generator(Number(options.seed));
const clients = 5;
/** Watchers also show the linearizability search which writes with lost responses took effect. */
const watchers = 2;
/** The time allowed for the last watch events to arrive. */
const settleMs = 1_000;
const requestMs = 1_500;
/** The mean pause between a client's requests. The checker can handle a few thousand operations. */
const pauseMs = 60;
/** Only early expiry is checked: the run ends too soon after its last fault to see a late one. */
const leaseRules = { clockDrift: 0.01, quietSince: Infinity, slackMs: 0 };
const keys = ["a", "b", "c", "d", "e"];

const smallCache = options["small-cache"] === true ? new SmallCache(16 << 10) : undefined;
const quorate = {
  command: smallCache?.command ?? join("bin", "etcd"),
  env: { ...smallCache?.env, ...(options["apply-ahead"] ? { ETCD_QUORATE_APPLY_AHEAD: "true" } : {}) },
};
const network = await openNetwork(count);
const folder = mkdtempSync(join(tmpdir(), "quorate-torture-"));
const ports = await freePorts(count * 2);
const members = Array.from({ length: count }, (_, number) => {
  const program = number < Number(options.go) ? { command: join(options.peers, "etcd36") } : quorate;
  return new TorturedMember(number, program, folder, { network, ports });
});
const sleep = (ms: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, ms));
const recording = new Recording();
const now = (): number => performance.now();
let isOver = false;
let shouldStopWatching = false;
let written = 0;

async function cleanUp(): Promise<void> {
  await Promise.all(members.map((member) => member.kill()));
  network.close();
}
for (const signal of ["SIGINT", "SIGTERM"] as const) {
  process.on(signal, () => void cleanUp().then(() => process.exit(1)));
}

function request(): Request {
  const key = keys[random(keys.length)];
  const label = `v${++written}`;
  const value = smallCache === undefined ? label : label.padEnd(random(8_000), label);
  switch (random(8)) {
    case 0:
    case 1:
    case 2:
      return { kind: "put", key, value };
    case 3:
      return { kind: "range", key: "a", end: "z" };
    case 4:
      return { kind: "range", key, isSerializable: random(2) === 0 };
    case 5:
      return { kind: "delete", key };
    default:
      return {
        kind: "txn",
        compare: [{ key, target: "version", is: "=", to: random(3) }],
        success: [{ kind: "put", key, value }],
        failure: [{ kind: "range", key }],
      };
  }
}

async function load(id: number): Promise<void> {
  while (!isOver) {
    const { endpoint } = members[random(count)];
    const client = connect(endpoint);
    const recorder = new RecordingClient({ id, client, recording, now, timeoutMs: requestMs });
    for (let requests = 5 + random(20); requests > 0 && !isOver; requests--) {
      const { kind } = await recorder.perform(request());
      await sleep(random(2 * pauseMs));
      if (kind === "unknown") break;
    }
    client.close();
  }
}

/** Watches all keys, resumes when its stream ends, and moves between members. */
async function watch(position: number): Promise<void> {
  const watcherRandom = new SeededRandom(Number(options.seed) + position);
  const id = clients + position;
  const recorders = members.map(({ endpoint }) => {
    const client = connect(endpoint);
    return new RecordingClient({ id, client, recording, now, timeoutMs: requestMs });
  });
  const choose = (choice: number): RecordingClient => recorders[choice % count];
  await runWatcher({
    id,
    position: 0,
    random: watcherRandom,
    connect: choose,
    sleep,
    isOver: () => shouldStopWatching,
  });
  for (const { client } of recorders) client.close();
}

/** Upstream members are left out: they write a transaction whose top-level range fails on the proposer. */
async function probe(): Promise<void> {
  const id = clients + watchers;
  const recorders = members.slice(Number(options.go)).map(({ endpoint }) => {
    return new RecordingClient({ id, client: connect(endpoint), recording, now, timeoutMs: requestMs });
  });
  if (recorders.length === 0) return;
  const choose = (choice: number): RecordingClient => recorders[choice % recorders.length];
  const seeded = new SeededRandom(Number(options.seed) + id);
  await probeErrors({ id, random: seeded, connect: choose, sleep, isOver: () => isOver });
  for (const { client } of recorders) client.close();
}

/** The number of a running member that reports itself as the leader, if any. */
async function leader(): Promise<number | undefined> {
  for (const member of members) {
    if (!member.isUp) continue;
    const client = connect(member.endpoint);
    try {
      const { leader, header } = await client.call(methods.status, {}, { timeoutMs: 500 });
      if (leader !== 0n && leader === header?.memberId) return member.number;
    } catch {
      // Killed, stopped or partitioned.
    } finally {
      client.close();
    }
  }
  return undefined;
}

/** The milliseconds until every member serves a linearizable read. */
async function timeUntilServing(): Promise<number> {
  const started = now();
  await Promise.all(
    members.map(async ({ endpoint }) => {
      for (;;) {
        const client = connect(endpoint);
        try {
          await client.call(methods.range, { key: Buffer.from("a") }, { timeoutMs: 500 });
          return;
        } catch {
          if (now() - started > 60_000) throw new Error(`${endpoint} does not serve a minute after the fault ended`);
          await sleep(20);
        } finally {
          client.close();
        }
      }
    }),
  );
  return now() - started;
}

interface Fault {
  readonly name: string;
  readonly isPossible: boolean;
  /** Injects the fault, and resolves when its duration is over. */
  readonly run: (victim: number, others: readonly number[]) => Promise<void>;
}

const cutBoth = (victim: number, others: readonly number[]): void => {
  for (const other of others) {
    network.cut(victim, other);
    network.cut(other, victim);
  }
};

const faults: readonly Fault[] = [
  {
    name: "kill -9",
    isPossible: true,
    async run(victim) {
      // The restart would hide a crash.
      if (!members[victim].isUp) throw new Error(`m${victim} exited before it was killed`);
      await members[victim].kill();
      await sleep(random(1_500));
      members[victim].start();
    },
  },
  {
    name: "SIGSTOP",
    isPossible: true,
    async run(victim) {
      members[victim].signal("SIGSTOP");
      await sleep(500 + random(2_500));
      members[victim].signal("SIGCONT");
    },
  },
  {
    name: "cut off",
    isPossible: network.canCut,
    async run(victim, others) {
      cutBoth(victim, others);
      await sleep(2_000 + random(2_000));
    },
  },
  {
    name: "cut off one way",
    isPossible: network.canCut,
    async run(victim, others) {
      for (const other of others) network.cut(victim, other);
      await sleep(2_000 + random(2_000));
    },
  },
  {
    name: "flapping",
    isPossible: network.canCut,
    async run(victim, others) {
      for (let times = 0; times < 6; times++) {
        cutBoth(victim, others);
        await sleep(100 + random(300));
        network.heal();
        await sleep(100 + random(300));
      }
    },
  },
  {
    name: "5 % loss",
    isPossible: network.canShape,
    async run() {
      for (const { number } of members) network.shape(number, { delayMs: 0, lossRate: 0.05 });
      await sleep(3_000);
    },
  },
  {
    name: "200 ms delay",
    isPossible: network.canShape,
    async run(victim) {
      network.shape(victim, { delayMs: 200, lossRate: 0 });
      await sleep(3_000);
    },
  },
];

async function torture(): Promise<string[]> {
  const possible = faults.filter(({ isPossible }) => isPossible);
  const skipped = faults.filter(({ isPossible }) => !isPossible).map(({ name }) => name);
  if (skipped.length > 0) console.log(`skipped, because they need root and network namespaces: ${skipped.join(", ")}`);
  if (skipped.length > 0 && process.env["CI"] === "true") throw new Error("CI must inject every kind of fault");
  const slow: string[] = [];
  const until = now() + Number(options.seconds) * 1000;
  for (let round = 0; round < possible.length || now() < until; round++) {
    // Run every kind once before choosing at random.
    const fault = round < possible.length ? possible[round] : possible[random(possible.length)];
    const leaderNumber = await leader();
    const victim = random(3) > 0 && leaderNumber !== undefined ? leaderNumber : random(count);
    const others = members.map(({ number }) => number).filter((number) => number !== victim);
    await fault.run(victim, others);
    network.heal();
    const took = await timeUntilServing();
    const line = `${fault.name} of m${victim}${victim === leaderNumber ? " (leader)" : ""}: all members serve after ${took.toFixed(0)} ms`;
    console.log(line);
    if (took > healLimitMs) slow.push(line);
    await sleep(500);
  }
  return slow;
}

async function hashes(): Promise<string[]> {
  await timeUntilServing();
  return Promise.all(
    members.map(async ({ endpoint }) => {
      const client = connect(endpoint);
      // The writes have stopped, so after a linearizable read the member has applied all of them.
      await client.call(methods.range, { key: Buffer.from("a") }, { timeoutMs: 10_000 });
      const { hash, header, compactRevision } = await client.call(methods.hashKv, {}, { timeoutMs: 10_000 });
      client.close();
      return `revision ${header?.revision} compacted ${compactRevision} hash ${hash}`;
    }),
  );
}

let failed = false;
try {
  console.log(`seed ${options.seed}, ${count} members, ${options.go} of them upstream; logs in ${folder}`);
  for (const member of members) member.start();
  await timeUntilServing();
  const loads = [...Array.from({ length: clients }, (_, id) => load(id)), probe()];
  const watches = Array.from({ length: watchers }, (_, position) => watch(position));
  const slow = await torture();
  // A history without writes or events satisfies every checker.
  await eventually("a put is acknowledged", () =>
    recording.operations.some(({ request, outcome }) => request.kind === "put" && outcome.kind === "ok"),
  );
  await eventually("a watch receives an event", () =>
    recording.watches.some(({ messages }) => messages.some(({ kind }) => kind === "events")),
  );
  isOver = true;
  await Promise.all(loads);
  const all = await hashes();
  await sleep(settleMs);
  shouldStopWatching = true;
  await Promise.all(watches);
  console.log(all.map((line, number) => `m${number}: ${line}`).join("\n"));
  if (new Set(all).size > 1) failed = true;
  const acknowledged = recording.operations.filter(({ outcome }) => outcome.kind === "ok").length;
  const upstreamEndpoints = members.slice(0, Number(options.go)).map(({ endpoint }) => endpoint);
  const { violations, isUndecided } = checkHistory(recording, { leases: leaseRules, upstreamEndpoints });
  console.log(
    `${recording.operations.length} operations, ${acknowledged} acknowledged; ${violations.length} violations`,
  );
  for (const { checker, message, details } of violations)
    console.log(`${checker}: ${message}\n  ${details.join("\n  ")}`);
  if (isUndecided) console.log("the linearizability search is undecided");
  const events = recording.watches.flatMap(({ messages }) => messages).filter(({ kind }) => kind === "events").length;
  console.log(`${recording.watches.length} watches, ${events} messages with events`);
  if (slow.length > 0) console.log(`recovery took longer than ${healLimitMs} ms:\n  ${slow.join("\n  ")}`);
  if (violations.length > 0 || isUndecided || slow.length > 0) failed = true;
  const misses = smallCache?.misses();
  if (misses !== undefined) console.log(misses.summary);
  if (misses?.hasBothKinds === false) failed = true;
} catch (error) {
  failed = true;
  console.log(error);
} finally {
  await cleanUp();
}
if (!failed) rmSync(folder, { recursive: true, force: true });
console.log(failed ? `failed; logs and data are in ${folder}` : "no violations");
process.exit(failed ? 1 : 0);
