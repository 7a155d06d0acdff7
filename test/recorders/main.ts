/**
 * `npm run fixtures -- [--out DIR] [--etcd PATH] FIXTURE...`: runs fixtures against upstream etcd and prints where the
 * responses differ from the committed ones. `--out` writes the new recordings into DIR and never overwrites a file.
 * Exits with 1 if a fixture differs or fails. See test/fixtures/README.md.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { dirname, join, relative, resolve } from "node:path";
import { inspect, parseArgs } from "node:util";
import { recordEtcdctl } from "./etcdctl.ts";
import { checkClusterDirs, checkDataDir, checkSnapshot } from "./frozen-samples.ts";
import { recordGateway } from "./gateway.ts";
import { recordGrpc } from "./grpc.ts";
import { recordMetrics } from "./metrics.ts";
import { recordHistory } from "./random-history.ts";
import type { Recorder } from "./recorder.ts";
import { upstreamAt } from "./upstream.ts";

// npm runs scripts in the repository root, and passes the caller's directory in INIT_CWD.
const fixtures = resolve("test/fixtures");
const peers = resolve(process.env["QUORATE_PEERS"] ?? "node_modules/.cache/peers");
const fromCaller = (path: string): string => resolve(process.env["INIT_CWD"] ?? ".", path);

/** A file or folder under test/fixtures → its recorder, and the default server in `peers`. */
const recorders: Readonly<Partial<Record<string, readonly [Recorder, string]>>> = {
  "transcripts/grpc": [recordGrpc, "etcd35"],
  "transcripts/gateway": [recordGateway, "etcd35"],
  "transcripts/etcdctl": [(path, upstream) => recordEtcdctl(path, upstream, join(peers, "etcdctl35")), "etcd36"],
  "random-history": [recordHistory, "etcd35"],
  "metrics/etcd-3.6.14.json": [recordMetrics, "etcd36"],
  "metrics/added-by-etcd-3.7.4.json": [recordMetrics, "etcd37"],
  "data-dirs": [checkDataDir, "etcd35"],
  "cluster-dirs": [checkClusterDirs, "etcd35"],
  snapshots: [checkSnapshot, "etcd35"],
};

const { values, positionals } = parseArgs({
  options: { out: { type: "string" }, etcd: { type: "string" } },
  allowPositionals: true,
});

/** @returns whether upstream reproduced the fixture. */
async function run(path: string): Promise<boolean> {
  const name = relative(fixtures, path);
  const entry = recorders[name.endsWith(".json") ? name : dirname(name)];
  if (entry === undefined) throw new Error(`no recorder; there are recorders for ${Object.keys(recorders).join(", ")}`);
  const [record, server] = entry;
  const upstream = upstreamAt(values.etcd === undefined ? join(peers, server) : fromCaller(values.etcd));
  const { contents, differences } = await record(path, upstream);
  if (values.out !== undefined && contents !== undefined) {
    const target = join(fromCaller(values.out), name);
    mkdirSync(dirname(target), { recursive: true });
    writeFileSync(target, contents, { flag: "wx" });
  }
  console.log(`${differences.length === 0 ? "same   " : "DIFFERS"} ${name} (etcd ${upstream.version})`);
  for (const difference of differences) console.log(`  ${JSON.stringify(difference)}`);
  return differences.length === 0;
}

if (positionals.length === 0) {
  console.error("usage: npm run fixtures -- [--out DIR] [--etcd PATH] FIXTURE...");
  process.exitCode = 2;
}
for (const path of positionals) {
  const isSame = await run(fromCaller(path)).catch((error: unknown) => {
    console.log(`FAILED  ${path}\n${inspect(error)}`);
    return false;
  });
  if (!isSame) process.exitCode = 1;
}
