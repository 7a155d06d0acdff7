/** The load process of client.ts: measures one library, and prints its rates as JSON. */
import type * as Etcd3Library from "etcd3";
import { createRequire } from "node:module";
import { resolve } from "node:path";
import type * as QuorateLibrary from "../src/client/api/index.ts";

const listedKeys = 1000;
const value = "v".repeat(256);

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

export interface Rates {
  readonly name: string;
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
        name: workload.name,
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

const { library, endpoint } = JSON.parse(process.argv[2]) as { library: string; endpoint: string };
console.log(JSON.stringify(await measure(library, endpoint)));
