/** The life of one pod: binds it, runs and restarts its container, probes it, and reports its status. */
import { get } from "node:http";
import { join } from "node:path";
import { setTimeout as delay } from "node:timers/promises";
import type { ApiClient } from "../../kubernetes/api-client.ts";
import { Container, type Mount } from "./container.ts";
import { commandOf, environmentOf, mountsOf } from "./pod-inputs.ts";
import { createSandbox, type Sandbox } from "./pod-network.ts";
import { pathOf, type Pod, type Probe } from "./pod-spec.ts";

export const nodeName = "node";
/** Shorter than the kubelet's back-off. */
const restartMs = 500;
/** The kubelet's limit on a termination message that it takes from the log. */
const messageBytes = 2048;

const timestamp = (): string => new Date().toISOString().replace(/\.\d+/, "");

export class PodWorker {
  readonly pod: Pod;
  /** Every container so far; the last is the current one. */
  readonly containers: Container[] = [];
  /** Why the pod has not started, or its status is not reported. */
  problem: unknown;
  readonly #api: ApiClient;
  readonly #folder: string;
  readonly #stopping = new AbortController();
  readonly #done: Promise<void>;
  #address = "";
  #state: object = {};
  #lastState: object = {};
  #reported: Promise<unknown> = Promise.resolve();

  constructor(api: ApiClient, pod: Pod, folder: string, hosts: Mount) {
    this.#api = api;
    this.pod = pod;
    this.#folder = folder;
    this.#done = this.#run(hosts);
  }

  async stop(graceSeconds: number): Promise<void> {
    this.#stopping.abort();
    await this.containers.at(-1)?.stop(graceSeconds);
    await this.#done;
  }

  async #run(hosts: Mount): Promise<void> {
    const { pod } = this;
    const { signal } = this.#stopping;
    let sandbox: Sandbox | undefined;
    let mounts: Mount[] | undefined;
    while (!signal.aborted) {
      try {
        mounts ??= await this.#schedule();
        sandbox ??= await createSandbox();
        this.#address = sandbox.address;
        const env = await environmentOf(this.#api, pod);
        if (this.#stopping.signal.aborted) break;
        const folder = join(this.#folder, `${pod.metadata.uid}-${this.containers.length}`);
        const command = commandOf(pod, env);
        await this.#supervise(
          new Container({ folder, pod, sandboxPid: sandbox.pid, mounts: [hosts, ...mounts], env, command }),
        );
      } catch (error) {
        this.problem = error;
      }
      await delay(restartMs, undefined, { signal }).catch(() => undefined);
    }
    sandbox?.close();
  }

  /** Like the scheduler, binds the pod only once its claims exist. A bound pod keeps them from being deleted. */
  async #schedule(): Promise<Mount[]> {
    const mounts = await mountsOf(this.#api, this.pod, join(this.#folder, "volumes"));
    const { name, uid } = this.pod.metadata;
    await this.#api.do("POST", `${pathOf(this.pod)}/binding`, { metadata: { name, uid }, target: { name: nodeName } });
    return mounts;
  }

  async #supervise(container: Container): Promise<void> {
    this.containers.push(container);
    const startedAt = timestamp();
    this.#state = { running: { startedAt } };
    this.#report(false);
    const running = new AbortController();
    // Rejects when the container exits.
    this.#probe(container, running.signal).catch(() => undefined);
    const exitCode = await container.exited;
    running.abort();
    const usesLog = exitCode !== 0 && this.pod.spec.containers[0].terminationMessagePolicy === "FallbackToLogsOnError";
    const message = usesLog ? container.log.slice(-messageBytes) : "";
    this.#state = { waiting: { reason: "CrashLoopBackOff" } };
    this.#lastState = { terminated: { exitCode, message, startedAt, finishedAt: timestamp() } };
    this.#report(false);
  }

  async #probe(container: Container, signal: AbortSignal): Promise<void> {
    const { containers, terminationGracePeriodSeconds } = this.pod.spec;
    const [{ startupProbe, livenessProbe, readinessProbe }] = containers;
    const restartIfFailed = async (probe: Probe | undefined): Promise<void> => {
      if (probe === undefined) return;
      for await (const isPassing of this.#verdicts(probe, signal)) {
        if (!isPassing) await container.stop(terminationGracePeriodSeconds);
        else if (probe === startupProbe) return;
      }
    };
    const reportReadiness = async (): Promise<void> => {
      for await (const isReady of this.#verdicts(readinessProbe, signal)) this.#report(isReady);
    };
    await restartIfFailed(startupProbe);
    await Promise.all([restartIfFailed(livenessProbe), reportReadiness()]);
  }

  /** Yields each change of a probe's verdict. */
  async *#verdicts(probe: Probe, signal: AbortSignal): AsyncGenerator<boolean> {
    const { httpGet, periodSeconds, timeoutSeconds, failureThreshold } = probe;
    const port = this.pod.spec.containers[0].ports.find(({ name }) => name === httpGet.port)?.containerPort;
    let verdict: boolean | undefined;
    for (let failures = 0; ; await delay(periodSeconds * 1000, undefined, { signal })) {
      const isSuccess = await new Promise<boolean>((resolve) => {
        const timeout = AbortSignal.timeout(timeoutSeconds * 1000);
        get({ host: this.#address, port, path: httpGet.path, agent: false, signal: timeout }, (response) =>
          resolve((response.resume().statusCode ?? 500) < 400),
        ).on("error", () => resolve(false));
      });
      signal.throwIfAborted();
      failures = isSuccess ? 0 : failures + 1;
      if (verdict !== isSuccess && (isSuccess || failures >= failureThreshold)) yield (verdict = isSuccess);
    }
  }

  #report(ready: boolean): void {
    const [{ name, image }] = this.pod.spec.containers;
    const restartCount = this.containers.length - 1;
    const status = {
      ...this.pod.status,
      phase: "Running",
      podIP: this.#address,
      conditions: [{ type: "Ready", status: ready ? "True" : "False", lastTransitionTime: timestamp() }],
      containerStatuses: [{ name, image, ready, restartCount, state: this.#state, lastState: this.#lastState }],
    };
    const { resourceVersion: _, ...metadata } = this.pod.metadata;
    this.#reported = this.#reported
      .then(() => this.#api.do("PUT", `${pathOf(this.pod)}/status`, { metadata, spec: this.pod.spec, status }))
      .catch((error: unknown) => (this.problem = error));
  }
}
