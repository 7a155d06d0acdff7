/** Finds out whether a Kubernetes API server uses the cluster. */
import { methods } from "../../client/methods.ts";
import { objectStateOf } from "../../server/space/kubernetes-value.ts";
import { kubernetesCompactionKey } from "../../wire/diagnostic-header.ts";
import type { Connections } from "./connections.ts";

/** A range walks the key index of an upstream member and counts as load, so a caller that polls must not repeat it. */
const rangeIntervalMs = 600_000;

export class KubernetesDetector {
  /** Once true, it stays true. */
  isDetected = false;
  readonly #connections: Connections;
  #nextRangeMs = -Infinity;

  constructor(connections: Connections) {
    this.#connections = connections;
  }

  async check(endpoint: string): Promise<void> {
    if (this.isDetected) return;
    const read = (key: string, options: object) =>
      this.#connections
        .call(endpoint, methods.range, { key: Buffer.from(key), serializable: true, ...options })
        .catch(() => undefined);
    const compaction = await read(kubernetesCompactionKey, { countOnly: true });
    this.isDetected ||= compaction?.count === 1n;
    const nowMs = this.#connections.access.clock.monotonic();
    if (this.isDetected || compaction === undefined || nowMs < this.#nextRangeMs) return;
    // Also after a timeout: the member finishes its walk regardless.
    this.#nextRangeMs = nowMs + rangeIntervalMs;
    // An API server whose compaction is disabled never writes that key. Its --etcd-prefix is /registry by default.
    for (const folder of ["/registry/namespaces", "/registry"]) {
      const response = await read(`${folder}/`, { rangeEnd: Buffer.from(`${folder}0`), countOnly: true });
      this.isDetected ||= (response?.count ?? 0n) > 0n;
      if (this.isDetected || response === undefined) return;
    }
    const first = await read("/", { rangeEnd: Buffer.from("0"), limit: 1n });
    this.isDetected ||= first?.kvs.some(({ value }) => objectStateOf(value) !== undefined) === true;
  }
}
