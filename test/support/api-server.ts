/**
 * A Kubernetes API server's load on a small database. It updates, deletes and creates objects at a steady rate, renews
 * a lock, and compacts, using Kubernetes' transactions. The compactor first writes `compact_rev_key`.
 */
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { Code } from "../../src/wire/errors.ts";
import { Compare_CompareTarget as Target, TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { bytes, connect } from "./client.ts";
import { eventually } from "./eventually.ts";
import { defaultTimeoutMs } from "./process.ts";

const objectCount = 400;
const valueBytesMin = 2_000;
const valueBytesMax = 22_000;
/** Every this many writes an object is deleted; a later write recreates it. */
const deleteEvery = 10;
const tickMs = 50;
const timeoutMs = 30_000;

export interface LoadOptions {
  readonly endpoints: readonly string[];
  readonly bytesPerSecond: number;
  readonly compactEveryMs: number;
}

interface Stored {
  readonly revision: bigint;
  /** The sequence number of the write; undefined for a deleted object. */
  readonly write: number | undefined;
}

export class ApiServerLoad {
  /** Requests rejected with NOSPACE. */
  rejected = 0;
  compactions = 0;
  /** The total size of the acknowledged values. */
  writtenBytes = 0;
  isCompactorOn = true;
  readonly #options: LoadOptions;
  readonly #client: Client;
  readonly #stored = new Map<string, Stored>();
  readonly #busy = new Set<string>();
  readonly #inFlight = new Set<Promise<void>>();
  #timers: NodeJS.Timeout[] = [];
  #next = 0;
  #dueBytes = 0;
  #lastMs = performance.now();
  #compactorVersion = 0n;
  #previousRevision = 0n;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#client = connect(options.endpoints);
    this.#timers = [
      setInterval(() => this.#writeDueObjects(), tickMs),
      setInterval(() => this.#track(this.#renewLock()), 1_000),
      setInterval(() => this.#track(this.#compact()), options.compactEveryMs),
    ];
  }

  async stop(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    this.#timers = [];
    await Promise.all(this.#inFlight);
  }

  /** Call after {@link stop}. @returns the objects that differ from their last acknowledged write. */
  async missing(): Promise<string[]> {
    const wrong: string[] = [];
    for (const [name, { write }] of this.#stored) {
      const { kvs } = await this.#client.call(methods.range, { key: bytes(name) }, { timeoutMs: defaultTimeoutMs });
      const found = kvs.length === 0 ? undefined : writeOf(kvs[0]);
      if (found !== write) wrong.push(`${name}: ${found}, not ${write}`);
    }
    return wrong;
  }

  close(): void {
    this.#client.close();
  }

  #track(work: Promise<void>): void {
    const done = work.finally(() => this.#inFlight.delete(done));
    this.#inFlight.add(done);
  }

  #writeDueObjects(): void {
    const nowMs = performance.now();
    // A busy machine skips the writes that it is too slow for, instead of catching up.
    const passedMs = Math.min(nowMs - this.#lastMs, 10 * tickMs);
    this.#lastMs = nowMs;
    this.#dueBytes += (this.#options.bytesPerSecond * passedMs) / 1_000;
    while (this.#dueBytes > 0 && this.#busy.size < objectCount / 4) {
      const write = this.#next++;
      const name = `/registry/pods/default/pod-${(write * 7) % objectCount}`;
      const size = valueBytesMin + ((write * 7_919) % (valueBytesMax - valueBytesMin));
      this.#dueBytes -= size;
      if (!this.#busy.has(name)) this.#track(this.#write(name, write, size));
    }
  }

  async #write(name: string, write: number, size: number): Promise<void> {
    const { revision = 0n, write: present } = this.#stored.get(name) ?? {};
    const key = bytes(name);
    const isDelete = present !== undefined && write % deleteEvery === 0;
    const value = Buffer.alloc(size, String(write).padEnd(12));
    const operation = isDelete ? { requestDeleteRange: { key } } : { requestPut: { key, value } };
    this.#busy.add(name);
    try {
      const response = await this.#client.call(
        methods.txn,
        TxnRequest.fromPartial({
          compare: [{ key, target: Target.MOD, modRevision: present === undefined ? 0n : revision }],
          success: [operation],
          failure: [{ requestRange: { key } }],
        }),
        { timeoutMs },
      );
      if (!response.succeeded) throw new Error(`${name} was changed by another client`);
      this.writtenBytes += isDelete ? 0 : size;
      this.#stored.set(name, { revision: response.header!.revision, write: isDelete ? undefined : write });
    } catch (error) {
      if (String(error).includes("database space exceeded")) this.rejected++;
      else if (isUnknown(error)) await this.#resolveUnknown(name, write, isDelete);
      else throw error;
    } finally {
      this.#busy.delete(name);
    }
  }

  /** Resolves a write with an unknown outcome: the object must have its old or its new value. */
  async #resolveUnknown(name: string, write: number, isDelete: boolean): Promise<void> {
    const before = this.#stored.get(name);
    const { kvs } = await this.#client.call(methods.range, { key: bytes(name) }, { timeoutMs: defaultTimeoutMs });
    const found = kvs.length === 0 ? undefined : writeOf(kvs[0]);
    if (found === before?.write) return;
    if (found !== (isDelete ? undefined : write))
      throw new Error(`${name} holds ${found}, which is neither the old nor the new value`);
    this.#stored.set(name, { revision: kvs.length === 0 ? 0n : kvs[0].modRevision, write: found });
  }

  async #renewLock(): Promise<void> {
    const pair = { key: bytes("/registry/leases/kube-system/kube-scheduler"), value: bytes(`renewed ${Date.now()}`) };
    try {
      await this.#client.call(methods.put, pair, { timeoutMs });
    } catch (error) {
      if (String(error).includes("database space exceeded")) this.rejected++;
      else if (!isUnknown(error)) throw error;
    }
  }

  /**
   * Like `compact` in apiserver/pkg/storage/etcd3: the client that increments the version compacts at the previous
   * round's revision.
   */
  async #compact(): Promise<void> {
    if (!this.isCompactorOn) return;
    const key = bytes("compact_rev_key");
    try {
      const response = await this.#client.call(
        methods.txn,
        TxnRequest.fromPartial({
          compare: [{ key, target: Target.VERSION, version: this.#compactorVersion }],
          success: [{ requestPut: { key, value: bytes(String(this.#previousRevision)) } }],
          failure: [{ requestRange: { key } }],
        }),
        { timeoutMs },
      );
      const revision = this.#previousRevision;
      this.#previousRevision = response.header!.revision;
      this.#compactorVersion = response.succeeded
        ? this.#compactorVersion + 1n
        : (response.responses[0].responseRange?.kvs[0]?.version ?? 0n);
      if (!response.succeeded || revision === 0n) return;
      await this.#client.call(methods.compact, { revision }, { timeoutMs });
      this.compactions++;
    } catch (error) {
      const text = String(error);
      if (text.includes("database space exceeded")) this.rejected++;
      else if (!isUnknown(error) && !text.includes("required revision has been compacted")) throw error;
    }
  }
}

/** Whether the outcome is unknown, as after a timeout on a busy machine. */
function isUnknown(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  return error.code === Code.Unavailable || error.code === Code.DeadlineExceeded;
}

/** Each value starts with the sequence number of its write. */
function writeOf({ value }: KeyValue): number {
  return Number(Buffer.from(value.subarray(0, 12)).toString());
}

export interface SpaceScenario {
  readonly seconds: number;
  readonly quotaBytes: number;
  /** The history that the compactor keeps, and roughly what a member should keep when it compacts automatically. */
  readonly historySeconds: number;
}

/** `QUORATE_SPACE_SECONDS` sets the duration of the load; the full test takes 600. */
export function spaceScenario(secondsDefault: number): SpaceScenario {
  const seconds = Number(process.env["QUORATE_SPACE_SECONDS"] ?? secondsDefault);
  return { seconds, quotaBytes: seconds >= 300 ? 100_000_000 : 64 << 20, historySeconds: 5 };
}

/**
 * Writes twice the quota. The compactor runs, then pauses for most of the time, as during a rolling restart of the API
 * servers, and then runs again.
 */
export async function overfillQuota(endpoints: readonly string[], scenario: SpaceScenario): Promise<ApiServerLoad> {
  const { seconds, quotaBytes, historySeconds } = scenario;
  const bytesPerSecond = (2 * quotaBytes) / seconds;
  const load = new ApiServerLoad({ endpoints, bytesPerSecond, compactEveryMs: historySeconds * 1_000 });
  const pause = (part: number): Promise<void> => new Promise((resolve) => setTimeout(resolve, seconds * part * 1_000));
  await pause(0.2);
  load.isCompactorOn = false;
  const before = load.writtenBytes;
  await pause(0.6);
  // A busy machine writes more slowly.
  await eventually("as much as the quota is written", async () => {
    const written = load.writtenBytes - before;
    if (load.rejected === 0 && written < quotaBytes) throw new Error(`${written} bytes`);
  });
  load.isCompactorOn = true;
  await pause(0.2);
  await load.stop();
  return load;
}
