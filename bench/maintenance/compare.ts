/**
 * npm run bench -- maintenance: the procedures of the Kubernetes guide on three members with mutual TLS, a large database and steady
 * writes. quorate's members have a memory limit, and etcd's have none. It fails if a procedure fails or the members' hashes differ.
 *
 * Needs Linux, and about eight times the database's size on disk. `--folder` keeps the server logs.
 */
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { currentRevision } from "../database.ts";
import { markdownTable, mebibytes } from "../report.ts";
import type { OptionsOf } from "../scenarios.ts";
import { makeCertificate } from "../servers.ts";
import { fill } from "../size/fill.ts";
import { Objects } from "../size/objects.ts";
import { checkCount } from "../size/operations.ts";
import { programsOf } from "../size/programs.ts";
import { Cluster } from "./cluster.ts";
import { SteadyWrites } from "./steady-writes.ts";

interface Step {
  readonly name: string;
  readonly seconds: number;
  /** Undefined if the cluster was down. */
  readonly failed: number | undefined;
  readonly slowestMs: number | undefined;
  /** Without the transfer of leadership that stopping the leader asks for. */
  readonly elections: number | undefined;
  /** The peak of the largest process. */
  readonly anonymousBytes: number;
}

/** Writes continue this long after each step, and count toward it. etcd changes no membership within 5 s of a new connection. */
const settleMs = 6_000;
const sampleMs = 50;

class Run {
  readonly steps: Step[] = [];
  readonly #cluster: Cluster;
  readonly #writes: SteadyWrites;

  constructor(cluster: Cluster, writes: SteadyWrites) {
    this.#cluster = cluster;
    this.#writes = writes;
  }

  async underLoad(name: string, work: () => Promise<unknown>, askedElections = 0): Promise<void> {
    const before = await this.#cluster.status();
    const measuring = this.#measure(work);
    const settled = measuring.then(() => sleep(settleMs));
    const { failures, slowestMs } = await this.#writes.during(() => this.#cluster.inService, settled);
    const elections = (await this.#cluster.status()).term - before.term - askedElections;
    const failed = [...failures.values()].reduce((sum, count) => sum + count, 0);
    this.#record({ name, ...(await measuring), failed, slowestMs, elections });
    for (const [message, count] of failures) console.error(`    ${count} times: ${message}`);
  }

  async offline(name: string, work: () => Promise<unknown>): Promise<void> {
    this.#record({
      name,
      ...(await this.#measure(work)),
      failed: undefined,
      slowestMs: undefined,
      elections: undefined,
    });
  }

  async #measure(work: () => Promise<unknown>): Promise<Pick<Step, "seconds" | "anonymousBytes">> {
    let anonymousBytes = 0;
    const sample = (): void => {
      for (const each of [...this.#cluster.members, this.#cluster.tool])
        anonymousBytes = Math.max(anonymousBytes, each.usage().anonymousBytes);
    };
    const sampler = setInterval(sample, sampleMs);
    const started = performance.now();
    await work().finally(() => clearInterval(sampler));
    return { seconds: (performance.now() - started) / 1000, anonymousBytes };
  }

  #record(step: Step): void {
    this.steps.push(step);
    console.error(`  ${step.name}: ${cellsOf(step).join("  ")}`);
  }
}

async function runProcedures(run: Run, cluster: Cluster, objects: Objects, snapshot: string): Promise<void> {
  const roles = async () => {
    const { leader } = await cluster.status();
    return { leader, followers: cluster.members.filter((member) => member !== leader) };
  };
  await run.underLoad("No procedure", () => sleep(10_000));
  for (const [at, member] of (await roles()).followers.entries())
    await run.underLoad(`Restart follower ${at + 1}`, () => cluster.restart(member));
  const { leader } = await roles();
  await run.underLoad("Restart the leader", () => cluster.restart(leader), 1);
  const [replaced] = (await roles()).followers;
  await run.underLoad("Replace a follower", () => cluster.replace(replaced));
  await run.underLoad("Compact", () => cluster.compact());
  await run.underLoad("Defragment all three", async () => {
    for (const member of cluster.members) await cluster.defragment(member);
  });
  const revision = await currentRevision(cluster.inService[0]);
  const [source] = (await roles()).followers;
  await run.underLoad("Save a snapshot", () => cluster.save(source, snapshot));
  let hash = 0;
  await run.offline("Compare the hashes", async () => (hash = await cluster.commonHash(revision)));
  await cluster.commonHash(await currentRevision(cluster.inService[0]));
  await cluster.removeAll();
  await run.offline("Restore and start all three", () => cluster.restore(snapshot));
  assert.equal(await cluster.commonHash(revision), hash, "the restored cluster has another hash");
  for (const client of cluster.inService) await checkCount(client, objects);
}

function cellsOf({ seconds, failed, slowestMs, elections, anonymousBytes }: Step): string[] {
  return [
    seconds.toFixed(0),
    ...[failed, slowestMs, elections].map((value) => value?.toFixed(0) ?? "-"),
    mebibytes(anonymousBytes),
  ];
}

export async function maintenance(options: OptionsOf<"maintenance">): Promise<Record<string, Step[]>> {
  const { gigabytes, rate, work, folder = work } = options;
  const objects = Objects.ofSize("objects", gigabytes * 1e9);
  const tls = makeCertificate(work);
  const snapshot = join(work, "snapshot.db");
  const results: Record<string, Step[]> = {};
  for (const programs of programsOf(options)) {
    const memoryBytes = programs.name === "quorate" ? options["memory-mib"] * 2 ** 20 : 0;
    const quotaBytes = Math.ceil(2 * gigabytes + 4) * 2 ** 30;
    const cluster = new Cluster({ programs, folder: join(folder, programs.name), tls, quotaBytes, memoryBytes });
    const run = new Run(cluster, new SteadyWrites(objects, rate));
    results[programs.name] = run.steps;
    try {
      await cluster.create();
      await fill(snapshot, objects);
      await cluster.restore(snapshot, ["--skip-hash-check"]);
      rmSync(snapshot);
      console.error(`${programs.name}: ${objects.count} keys in ${mebibytes(cluster.members[0].databaseBytes)} MiB`);
      await runProcedures(run, cluster, objects, snapshot);
    } finally {
      await cluster.close();
      rmSync(snapshot, { force: true });
    }
  }
  const runs = Object.values(results);
  const header = [
    Object.keys(results).join(" / "),
    "Seconds",
    "Failed requests",
    "Slowest request, ms",
    "Unasked elections",
    "Peak memory, MiB",
  ];
  const rows = runs[0].map(({ name }, step) => [
    name,
    ...header.slice(1).map((_, column) => runs.map((steps) => cellsOf(steps[step])[column]).join(" / ")),
  ]);
  console.log(`${markdownTable([header, ...rows])}\nThe members' hashes are equal, also after the restore.`);
  return results;
}
