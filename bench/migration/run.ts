/**
 * One migration, with the job as JSON in the first argument. `compare.ts` starts it as the first process of private
 * namespaces, so the kernel removes its hosts and processes when it exits.
 */
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { median, percentile } from "../quantiles.ts";
import { checkHashes } from "./checks.ts";
import { Cluster } from "./cluster.ts";
import { ControlPlane } from "./control-plane.ts";
import type { Job, Result } from "./job.ts";
import { Load } from "./load.ts";
import { distantHost, Network, voterHosts } from "./network.ts";
import { partitionLeader } from "./partition.ts";
import { loseVolume, moveLeaderNearby, restartInTurn, switchBinary, tryLearner } from "./procedures.ts";
import { Recorder } from "./recorder.ts";
import { countIntact, fill, readStored } from "./stored-objects.ts";

assert.equal(process.pid, 1, 'run "npm run bench -- migration" instead');
const job = JSON.parse(process.argv[2]) as Job;
const network = new Network();
const cluster = new Cluster(job);
const controlPlane = new ControlPlane(job);
const violations: string[] = [];

for (const host of voterHosts) cluster.start(host, "etcd");
if ((await cluster.leader()).host === distantHost) await moveLeaderNearby(cluster);
const initialObjects = await fill(cluster, job.megabytes);
cluster.log("start the control plane");
await controlPlane.start(cluster);
await network.enableDelays();
const [near, distant] = [network.sampleRoundTrips(1, 2), network.sampleRoundTrips(1, distantHost)];
const load = new Load(
  controlPlane.servers.map(({ access }) => access),
  (text) => cluster.log(text),
);
const recorder = new Recorder(cluster, controlPlane, load);

async function step(name: string, action: () => Promise<unknown>): Promise<void> {
  if ((await cluster.leader()).host === distantHost)
    await recorder.measure("Move the leader", () => moveLeaderNearby(cluster));
  await recorder.measure(name, action);
}

async function compareHashes(): Promise<void> {
  const hashes = await cluster.hashes();
  cluster.log(JSON.stringify(hashes));
  assert.ok(Number(hashes[0].compact_revision) > 0, "the API servers have not compacted");
  violations.push(...checkHashes(hashes));
}

await recorder.measure("No change", () => Promise.all([load.start(job.rate), setTimeout(5_000)]));
await step("Trial learner", () => tryLearner(cluster, job.target));
await step("Migrate", () => switchBinary(cluster, job.target));
await step("Partition both ways", () => partitionLeader(cluster, network, "both ways"));
await step("Partition one way", () => partitionLeader(cluster, network, "one way"));
await step("Lose a volume", () => loseVolume(cluster, job.target));
await step("Restart in turn", () => restartInTurn(cluster, job.target));
await step("Compare hashes", compareHashes);
await step("Migrate back", () => switchBinary(cluster, "etcd"));

violations.push(...(await load.finish((path) => readStored(cluster, path))));
await controlPlane.finish();
await compareHashes();
const missing = initialObjects - (await countIntact(cluster));
if (missing !== 0) violations.push(`${missing} of the initial objects are lost or changed`);

const totals = {
  "Database in use, MB": Math.round(Number((await cluster.status(1)).dbSizeInUse) / 1e6),
  "Acknowledged writes": load.requests.filter(({ isWrite, hasFailed }) => isWrite && !hasFailed).length,
  "Watch events": load.watchers.flatMap(({ events }) => events).length,
  "Round trip nearby, median, ms": median(near),
  "Round trip nearby, p99, ms": percentile(near, 0.99),
  "Round trip distant, median, ms": median(distant),
  "Round trip distant, p99, ms": percentile(distant, 0.99),
};
writeFileSync(
  join(job.logs, "result.json"),
  JSON.stringify({ steps: recorder.steps, totals, violations } satisfies Result),
);
process.exit();
