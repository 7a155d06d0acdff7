/**
 * A stand-in for the kubelet, the scheduler, a volume provisioner and the cluster's DNS. It runs every pod as a process.
 * It does not enforce resource limits, affinity, seccomp or capabilities, and updates mounted Secrets only on request.
 */
import { mkdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { ApiClient, KubeObject } from "../../kubernetes/api-client.ts";
import type { Container } from "./container.ts";
import { mountsOf } from "./pod-inputs.ts";
import { pathOf, type Pod } from "./pod-spec.ts";
import { nodeName, PodWorker } from "./pod-worker.ts";

interface EndpointSlice extends KubeObject {
  readonly endpoints:
    | readonly {
        readonly addresses: readonly string[];
        readonly hostname?: string;
        readonly conditions: { readonly ready: boolean };
      }[]
    | null;
}

const pollMs = 200;
/** The hosts file is overwritten in place with this size, so that a reader never finds it truncated. */
const hostsBytes = 4000;

export class Kubelet {
  readonly #api: ApiClient;
  readonly #folder: string;
  readonly #hostsFile: string;
  /** By pod UID, in the order of creation, including deleted pods. */
  readonly #workers = new Map<string, PodWorker>();
  readonly #deletions = new Map<string, Promise<unknown>>();
  readonly #done: Promise<void>;
  #slices: readonly EndpointSlice[] = [];
  #isStopped = false;

  constructor(api: ApiClient, folder: string) {
    this.#api = api;
    this.#folder = folder;
    this.#hostsFile = join(folder, "hosts");
    mkdirSync(folder);
    writeFileSync(this.#hostsFile, "");
    this.#done = this.#run();
  }

  /** The addresses of a Service's ready endpoints. */
  addressesOf(service: string): string[] {
    return this.#slices
      .filter((slice) => serviceOf(slice) === service)
      .flatMap(({ endpoints }) => endpoints ?? [])
      .flatMap(({ addresses, conditions }) => (conditions.ready ? addresses : []));
  }

  /** The current container of the newest pod with this name. */
  container(name: string): Container {
    const worker = [...this.#workers.values()].findLast(({ pod }) => pod.metadata.name === name);
    const container = worker?.containers.at(-1);
    if (container === undefined) throw new Error(`${name} has not started`, { cause: worker?.problem });
    return container;
  }

  /** Copies the current contents of its Secrets into a running pod. */
  async updateSecrets(pod: Pod): Promise<void> {
    await mountsOf(this.#api, pod, join(this.#folder, "volumes"));
  }

  /** The last log lines of the existing pods, for a failed test. */
  describe(): string {
    return [...this.#workers.values()]
      .filter(({ pod }) => !this.#deletions.has(pod.metadata.uid))
      .map(({ pod, containers, problem }) => {
        const log = containers.slice(-2).flatMap((container) => container.log.split("\n").slice(-10));
        return `== ${pod.metadata.name}: ${containers.length} starts, problem: ${String(problem)}\n${log.join("\n")}`;
      })
      .join("\n");
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await this.#done;
    await Promise.all([...this.#workers.values()].map((worker) => worker.stop(0)));
    await Promise.all(this.#deletions.values());
  }

  async #run(): Promise<void> {
    await this.#api.create("/api/v1/nodes", { metadata: { name: nodeName } });
    while (!this.#isStopped) {
      await this.#syncPods();
      await this.#syncHosts();
      await delay(pollMs);
    }
  }

  async #syncPods(): Promise<void> {
    const { items } = await this.#api.do<{ items: Pod[] }>("GET", "/api/v1/pods");
    const hosts = { source: this.#hostsFile, target: "/etc/hosts" };
    for (const pod of items) {
      const { uid } = pod.metadata;
      if (!this.#workers.has(uid)) this.#workers.set(uid, new PodWorker(this.#api, pod, this.#folder, hosts));
    }
    for (const [uid, worker] of this.#workers) {
      const pod = items.find(({ metadata }) => metadata.uid === uid);
      if (this.#deletions.has(uid) || (pod !== undefined && pod.metadata.deletionTimestamp === undefined)) continue;
      const options = { gracePeriodSeconds: 0, preconditions: { uid } };
      const stopped = worker.stop(pod?.spec.terminationGracePeriodSeconds ?? 0);
      this.#deletions.set(
        uid,
        stopped.then(() => this.#api.call("DELETE", pathOf(worker.pod), options)),
      );
    }
  }

  /** As in the cluster's DNS, only a ready endpoint has a name, and is among the addresses of its headless Service. */
  async #syncHosts(): Promise<void> {
    const { items } = await this.#api.do<{ items: EndpointSlice[] }>("GET", "/apis/discovery.k8s.io/v1/endpointslices");
    this.#slices = items;
    let text = "127.0.0.1 localhost\n";
    for (const slice of items) {
      const domain = `${serviceOf(slice)}.${slice.metadata.namespace}.svc.cluster.local`;
      for (const { addresses, hostname, conditions } of slice.endpoints ?? []) {
        if (hostname !== undefined && conditions.ready) text += `${addresses[0]} ${hostname}.${domain} ${domain}\n`;
      }
    }
    writeFileSync(this.#hostsFile, text.padEnd(hostsBytes, "\n"), { flag: "r+" });
  }
}

function serviceOf({ metadata }: EndpointSlice): string | undefined {
  return metadata.labels?.["kubernetes.io/service-name"];
}
