/**
 * The second table of `npm run bench -- --stalls`: a healthy client's latency on a fresh cluster of three members, first without
 * and then with a trigger. One round of that client is a put, its event, a read and a lease renewal.
 */
import { get } from "node:http";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { messageOf } from "../../src/base/errors.ts";
import { HealthyClient } from "../../test/stalls/healthy-client.ts";
import { SlowFile, slowFilesMissing } from "../../test/support/slow-file.ts";
import { RunningCluster } from "../cluster.ts";
import { Latencies } from "../latencies.ts";
import { print } from "../report.ts";
import type { Contender } from "../servers.ts";
import { highestTerm, type StallOptions, within } from "./compare.ts";
import { Connection } from "./connection.ts";
import { datasetFile } from "./datasets.ts";
import { type Trigger, type TriggerContext, triggers } from "./triggers.ts";

const warmUpMs = 1000;
const roundPauseMs = 2;
const timeoutSeconds = 10;
const triggerTimeoutSeconds = 120;
const probeTimeoutMs = 1000;
const probePauseMs = 100;

interface Figures {
  readonly p99WithoutMs?: number;
  readonly p99Ms?: number;
  /** Rounds do not overlap, so one long delay shows here and not in the percentile. */
  readonly longestMs?: number;
  /** Failed rounds and steps of the background load, with the trigger. */
  readonly failures?: number;
  readonly failedProbes?: number;
  readonly elections?: number;
  readonly peakMiB?: number;
  readonly outcome: string;
}

interface TriggerRow extends Figures {
  readonly trigger: string;
  readonly server: string;
}

/** @param options.seconds - the duration of each of the two measurements. */
export async function compareTriggers(options: Omit<StallOptions, "sizes">): Promise<TriggerRow[]> {
  const latencies = ["p99 ms without", "p99 ms with", "longest ms"];
  const header = ["trigger", "server", ...latencies, "failures", "failed probes", "elections", "peak MiB", "outcome"];
  console.log(header.join(", "));
  const rows: TriggerRow[] = [];
  for (const trigger of options.only) {
    for (const contender of options.contenders) {
      const isSkipped = triggers[trigger].slowsDisk === true && slowFilesMissing !== undefined;
      const figures = isSkipped
        ? { outcome: `skipped: ${slowFilesMissing}` }
        : await runOnCluster(triggers[trigger], contender, options);
      rows.push({ trigger, server: contender.name, ...figures });
      console.log(cells(rows.at(-1)!).join(", "));
    }
  }
  console.log();
  print([header, ...rows.map(cells)]);
  return rows;
}

function cells(row: TriggerRow): string[] {
  const latencies = [row.p99WithoutMs, row.p99Ms, row.longestMs].map((each) => each?.toFixed(1) ?? "-");
  const counts = [row.failures, row.failedProbes, row.elections, row.peakMiB].map((each) => each?.toFixed(0) ?? "-");
  return [row.trigger, row.server, ...latencies, ...counts, row.outcome.slice(0, 80)];
}

function configured(contender: Contender, { memoryLimit, fileLimit, quotaBytes }: Trigger): Contender {
  const args = [
    ...(memoryLimit === undefined ? [] : [`GOMEMLIMIT=${memoryLimit}`]),
    ...(fileLimit === undefined ? [] : ["prlimit", `--nofile=${fileLimit}`]),
    contender.command,
    ...contender.args,
  ];
  return { ...contender, command: "env", args, ...(quotaBytes === undefined ? {} : { quotaBytes }) };
}

async function runOnCluster(
  trigger: Trigger,
  contender: Contender,
  { root, folder, seconds }: Omit<StallOptions, "sizes">,
): Promise<Figures> {
  const [dataset, count] = trigger.dataset ?? ["empty", 0];
  const database = await datasetFile(dataset, count, root, folder);
  const disks = new Map<number, SlowFile>();
  const restored = async (path: string, port: number): Promise<void> => {
    if (trigger.slowsDisk === true) disks.set(port, await SlowFile.mount(path));
  };
  const closers: (() => unknown)[] = [];
  let cluster: RunningCluster | undefined;
  try {
    const seed = { database, etcdutl: join(root, "bin", "etcdutl"), restored };
    cluster = await RunningCluster.start(configured(contender, trigger), folder, 3, { isSplit: false }, seed);
    const disk = disks.get(cluster.ports[0])!;
    return await measure(trigger, { cluster, disk, defer: (close) => closers.push(close) }, seconds);
  } catch (error) {
    return { outcome: cluster?.hasCrashed === true ? "CRASHED" : messageOf(error) };
  } finally {
    for (const close of closers) await close();
    for (const disk of disks.values()) disk.unmount();
    await cluster?.stop("SIGKILL");
  }
}

async function measure(
  { prepare }: Trigger,
  context: Pick<TriggerContext, "cluster" | "disk" | "defer">,
  seconds: number,
): Promise<Figures> {
  const { cluster, defer } = context;
  const target = { port: cluster.ports[0] };
  const leader = new Connection(target.port);
  let healthy = await HealthyClient.connect(target);
  const [ended, stopped] = [new AbortController(), new AbortController()];
  defer(() => {
    ended.abort();
    stopped.abort();
    leader.close();
    healthy.client.close();
  });
  const scenario = await prepare({ ...context, leader, shared: healthy.client, signal: ended.signal });
  let phase = newPhase();
  const repeat = async (step: (count: number) => Promise<unknown>): Promise<void> => {
    for (let count = 0; !stopped.signal.aborted; count++) {
      await step(count).catch((error: unknown) => sleep(probePauseMs, phase.errors.push(messageOf(error))));
    }
  };
  const round = async (): Promise<void> => {
    const startedMs = performance.now();
    try {
      await (scenario.round === undefined
        ? healthy.round(256, timeoutSeconds * 1000)
        : within(timeoutSeconds, scenario.round()));
    } catch (error) {
      const failed = healthy;
      healthy = await within(timeoutSeconds, HealthyClient.connect(target)).catch(() => failed);
      if (healthy !== failed) failed.client.close();
      throw error;
    } finally {
      phase.latencies.record(performance.now() - startedMs);
    }
    await sleep(roundPauseMs);
  };
  const probe = async (): Promise<void> => {
    if (!(await isLive(cluster.metricsPorts[0]))) phase.failedProbes++;
    phase.peakBytes = Math.max(phase.peakBytes, cluster.memory().anonymous);
    await sleep(probePauseMs);
  };
  const rounds = Promise.all([repeat(round), repeat(probe)]);
  if (scenario.load !== undefined) void repeat(scenario.load);

  await sleep(warmUpMs);
  const without = (phase = newPhase());
  await sleep(seconds * 1000);
  const termBefore = await highestTerm(cluster);
  phase = newPhase();
  const duration = sleep(seconds * 1000).then(() => ended.abort());
  await within(seconds + triggerTimeoutSeconds, Promise.all([scenario.trigger(), duration]));
  stopped.abort();
  await rounds;
  const { latencies, errors, failedProbes, peakBytes } = phase;
  return {
    p99WithoutMs: without.latencies.percentile(0.99),
    p99Ms: latencies.percentile(0.99),
    longestMs: latencies.percentile(1),
    failures: errors.length,
    failedProbes,
    elections: (await highestTerm(cluster)) - termBefore,
    peakMiB: peakBytes / 2 ** 20,
    outcome: cluster.hasCrashed ? "CRASHED" : (errors[0] ?? "ok"),
  };
}

function newPhase(): { latencies: Latencies; errors: string[]; failedProbes: number; peakBytes: number } {
  return { latencies: new Latencies(), errors: [], failedProbes: 0, peakBytes: 0 };
}

/** On a new connection and with the kubelet's default timeout. */
function isLive(port: number): Promise<boolean> {
  const options = {
    host: "127.0.0.1",
    port,
    path: "/livez",
    agent: false,
    signal: AbortSignal.timeout(probeTimeoutMs),
  };
  return new Promise((resolve) => {
    get(options, (response) => resolve(response.resume().statusCode === 200)).on("error", () => resolve(false));
  });
}
