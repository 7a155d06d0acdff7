/**
 * `npm run bench:client [-- ETCD]`: `quorate/client` compared with the `etcd3` package, against one member of quorate or of the
 * given etcd binary. Each library runs in its own process with its default options, in alternating rounds. The table shows the
 * median per second and per CPU-second of the client; the second figure depends less on the server and on other load.
 */
import { execFile } from "node:child_process";
import { createRequire } from "node:module";
import { tmpdir } from "node:os";
import { resolve } from "node:path";
import { promisify } from "node:util";
import type * as Etcd3Library from "etcd3";
import type * as QuorateLibrary from "../src/client/api/index.ts";
import { RunningServer } from "./servers.ts";

const rounds = 3;
const listedKeys = 1000;
const value = "v".repeat(256);
const libraries = ["quorate", "etcd3"] as const;

interface Operations {
  put(key: string): Promise<unknown>;
  get(key: string): Promise<unknown>;
  swap(key: string): Promise<unknown>;
  list(prefix: string): Promise<number>;
  close(): unknown;
}

interface Workload {
  readonly name: string;
  readonly concurrency: number;
  /** Operations to measure, after half as many to warm up. A count, unlike a duration, does not depend on other load. */
  readonly count: number;
  run(operations: Operations, key: string): Promise<unknown>;
}

const workloads: Workload[] = [
  { name: "get, 64 callers", concurrency: 64, count: 20_000, run: (operations, key) => operations.get(key) },
  { name: "put, 64 callers", concurrency: 64, count: 10_000, run: (operations, key) => operations.put(key) },
  { name: "txn, 64 callers", concurrency: 64, count: 10_000, run: (operations, key) => operations.swap(key) },
  { name: "get, 1 caller", concurrency: 1, count: 4000, run: (operations, key) => operations.get(key) },
  {
    name: `list of ${listedKeys} keys`,
    concurrency: 1,
    count: 150,
    async run(operations) {
      if ((await operations.list("key/")) !== listedKeys) throw new Error("the list is incomplete");
    },
  },
];

interface Rates {
  readonly perSecond: number;
  readonly perCpuSecond: number;
}

/** Loads the built package, as an application would. */
const load = createRequire(resolve("package.json"));

async function open(library: string, endpoint: string): Promise<Operations> {
  if (library === "etcd3") {
    const client = new (load("etcd3") as typeof Etcd3Library).Etcd3({ hosts: endpoint });
    return {
      put: (key) => client.put(key).value(value).exec(),
      get: (key) => client.get(key).string(),
      swap: (key) => client.if(key, "Value", "==", value).then(client.put(key).value(value)).commit(),
      list: async (prefix) => Object.keys(await client.getAll().prefix(prefix).strings()).length,
      close: () => client.close(),
    };
  }
  const client = await (load("quorate/client") as typeof QuorateLibrary).connect({ endpoints: endpoint });
  return {
    put: (key) => client.put(key, value),
    get: (key) => client.get(key),
    swap: (key) => client.txn({ compare: [{ key, value }], success: [{ put: key, value }] }),
    async list(prefix) {
      const values = new Map<string, string>();
      for await (const entry of await client.list({ prefix })) values.set(entry.key, entry.value);
      return values.size;
    },
    close: () => client.close(),
  };
}

async function measure(library: string, endpoint: string): Promise<Rates[]> {
  const operations = await open(library, endpoint);
  await Promise.all(Array.from({ length: listedKeys }, (_, index) => operations.put(`key/${index}`)));
  const rates: Rates[] = [];
  for (const workload of workloads) {
    const run = async (total: number): Promise<Rates> => {
      const [startMs, startCpu] = [performance.now(), process.cpuUsage()];
      let count = 0;
      const caller = async (): Promise<void> => {
        while (count < total) await workload.run(operations, `key/${count++ % listedKeys}`);
      };
      await Promise.all(Array.from({ length: workload.concurrency }, caller));
      const { user, system } = process.cpuUsage(startCpu);
      return {
        perSecond: (count * 1e3) / (performance.now() - startMs),
        perCpuSecond: (count * 1e6) / (user + system),
      };
    };
    await run(workload.count / 2);
    rates.push(await run(workload.count));
  }
  await operations.close();
  return rates;
}

async function compare(command: string): Promise<void> {
  const server = await RunningServer.start({ name: "quorate", command, args: [] }, tmpdir());
  const results = libraries.map((): Rates[][] => []);
  try {
    for (let round = 0; round < rounds; round++) {
      for (const [index, library] of libraries.entries()) {
        const args = [process.argv[1], "--measure", library, `http://127.0.0.1:${server.port}`];
        results[index].push(JSON.parse((await promisify(execFile)(process.execPath, args)).stdout) as Rates[]);
      }
    }
  } finally {
    await server.stop();
  }
  console.log("| workload | quorate/client, per s | etcd3 | ratio | quorate/client, per CPU-s | etcd3 | ratio |");
  console.log("|---|---|---|---|---|---|---|");
  for (const [index, { name }] of workloads.entries()) {
    const cells = (["perSecond", "perCpuSecond"] as const).flatMap((rate) => {
      const [quorate, etcd3] = results.map(
        (runs) => runs.map((run) => run[index][rate]).sort((a, b) => a - b)[rounds >> 1],
      );
      return [Math.round(quorate), Math.round(etcd3), (quorate / etcd3).toFixed(1)];
    });
    console.log(`| ${[name, ...cells].join(" | ")} |`);
  }
}

const [first = resolve("bin/etcd"), library, endpoint] = process.argv.slice(2);
if (first === "--measure") console.log(JSON.stringify(await measure(library, endpoint)));
else await compare(first);
