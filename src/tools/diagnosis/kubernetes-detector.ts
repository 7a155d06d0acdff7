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
    // An API server whose compaction is disabled never writes that key. Its --etcd-prefix is /registry by default.
    const [registry, first] = await Promise.all([
      read("/registry/", { rangeEnd: Buffer.from("/registry0"), limit: 1n, keysOnly: true }),
      read("/", { rangeEnd: Buffer.from("0"), limit: 1n }),
    ]);
    if (registry !== undefined) this.#nextRangeMs = nowMs + rangeIntervalMs;
    const hasObject = first?.kvs.some(({ value }) => objectStateOf(value) !== undefined) === true;
    this.isDetected ||= hasObject || (registry?.kvs.length ?? 0) > 0;
  }
}
