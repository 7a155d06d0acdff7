/** `QUORATE_CORRUPTION_SEEDS=FIRST-LAST` selects other seeds than the fixed sample. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { CellCluster } from "./cell-cluster.ts";
import { Lineage } from "./lineage.ts";
import { differenceIn } from "./operator.ts";
import { SequenceRun } from "./run-sequence.ts";
import {
  type Action,
  copyBesideUnverifiedWitness,
  deferredCopy,
  lastIntactMemberCopies,
  onlyLearnerIsIntact,
  type Sequence,
  sequenceOf,
} from "./sequences.ts";
import { withVirtualDeployment } from "./virtual-deployment.ts";

/**
 * With corruption: 2, 5 and 19. Without: 11 and 17. In 13395038, a new member copies a disputed leader. In 13252148,
 * the sender of a wrong snapshot later installs a right one. In 29731150, a wrong copy that upstream installed confirms another.
 */
const sample = [2, 5, 11, 17, 19, 13395038, 13252148, 29731150];

function selectedSeeds(range: string | undefined): number[] {
  if (range === undefined) return sample;
  if (!/^\d+(-\d+)?$/.test(range)) throw new Error(`QUORATE_CORRUPTION_SEEDS must be SEED or FIRST-LAST, not ${range}`);
  const [first, last = first] = range.split("-").map(Number);
  return Array.from({ length: last - first + 1 }, (_, at) => first + at);
}

/** A member outside the model runs this release. */
function run(sequence: Sequence, ending?: (cluster: CellCluster) => Promise<void>): Promise<void> {
  const model = new Lineage();
  const programOf = (name: string) => (model.has(name) ? model.member(name).program : "quorate");
  return withVirtualDeployment(programOf, (deployment) => new SequenceRun(sequence, model, deployment).run(ending));
}

test("a copy whose only witness is unverified does not outvote that witness", async () => {
  await run(copyBesideUnverifiedWitness, async ({ deployment }) => {
    await deployment.kill("m4");
    const diagnosis = await deployment.doctor({ scansUpstream: true, checksBackups: false, via: "m3" });
    expect(differenceIn(diagnosis)?.summary).toBe("m5 serves a copy that differs from the data of m4");
  });
});

test("a corrupt voter and its copy do not outvote an intact learner", async () => {
  expect.hasAssertions();
  await run(onlyLearnerIsIntact);
});

test("a restarted member that replaced a wrong snapshot with a right one gets no intact member blamed", async () => {
  expect.hasAssertions();
  const actions = (): Action[] => [
    { kind: "corrupt", name: "m1" },
    { kind: "lag", name: "m3", absent: "m2" },
    { kind: "lead", name: "m2" },
    { kind: "lag", name: "m3", absent: "m1" },
    { kind: "restart", name: "m3" },
  ];
  await run({ programs: ["quorate", "quorate", "quorate"], database: "small", actions });
});

test("a member and its copy do not outvote replaced rows, until the operator removes their file", async () => {
  await run(lastIntactMemberCopies, async (cluster) => {
    const { deployment } = cluster;
    const severity = async (): Promise<string | undefined> =>
      differenceIn(await deployment.doctor({ scansUpstream: true, checksBackups: false, via: "m1" }))?.severity;
    const restartAndWait = async (): Promise<void> => {
      cluster.launch("m3");
      await cluster.untilServing();
      await deployment.sleep(30_000);
    };
    await deployment.sleep(30_000);
    expect(await severity()).toBe("critical");

    // The next snapshot equals its rows.
    await deployment.kill("m1");
    cluster.launch("m1");
    await cluster.makeLeader("m1", cluster.names);
    await deployment.kill("m3");
    await cluster.outrun(["m1", "m4"]);
    await restartAndWait();
    expect(await cluster.metric("m3", "etcd_snap_db_save_total_duration_seconds_count")).toBe(1);
    expect(await severity()).toBe("critical");
    expect(await cluster.isUnverified("m4")).toBe(true);

    await deployment.kill("m3");
    const { disk, path } = deployment.snapDir("m3");
    for (const name of disk.list(path)) if (name.endsWith(".replaced")) disk.remove(join(path, name));
    await restartAndWait();
    expect(await cluster.isUnverified("m3")).toBe(false);
    expect(await severity()).toBeUndefined();
  });
});

async function loseDatabase(cluster: CellCluster, name: string): Promise<void> {
  await cluster.deployment.kill(name);
  cluster.overwrite(name, Buffer.alloc(8192, 1), 0);
}

test("a sender repairs its database although its restarted copy waits for it", async () => {
  // The WAL of m4 begins after a snapshot, so it cannot confirm a download.
  const actions = (): Action[] => [
    { kind: "lead", name: "m2" },
    { kind: "remove", name: "m1" },
    { kind: "add", name: "m4", program: "quorate", isLearner: false },
    { kind: "lead", name: "m4" },
  ];
  await run({ programs: ["quorate", "quorate", "quorate"], database: "small", actions }, async (cluster) => {
    const { deployment } = cluster;
    await deployment.kill("m3");
    await cluster.outrun(["m4", "m2"]);
    await deployment.kill("m2");
    cluster.launch("m3");
    await cluster.untilServing(["m3"]);
    await deployment.kill("m3");
    await loseDatabase(cluster, "m4");
    for (const name of ["m2", "m3"]) cluster.launch(name);
    await cluster.untilServing(["m2", "m3"]);
    await deployment.sleep(5_000);
    expect(await cluster.isUnverified("m3")).toBe(true);
    cluster.launch("m4", "--initial-cluster-state=existing");
    await cluster.untilServing();
  });
});

test("a witness repairs its database although a restarted, deferred copy waits for it", async () => {
  const sequence = deferredCopy("quorate", [
    { kind: "restart", name: "m4" },
    { kind: "lead", name: "m2" },
    { kind: "remove", name: "m1" },
    { kind: "add", name: "m5", program: "quorate", isLearner: false },
  ]);
  await run(sequence, async (cluster) => {
    await cluster.outrun(cluster.names);
    await loseDatabase(cluster, "m5");
    expect(await cluster.isUnverified("m4")).toBe(true);
    cluster.launch("m5", "--initial-cluster-state=existing");
    await cluster.untilServing();
  });
});

/** Starts m5 as a learner that promotes itself, while `absent` is down. @returns the outcome after two minutes at most. */
async function joinAndPromote(cluster: CellCluster, absent?: string): Promise<{ isPromoted: boolean; scans: number }> {
  const { deployment } = cluster;
  await cluster.outrun(cluster.names);
  const request = { peerURLs: [deployment.peerUrl("m5")], isLearner: true };
  await cluster.until("m5 is added", () => cluster.call("m2", methods.memberAdd, request));
  if (absent !== undefined) await deployment.kill(absent);
  const scansBefore = await deployment.scans("m2");
  cluster.names.push("m5");
  cluster.launch("m5", "--initial-cluster-state=existing", "--quorate-auto-promote");
  let isPromoted = false;
  for (let seconds = 0; seconds < 120 && !isPromoted; seconds += 5) {
    await deployment.sleep(5_000);
    isPromoted = (await cluster.call("m2", methods.memberList, {})).members.every(({ isLearner }) => !isLearner);
  }
  return { isPromoted, scans: (await deployment.scans("m2")) - scansBefore };
}

test("a learner is promoted while a voter is down, once its deferred sender is verified", async () => {
  await run(deferredCopy("quorate", [{ kind: "lead", name: "m4" }]), async (cluster) => {
    expect(await joinAndPromote(cluster, "m1")).toEqual({ isPromoted: true, scans: 2 });
  });
});

test("a learner starts no scan that cannot decide, and does not pass for a repair", async () => {
  const sequence = deferredCopy("quorate", [
    { kind: "restart", name: "m4" },
    { kind: "lead", name: "m4" },
  ]);
  await run(sequence, async (cluster) => {
    expect(await joinAndPromote(cluster, "m1")).toEqual({ isPromoted: false, scans: 0 });
    expect(await cluster.isUnverified("m4")).toBe(true);
  });
});

test("a learner is promoted beside a deferred witness that provides no hash", async () => {
  const sequence = deferredCopy("declining", [
    { kind: "lead", name: "m2" },
    { kind: "remove", name: "m1" },
  ]);
  await run(sequence, async (cluster) => {
    expect(await joinAndPromote(cluster)).toEqual({ isPromoted: true, scans: 1 });
  });
});

test.each(selectedSeeds(process.env["QUORATE_CORRUPTION_SEEDS"]))("seed %i keeps the guarantees", async (seed) => {
  expect.hasAssertions();
  await run(sequenceOf(seed));
});
