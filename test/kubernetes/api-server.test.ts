/**
 * The Kubernetes API server on three quorate members: stores objects of several kinds, and clients make progress while
 * members and the API server are killed. `npm run test:kubernetes` builds the required programs.
 */
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from "vitest";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import type { KubeList, KubeObject } from "./api-client.ts";
import { ApiServer } from "./api-server.ts";
import { Counter } from "./counter.ts";
import { configMaps, type Kind, leases, widgetDefinition, widgets } from "./kinds.ts";
import { startKwok } from "./kwok.ts";
import { Members } from "./members.ts";
import { Metrics } from "./metrics.ts";
import { Reader } from "./reader.ts";
import { WatchChecker } from "./watch-checker.ts";
import { retryUntil } from "./retry-until.ts";

const namespaces = "/api/v1/namespaces";
const pods = "/api/v1/namespaces/default/pods";
const podCount = 100;

describe("an API server on three members", () => {
  const folder = temporaryFolder();
  let members: Members;
  let server: ApiServer;

  beforeAll(async () => {
    members = await Members.start(folder);
    server = await ApiServer.start(folder, members);
    await retryUntil("the default namespace exists", () => server.client.do("GET", `${namespaces}/default`));
    await server.client.create("/apis/apiextensions.k8s.io/v1/customresourcedefinitions", widgetDefinition);
    await retryUntil("custom resources are served", () => server.client.list(widgets.path));
  });

  afterAll(async () => {
    await server?.close();
    await members?.stop();
    removeFolder(folder);
  });

  test("a namespace is created, updated and deleted", async () => {
    const { client } = server;
    const created = await client.do("POST", namespaces, { metadata: { name: "short-lived" } });
    const labels = { team: "storage" };
    const changed = await client.do("PUT", `${namespaces}/short-lived`, {
      ...created,
      metadata: { ...created.metadata, labels },
    });
    expect(changed.metadata.labels).toMatchObject(labels);
    const stale = await client.call("PUT", `${namespaces}/short-lived`, created);
    expect(stale.status).toBe(409);
    const terminating = await client.do("DELETE", `${namespaces}/short-lived`);
    // Remove the finalizer, as the namespace controller would.
    await client.do("PUT", `${namespaces}/short-lived/finalize`, { ...terminating, spec: { finalizers: [] } });
    expect((await client.call("GET", `${namespaces}/short-lived`)).status).toBe(404);
  });

  test("a paginated list is a consistent snapshot despite concurrent writes", async () => {
    const { client } = server;
    const names = Array.from({ length: 250 }, (_, index) => `page-${String(index).padStart(3, "0")}`);
    await Promise.all(names.map((name) => client.create(leases.path, { ...leases.template, metadata: { name } })));
    const namesOf = (list: KubeList): (string | undefined)[] => list.items.map(({ metadata }) => metadata.name);
    const first = await client.list(`${leases.path}?limit=100`);
    await client.do("DELETE", `${leases.path}/${names[200]}`);
    await client.create(leases.path, { ...leases.template, metadata: { name: "page-100-and-a-half" } });
    const found = namesOf(first);
    for (let response = first; response.metadata.continue !== undefined && response.metadata.continue !== "";) {
      response = await client.list(
        `${leases.path}?limit=100&continue=${encodeURIComponent(response.metadata.continue)}`,
      );
      expect(response.metadata.resourceVersion).toBe(first.metadata.resourceVersion);
      found.push(...namesOf(response));
    }
    expect(found).toEqual(names);
    await retryUntil("all are deleted", () => client.do<KubeList>("DELETE", leases.path));
    expect((await client.list(leases.path)).items).toEqual([]);
  });

  test("pods start on nodes and are deleted", async () => {
    const { client } = server;
    const kwok = startKwok(server.kubeconfig, folder);
    try {
      const nodes = Array.from({ length: 10 }, (_, index) => `node-${index}`);
      for (const name of nodes) await client.create("/api/v1/nodes", { metadata: { name } });
      const start = performance.now();
      await Promise.all(
        Array.from({ length: podCount }, (_, index) =>
          client.create(pods, {
            metadata: { name: `pod-${index}` },
            spec: { nodeName: nodes[index % nodes.length], containers: [{ name: "main", image: "none" }] },
          }),
        ),
      );
      const phaseOf = ({ status }: KubeObject): unknown => status?.["phase"];
      await retryUntil("all pods run", async () => {
        const { items } = await client.list(pods);
        return items.length === podCount && items.every((pod) => phaseOf(pod) === "Running");
      });
      console.log(`${podCount} pods ran after ${msSince(start)} ms`);
      await retryUntil("the deletion of all pods is accepted", () => client.do<KubeList>("DELETE", pods));
      await retryUntil("all pods are gone", async () => (await client.list(pods)).items.length === 0);
    } catch (error) {
      throw new Error(`kwok's last log lines:\n${kwok.lines.slice(-20).join("\n")}`, { cause: error });
    } finally {
      await kwok.kill();
    }
  });

  test("kill -9 of each member and of the API server: clients make progress, and see every change once and in order", async () => {
    const kinds: readonly Kind[] = [leases, configMaps, widgets];
    const groups = kinds.map((kind) => ({
      counters: Array.from({ length: 3 }, (_, index) => new Counter(server.client, kind, `counter-${index}`)),
      watchChecker: new WatchChecker(server.client, kind.path),
    }));
    const counters = groups.flatMap((group) => group.counters);
    const watchCheckers = groups.map(({ watchChecker }) => watchChecker);
    const acknowledged = (): number => Math.max(...counters.map(({ version }) => version));
    const reader = new Reader(server.client, configMaps.path, acknowledged);

    const [writing, watching] = [new AbortController(), new AbortController()];
    onTestFinished(() => [writing, watching].forEach((each) => each.abort()));
    const watches = [...watchCheckers, reader].map((each) => each.run(watching.signal));
    await retryUntil("every watcher has listed once", () => watchCheckers.every(({ relists }) => relists === 0));
    const writes = Promise.all(counters.map((counter) => counter.run(writing.signal)));

    /** Waits until every counter has completed five more writes. */
    const expectProgress = async (when: string): Promise<void> => {
      const before = counters.map((counter) => counter.writes);
      const start = performance.now();
      const hasProgressed = (): boolean => counters.every((counter, index) => counter.writes >= before[index] + 5);
      await Promise.race([retryUntil(`clients make progress ${when}`, hasProgressed), writes]);
      console.log(`${when}: five writes per client took ${msSince(start)} ms`);
    };

    await expectProgress("before anything is killed");
    const leader = await members.leader();
    for (const index of [leader, (leader + 1) % 3, (leader + 2) % 3]) {
      await members.kill(index);
      await expectProgress(`without ${index === leader ? "the leader" : "a member"}`);
      await members.restart(index);
    }
    await server.kill();
    await server.restart();
    await expectProgress("with a new API server");
    const next = await members.leader();
    await Promise.all([server.kill(), members.kill(next)]);
    await server.restart();
    await expectProgress("with a new API server, without the leader");
    await members.restart(next);

    writing.abort();
    await writes;
    for (const { counters, watchChecker } of groups) {
      await retryUntil("the last writes are seen", () => counters.every((counter) => watchChecker.hasSeen(counter)));
    }
    await retryUntil("a list has succeeded", () => reader.lists > 0);
    watching.abort();
    await Promise.all(watches);

    const total = counters.reduce((sum, counter) => sum + counter.writes, 0);
    const slowest = Math.max(...counters.map(({ slowestMs }) => slowestMs));
    console.log(`${total} writes, the slowest took ${Math.round(slowest)} ms; ${reader.lists} lists`);
    expect([...watchCheckers, reader].flatMap(({ violations }) => violations)).toEqual([]);
    // Leases bypass the watch cache, so their watch resumes after a kill without a relist and misses no event.
    const [{ watchChecker, counters: holders }] = groups;
    expect(watchChecker.relists).toBe(0);
    expect(watchChecker.events).toBe(holders.reduce((sum, counter) => sum + counter.writes, 0));
  });

  test("a restarted API server loads existing objects with RangeStream", async () => {
    const { client } = server;
    const data = { text: "x".repeat(10_000) };
    const names = Array.from({ length: 1000 }, (_, index) => `large-${index}`);
    await Promise.all(
      names.map((name) => client.create(configMaps.path, { ...configMaps.template, metadata: { name }, data })),
    );
    await server.kill();
    const start = performance.now();
    await server.restart();
    console.log(`an API server with ${names.length} objects of 10 kB is ready after ${msSince(start)} ms`);
    const found = new Set((await client.list(configMaps.path)).items.map(({ metadata }) => metadata.name));
    expect(names.filter((name) => !found.has(name))).toEqual([]);

    const metricsResponse = await client.call("GET", "/metrics");
    const metrics = new Metrics(metricsResponse.text);
    const [operations, lists] = ["etcd_request_duration_seconds", "apiserver_storage_list_duration_seconds"];
    const kinds = ["listStream", "list", "get", "create", "update", "delete"];
    for (const kind of kinds) console.log(`${kind}: ${metrics.mean(operations, `operation="${kind}"`)}`);
    expect(metrics.sum(`${operations}_count`, 'operation="listStream"', 'resource="configmaps"')).toBeGreaterThan(0);
    expect(metrics.sum(`${lists}_count`, 'streamed="false"')).toBe(0);
  });
});

function msSince(start: number): number {
  return Math.round(performance.now() - start);
}
