/**
 * The CPU time of each feature through each interface, on a small data set, one of many keys, and one of large values. Only the
 * process that provides the interface counts: the member for gRPC and the gateway, the proxy, the library's caller, or the command.
 */
import { rmSync } from "node:fs";
import { dirname, join } from "node:path";
import { connect } from "../connect.ts";
import { requireFile } from "../contenders.ts";
import { compact } from "../database.ts";
import { selectNames } from "../options.ts";
import { median } from "../quantiles.ts";
import { format, print } from "../report.ts";
import { type Sample, summary, valuesOf } from "../samples.ts";
import type { OptionsOf } from "../scenarios.ts";
import { type Programs, programsOf, Tool } from "../size/programs.ts";
import { usageOf } from "../usage.ts";
import { commands, type Paths } from "./commands.ts";
import { gatewayApi, grpcApi, libraryCalls, libraryClient, requests } from "./requests.ts";
import { generate, keysPerTxn, openSite, type Shape, type Site } from "./site.ts";

/** @returns CPU seconds, or undefined if the contender lacks the feature. */
type Feature = (site: Site) => Promise<number | undefined>;

const shapes: Record<string, Shape> = {
  small: { keys: 100, valueBytes: 100 },
  keys: { keys: 400_000, valueBytes: 100 },
  values: { keys: 25_000, valueBytes: 8_000 },
};
const quickShare = 0.01;
/** A command is repeated until it has used this much, because the kernel counts in hundredths of a second. */
const commandSecondsMin = 0.2;
const figure = "CPU ms";
const tool = new Tool();

async function increase(counter: () => number, work: () => Promise<unknown>): Promise<number> {
  const before = counter();
  await work();
  return counter() - before;
}

function requestFeature(via: string, run: (typeof requests)[string]): Feature {
  return async (site) => {
    const { port, pid } = via === "proxy" ? site.proxy : site.member;
    using api = via === "gateway" ? gatewayApi(port) : grpcApi(port);
    return await increase(
      () => usageOf(pid).cpuSeconds,
      () => run(api, site),
    );
  };
}

function libraryFeature(run: (typeof libraryCalls)[string]): Feature {
  return async (site) => {
    if (site.programs.name === "etcd") return undefined;
    await using client = await libraryClient(site);
    return await increase(
      () => usageOf(process.pid).cpuSeconds,
      () => run(client, site),
    );
  };
}

const quorateOf = ({ programs }: Site): string => join(dirname(programs.etcd), "quorate");

function pathsOf({ snapshot, member }: Site): Paths {
  const flags = [`--endpoints=127.0.0.1:${member.port}`, "--command-timeout=10m"];
  return { snapshot, backup: join(member.folder, "backup"), out: join(member.folder, "out"), member: flags };
}

function commandFeature(program: keyof typeof commands, name: string): Feature {
  return async (site) => {
    if (program === "quorate" && site.programs.name === "etcd") return undefined;
    const [command, paths] = [program === "quorate" ? quorateOf(site) : site.programs[program], pathsOf(site)];
    // On a busy machine, `doctor` has warnings.
    const exitCodeMax = name === "doctor" ? 1 : 0;
    let [seconds, runs] = [0, 0];
    for (; seconds < commandSecondsMin; runs++) {
      if (program === "etcdutl" && ["hashkv", "defrag"].includes(name))
        await tool.run(command, commands.etcdutl["restore"](paths));
      seconds += await increase(
        () => tool.usage().cpuSeconds,
        () => tool.run(command, commands[program][name](paths), exitCodeMax),
      );
      rmSync(paths.out, { recursive: true, force: true });
    }
    return seconds / runs;
  };
}

/** By `interface:feature`. */
const catalog = new Map<string, Feature>();
for (const [name, run] of Object.entries(requests))
  for (const via of ["grpc", "gateway", "proxy"]) catalog.set(`${via}:${name}`, requestFeature(via, run));
for (const [name, run] of Object.entries(libraryCalls)) catalog.set(`library:${name}`, libraryFeature(run));
for (const program of ["etcdctl", "etcdutl", "quorate"] as const)
  for (const name of Object.keys(commands[program])) catalog.set(`${program}:${name}`, commandFeature(program, name));

/** After this, only the backup has the history that the other features read from the member. */
const needsCompaction = "quorate:history-backup";

async function* measure(size: string, sites: ReadonlyMap<string, Site>, names: readonly string[], rounds: number) {
  for (const site of sites.values()) {
    if (site.programs.name === "etcd" || !names.some((name) => name.startsWith("quorate:"))) continue;
    const paths = pathsOf(site);
    await tool.run(quorateOf(site), commands.quorate["save"]({ ...paths, out: paths.backup }));
  }
  for (const [name, feature] of [...catalog].filter(([name]) => names.includes(name))) {
    for (const { member } of name === needsCompaction ? sites.values() : []) {
      const client = connect(member.port);
      await compact(client).finally(() => client.close());
    }
    for (let round = 0; round < rounds; round++) {
      for (const [server, site] of round % 2 === 0 ? sites : [...sites].reverse()) {
        const seconds = await feature(site);
        if (seconds !== undefined) yield { load: `${name}, ${size}`, server, values: { [figure]: seconds * 1e3 } };
      }
    }
  }
}

export async function features(options: OptionsOf<"features">): Promise<Sample[]> {
  const { work, rounds, quick, baseline } = options;
  const names = selectNames(options.only, [...catalog.keys()]);
  const contenders = new Map<string, Programs>(programsOf(options).map((each) => [each.name, each]));
  if (baseline !== undefined) {
    const quorate = dirname(requireFile(baseline));
    contenders.set("baseline", programsOf({ ...options, quorate, contender: "quorate" })[0]);
  }
  const samples: Sample[] = [];
  for (const size of options.sizes ?? Object.keys(shapes)) {
    const keys = Math.ceil((shapes[size].keys * (quick ? quickShare : 1)) / keysPerTxn) * keysPerTxn;
    const data = await generate([...contenders.values()][0], { ...shapes[size], keys }, work);
    await using running = new AsyncDisposableStack();
    const sites = new Map<string, Site>();
    for (const [label, programs] of contenders) sites.set(label, running.use(await openSite(programs, data, work)));
    for await (const sample of measure(size, sites, names, rounds)) {
      console.log(`${sample.load}, ${sample.server}: ${format(sample.values[figure])} ${figure}`);
      samples.push(sample);
    }
  }
  const [first, ...others] = contenders.keys();
  const rows = [...new Set(samples.map(({ load }) => load))].map((load) => {
    const [own, ...rest] = [first, ...others].map((server) => valuesOf(samples, server, load, figure));
    return [load, summary(own), ...rest.flatMap((values) => [summary(values), format(median(own) / median(values))])];
  });
  print([[figure, first, ...others.flatMap((label) => [label, `${first} / ${label}`])], ...rows]);
  return samples;
}
