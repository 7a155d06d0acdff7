/**
 * How cost scales with the number of keys, watchers and members. The main figure is server CPU time (summed over all
 * members) per request or event, which other load on the machine affects least. Also reports memory and startup cost.
 */
import { RunningCluster } from "./cluster.ts";
import { contendersOf } from "./contenders.ts";
import { drive } from "./drive.ts";
import type { Job } from "./load.ts";
import { mebibytes, print } from "./report.ts";
import type { OptionsOf } from "./scenarios.ts";
import { type Contender, type ListenerOptions, RunningServer, listenersOf } from "./servers.ts";

interface GrowthOptions extends OptionsOf<"growth"> {
  readonly contenders: readonly Contender[];
  readonly listeners: ListenerOptions;
}

type Server = Pick<RunningServer, "ports" | "cpuSeconds" | "memory">;

/** The key count for the tables that do not vary it. */
const fewKeys = 20_000;
/** The wait for memory to settle after loading. */
const settleMs = 3_000;

export async function growth(given: OptionsOf<"growth">): Promise<void> {
  const options = { ...given, contenders: contendersOf(given), listeners: listenersOf(given) };
  if (options["key-counts"].length > 0) await byKeys(options);
  if (options["watcher-counts"].length > 0) await byWatchers(options);
  if (options["member-counts"].length > 0) await byMembers(options);
}

async function byKeys(options: GrowthOptions): Promise<void> {
  const { work: folder, listeners } = options;
  const lines = [
    [
      "keys",
      "server",
      "load µs",
      "put µs",
      "range µs",
      "list-200 µs",
      "RSS MB",
      "start CPU ms",
      "RSS MB after restart",
    ],
  ];
  for (const keys of options["key-counts"]) {
    for (const contender of options.contenders) {
      const server = await RunningServer.start(contender, folder, undefined, listeners);
      const loaded = await load(server, keys, listeners);
      await new Promise((resolve) => setTimeout(resolve, settleMs));
      const rss = server.memory().now;
      const measure = (job: Partial<Job> & Pick<Job, "operation">): Promise<string> => cost(options, server, job, keys);
      const put = await measure({ operation: "put" });
      const range = await measure({ operation: "range" });
      const list = await measure({ operation: "list", streams: 10, limit: 200 });
      await server.stop({ keep: true });
      const restarted = await RunningServer.start(contender, folder, server.folder, listeners);
      const startMs = restarted.cpuSeconds() * 1000;
      const rssStarted = restarted.memory().now;
      await restarted.stop();
      const counts = [String(keys), contender.name, loaded.toFixed(1), put, range, list];
      lines.push([...counts, mebibytes(rss), startMs.toFixed(0), mebibytes(rssStarted)]);
      console.log(`  ${lines.at(-1)?.join(" ")}`);
    }
  }
  print(lines);
}

/** `fan-out`: every watcher receives every event. `idle`: each watcher watches its own key, which is never written. */
async function byWatchers(options: GrowthOptions): Promise<void> {
  const lines = [["watchers", "server", "fan-out: µs per event", "idle: µs per put", "peak RSS MB"]];
  for (const watchers of options["watcher-counts"]) {
    for (const contender of options.contenders) {
      const server = await RunningServer.start(contender, options.work, undefined, options.listeners);
      await load(server, fewKeys, options.listeners);
      const fanOut = await cost(options, server, { operation: "watch", streams: watchers }, fewKeys);
      const idle = await cost(options, server, { operation: "put", watchers }, fewKeys);
      lines.push([String(watchers), contender.name, fanOut, idle, mebibytes(server.memory().peak)]);
      console.log(`  ${lines.at(-1)?.join(" ")}`);
      await server.stop();
    }
  }
  print(lines);
}

async function byMembers(options: GrowthOptions): Promise<void> {
  const lines = [["members", "server", "put µs", "range µs", "peak RSS MB"]];
  for (const members of options["member-counts"]) {
    for (const contender of options.contenders) {
      const cluster = await RunningCluster.start(contender, options.work, members, options.listeners);
      await load(cluster, fewKeys, options.listeners);
      const put = await cost(options, cluster, { operation: "put" }, fewKeys);
      const range = await cost(options, cluster, { operation: "range" }, fewKeys);
      lines.push([String(members), contender.name, put, range, mebibytes(cluster.memory().peak)]);
      console.log(`  ${lines.at(-1)?.join(" ")}`);
      await cluster.stop();
    }
  }
  print(lines);
}

/** @returns microseconds of CPU per key. */
async function load(server: Server, keys: number, { tls }: ListenerOptions): Promise<number> {
  const before = server.cpuSeconds();
  await drive({ operation: "load", ports: server.ports, tls, streams: 500, connections: 10, seconds: 0, keys });
  return ((server.cpuSeconds() - before) * 1e6) / keys;
}

/**
 * @returns microseconds of server CPU per operation. Assumes that the warm-up costs as much per second as the measured
 * time.
 */
async function cost(
  { listeners: { tls }, seconds }: GrowthOptions,
  server: Server,
  job: Partial<Job> & Pick<Job, "operation">,
  keys: number,
): Promise<string> {
  const before = server.cpuSeconds();
  const fullJob: Job = {
    ports: server.ports,
    tls,
    streams: 100,
    connections: Math.min(10, job.streams ?? 10),
    seconds,
    keys,
    ...job,
  };
  const result = await drive(fullJob);
  const cpu = server.cpuSeconds() - before;
  return ((cpu * (result.seconds / (result.seconds + 0.5)) * 1e6) / result.count).toFixed(1);
}
