/**
 * Three TLS members under an API server and a controller manager go through a full quota, a repair and a scale-down to one
 * member. Clients write, watch and read throughout. The tests are the steps of one scenario and depend on their order.
 */
import { afterAll, afterEach, beforeAll, expect, test } from "vitest";
import { removeFolder, type ServerProcess, temporaryFolder } from "../support/process.ts";
import type { KubeObject } from "./api-client.ts";
import { ApiServer } from "./api-server.ts";
import { controllerManagerLease, startControllerManager } from "./controller-manager.ts";
import { Counter } from "./counter.ts";
import { leases, widgetDefinition, widgets } from "./kinds.ts";
import { MemberReader } from "./member-reader.ts";
import { Members } from "./members.ts";
import { retryUntil } from "./retry-until.ts";
import { Reader } from "./reader.ts";
import { WatchChecker } from "./watch-checker.ts";

const namespaces = "/api/v1/namespaces";
const configMapsOf = (namespace: string): string => `${namespaces}/${namespace}/configmaps`;
const noSpace = "database space exceeded";
const megabyte = "x".repeat(1_000_000);
const finalizers = ["quorate.test/first", "quorate.test/second"];
const [compactOften, compactRarely] = ["--etcd-compaction-interval=3s", "--etcd-compaction-interval=1h"];

const folder = temporaryFolder();
const [writing, reading] = [new AbortController(), new AbortController()];
/** The version of every acknowledged ConfigMap in the namespace `kept`, by name. */
const acknowledged = new Map<string, string | undefined>();
let members: Members;
let server: ApiServer;
let controllers: ServerProcess;
let counter: Counter;
let watchChecker: WatchChecker;
let reader: Reader;
let memberReaders: MemberReader[];
let writes: Promise<void>;

beforeAll(async () => {
  members = await Members.start(folder, ["--quota-backend-bytes=100000000", "--quorate-repair"]);
  server = await ApiServer.start(folder, members, [compactOften]);
  const { client } = server;
  await client.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition);
  for (const name of ["kept", "bulk", "small"]) await client.create(namespaces, { metadata: { name } });
  controllers = startControllerManager(server.kubeconfig);
  counter = new Counter(client, leases, "counter");
  watchChecker = new WatchChecker(client, leases.path);
  reader = new Reader(client, leases.path, () => counter.version);
  memberReaders = [0, 1, 2].map((index) => new MemberReader(members, index, () => counter.version));
  for (const each of [watchChecker, reader, ...memberReaders]) void each.run(reading.signal);
  writes = counter.run(writing.signal, 100);
  await expectProgress();
});

afterEach(() => {
  expect([watchChecker, reader, ...memberReaders].flatMap(({ violations }) => violations)).toEqual([]);
  expect(controllers.lines.filter((line) => line.includes("leaderelection") && line.includes(noSpace))).toEqual([]);
  expect(members.logged("message exceeded backend quota; raising alarm")).toEqual([]);
});

afterAll(async () => {
  for (const each of [writing, reading]) each.abort();
  await controllers?.kill();
  await server?.close();
  await members?.stop();
  removeFolder(folder);
});

test("full of live data: leader election, compaction and deletions work", async () => {
  const large = await Promise.all([1, 2, 3, 4].map((number) => createLargest(`live-${number}`)));
  let count = 0;
  const create = (text: string) => () => store("POST", ++count <= 22 ? "kept" : "bulk", `object-${count}`, text);
  await Promise.all(Array.from({ length: 6 }, () => untilRejected(create(megabyte))));
  await untilRejected(create(megabyte.slice(0, 50_000)));
  await expectProgress();
  await expectCompaction();

  await server.kill();
  await server.restart([compactRarely]);
  await Promise.all(large.map(deleteWithFinalizers));
  await members.run(
    "etcdctl",
    "compaction",
    "--physical",
    (await members.call(0, "kv/range", { key: btoa("key") })).header.revision,
  );
  // The members may first have to shrink files that these rewrites have fragmented.
  await retryUntil("live data fills the quota again", async () => {
    await untilRejected(create(megabyte));
    expect((await members.run("quorate", "space")).match(/Why: .*/g)).toEqual([
      expect.stringContaining("in use and ordinary writes are limited"),
    ]);
  });
});

test("a namespace of 60 MB is deleted; the command from `quorate space` ends the rejections", async () => {
  await deleteNamespace("bulk");
  expect(await store("POST", "kept", "after-deletion", megabyte)).toBe(false);
  const text = await members.run("quorate", "space");
  expect(text).toMatch(/Why: .* [67]\d MB are history.*\n +Until: +the automatic compaction, due by /);
  await retryUntil("the log explains it", () =>
    members
      .logged("rejected writes: the database has no space left")
      .some((line) => /^the automatic.*(etcdctl |--)compaction/.test([line["until"], line["to-end-it-now"]].join())),
  );
  const [, name, args] = /To end it now: .*(etcdctl|quorate) (.*)/.exec(text)!;
  await members.run(name as "etcdctl" | "quorate", ...args.split(" "));
  await retryUntil("writes are accepted", () => store("POST", "kept", "after-deletion", megabyte));
});

test("full of history: leader election, deletions and the API server's compaction work", async () => {
  const large = await createLargest("history");
  let count = 0;
  const rewrite = () => store("PUT", "kept", "object-1", `${++count}${megabyte}`);
  await untilRejected(rewrite);
  await expectProgress();
  await deleteNamespace("small");
  await deleteWithFinalizers(large);
  await untilRejected(rewrite);

  await server.kill();
  await server.restart([compactOften]);
  await expectCompaction();
  await retryUntil("writes are accepted", rewrite);
});

test("the leader's database is corrupted, and the member repairs itself", async () => {
  const leader = await members.leader();
  await members.kill(leader);
  members.corruptDatabase(leader);
  await expectProgress();
  await members.restart(leader);
  const { reads } = memberReaders[leader];
  await retryUntil("the repaired member serves reads", () => memberReaders[leader].reads > reads);
  await retryUntil("all members have the same hash", async () => {
    const { revision } = (await members.call(leader, "kv/range", { key: btoa("key") })).header;
    const hashes = await Promise.all(
      [0, 1, 2].map((index) => members.call<{ hash: number }>(index, "maintenance/hashkv", { revision })),
    );
    return hashes.every(({ hash }) => hash === hashes[0].hash);
  });
  const repaired = "replaced the database with a verified copy; the old file is quarantined and may be removed";
  expect(members.logged(repaired)).not.toEqual([]);
});

test("the leader is removed twice, and the last member has every acknowledged write", async () => {
  while (members.endpoints.length > 1) {
    await members.remove(await members.leader());
    await expectProgress();
  }
  writing.abort();
  await writes;
  await retryUntil("the last write is seen", () => watchChecker.hasSeen(counter));

  // Read from the member directly: the API server might respond from its cache.
  const range = {
    key: btoa("/registry/configmaps/kept/"),
    range_end: btoa("/registry/configmaps/kept0"),
    keys_only: true,
  };
  const { kvs } = await members.call<{ kvs: { key: string; mod_revision: string }[] }>(
    await members.leader(),
    "kv/range",
    range,
  );
  expect(new Map(kvs.map((kv) => [atob(kv.key).split("/").at(-1), kv.mod_revision]))).toEqual(acknowledged);
  expect((await server.client.do("GET", controllerManagerLease)).spec?.["leaseTransitions"]).toBe(0);
  const reads = memberReaders.map((each) => each.reads);
  expect(Math.min(...reads, reader.lists, watchChecker.events)).toBeGreaterThan(0);
  console.log(
    `${counter.writes} writes, ${watchChecker.events} events, ${reader.lists} lists, ${reads.join(" + ")} direct reads`,
  );
});

/** Writes a ConfigMap; repeats the request while its outcome is unknown. @returns false if it is rejected for lack of space. */
async function store(method: "POST" | "PUT", namespace: string, name: string, text: string): Promise<boolean> {
  const path = `${configMapsOf(namespace)}/${name}`;
  const stored = await retryUntil(`${name} is stored or rejected`, async () => {
    const response = await server.client.call(method, method === "PUT" ? path : configMapsOf(namespace), {
      metadata: { name },
      data: { text },
    });
    if (response.status < 300) return JSON.parse(response.text) as KubeObject;
    if (response.status === 409 && method === "POST") return server.client.do("GET", path);
    if (response.text.includes(noSpace)) return undefined;
    throw new Error(response.text);
  });
  if (stored !== undefined && namespace === "kept") acknowledged.set(name, stored.metadata.resourceVersion);
  return stored !== undefined;
}

/** Keeps trying after a rejection, as controllers do, until each member has probably rejected a write. */
async function untilRejected(write: () => Promise<boolean>): Promise<void> {
  for (let [attempts, rejections] = [0, 0]; rejections < 4; attempts++) {
    expect(attempts, "the quota is enforced").toBeLessThan(200);
    if (!(await write())) rejections++;
  }
}

/** A custom resource just below `--max-request-bytes`. @returns its path. */
async function createLargest(name: string): Promise<string> {
  const spec = { text: "x".repeat(1_570_000) };
  await server.client.create(widgets.path, { ...widgets.template, metadata: { name, finalizers }, spec });
  return `${widgets.path}/${name}`;
}

/** Without retries: no step may be rejected. */
async function deleteWithFinalizers(path: string): Promise<void> {
  let object = await server.client.do("DELETE", path);
  expect(object.metadata.deletionTimestamp).toBeDefined();
  for (const left of [finalizers.slice(1), []]) {
    object = await server.client.do("PUT", path, { ...object, metadata: { ...object.metadata, finalizers: left } });
  }
  expect((await server.client.call("GET", path)).status).toBe(404);
}

async function deleteNamespace(name: string): Promise<void> {
  const path = `${namespaces}/${name}`;
  await server.client.do("DELETE", path);
  await retryUntil(`the namespace ${name} is gone`, async () => (await server.client.call("GET", path)).status === 404);
}

/** The counter advances, and the controller manager renews its lease. */
async function expectProgress(): Promise<void> {
  const before = counter.writes;
  const renewals = new Set<unknown>();
  const progress = retryUntil("the lease is renewed and the counter advances", async () => {
    renewals.add((await server.client.do("GET", controllerManagerLease)).spec?.["renewTime"]);
    return renewals.size >= 3 && counter.writes >= before + 5;
  });
  await Promise.race([progress, writes]);
}

/** The API server records a compaction beyond the current revision, and the revision becomes unreadable. */
async function expectCompaction(): Promise<void> {
  const key = btoa("compact_rev_key");
  const { revision } = (await members.call(0, "kv/range", { key })).header;
  await retryUntil("the API server compacts", async () => {
    const { kvs } = await members.call<{ kvs: { value: string }[] }>(0, "kv/range", { key });
    expect(Number(atob(kvs[0].value))).toBeGreaterThan(Number(revision));
    await expect(members.call(0, "kv/range", { key, revision })).rejects.toThrow("has been compacted");
  });
}
