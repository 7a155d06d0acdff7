/** Two API servers, a controller manager with the default lease timing, and kwok's nodes with a Deployment that is scaled continually. */
import { execFileSync } from "node:child_process";
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ApiServer } from "../../test/kubernetes/api-server.ts";
import { spawnControllerManager } from "../../test/kubernetes/controller-manager.ts";
import { startKwok } from "../../test/kubernetes/kwok.ts";
import { Metrics } from "../../test/kubernetes/metrics.ts";
import { retryUntil } from "../../test/kubernetes/retry-until.ts";
import type { Cluster } from "./cluster.ts";
import type { Job } from "./job.ts";

const nodes = 50;
const replicas = { low: 20, high: 25, final: 30 };
const scaleEveryMs = 5_000;
const deployments = "/apis/apps/v1/namespaces/default/deployments";
const labels = { app: "web" };
/** No scheduler runs, so the pods name their node. */
const pod = { metadata: { labels }, spec: { nodeName: "node-0", containers: [{ name: "web", image: "web" }] } };

export class ControlPlane {
  readonly servers: ApiServer[] = [];
  lostLeases = 0;
  readonly #job: Job;
  #timer: NodeJS.Timeout | undefined;

  constructor(job: Job) {
    this.#job = job;
  }

  async start(cluster: Cluster): Promise<void> {
    for (const name of ["api-server-1", "api-server-2"]) {
      const folder = join(this.#job.work, name);
      mkdirSync(folder);
      // An API server derives its identity from the host name, which is private to this run.
      execFileSync("hostname", [name]);
      const server = await ApiServer.start(folder, cluster, ["--etcd-compaction-interval=1m"]);
      this.#keepLog(name, server.lines);
      this.servers.push(server);
    }
    this.#startControllerManager();
    const { client, kubeconfig } = this.servers[1];
    this.#keepLog("kwok", startKwok(kubeconfig, this.#job.work, ["--node-lease-duration-seconds=40"]).lines);
    for (let node = 0; node < nodes; node++)
      await client.create("/api/v1/nodes", { metadata: { name: `node-${node}` } });
    const spec = { selector: { matchLabels: labels }, template: pod };
    await client.create(deployments, { metadata: { name: "web" }, spec });
    await this.#scaleAndWait(replicas.low);
    let count = 0;
    // `serverErrors` counts the failures.
    const scale = () => void this.#scale(count++ % 2 === 0 ? replicas.high : replicas.low).catch(() => undefined);
    this.#timer = setInterval(scale, scaleEveryMs);
  }

  /** @throws unless the controllers and kwok still work. */
  async finish(): Promise<void> {
    clearInterval(this.#timer);
    await this.#scaleAndWait(replicas.final);
  }

  /** The responses with a 5xx status so far. */
  async serverErrors(): Promise<number> {
    const responses = await Promise.all(this.servers.map(({ client }) => client.call("GET", "/metrics")));
    return new Metrics(responses.map(({ text }) => text).join("\n")).sum("apiserver_request_total", 'code="5');
  }

  /** A controller manager exits when it loses its lease, and is restarted as the kubelet would. */
  #startControllerManager(): void {
    const controllers = "--controllers=deployment-controller,replicaset-controller,node-lifecycle-controller";
    const { lines, child } = spawnControllerManager(this.servers[0].kubeconfig, [controllers]);
    this.#keepLog(`controller-manager-${this.lostLeases + 1}`, lines);
    child.once("close", (code) => {
      if (!lines.some((line) => /leaderelection lost|failed to renew lease/i.test(line))) {
        throw new Error(`the controller manager exited with ${code}: ${lines.at(-1)}`);
      }
      this.lostLeases++;
      this.#startControllerManager();
    });
  }

  async #scale(count: number): Promise<void> {
    const scale = { metadata: { name: "web" }, spec: { replicas: count } };
    await this.servers[1].client.do("PUT", `${deployments}/web/scale`, scale);
  }

  async #scaleAndWait(count: number): Promise<void> {
    await retryUntil(`${count} pods are ready`, async () => {
      const { spec, status } = await this.servers[1].client.do("GET", `${deployments}/web`);
      if (spec?.["replicas"] !== count) await this.#scale(count);
      return status?.["readyReplicas"] === count;
    });
  }

  #keepLog(name: string, lines: readonly string[]): void {
    process.once("exit", () => writeFileSync(join(this.#job.logs, `${name}.log`), lines.join("\n")));
  }
}
