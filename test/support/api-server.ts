/**
 * What a Kubernetes API server does to a small database: it rewrites, deletes and makes objects at a steady pace, renews a
 * lock, and compacts, all with the transactions that Kubernetes uses. The compactor first writes `compact_rev_key`.
 */
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { Code } from "../../src/wire/errors.ts";
import { Compare_CompareTarget as Target, TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { KeyValue } from "../../src/wire/gen/mvccpb/kv.ts";
import { bytes, connect } from "./client.ts";
import { eventually } from "./eventually.ts";
import { patienceMs } from "./process.ts";

const objectCount = 400;
const valueBytesMin = 2_000;
const valueBytesMax = 22_000;
/** Every so many writes an object is deleted, and made again later. */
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
  /** Which write it was; undefined for a deleted object. */
  readonly write: number | undefined;
}

export class ApiServerLoad {
  /** Refused for want of space; other failures are tried again. */
  refused = 0;
  compactions = 0;
  /** Of acknowledged values. */
  writtenBytes = 0;
  isCompactorOn = true;
  readonly #options: LoadOptions;
  readonly #client: Client;
  readonly #stored = new Map<string, Stored>();
  readonly #busy = new Set<string>();
  readonly #underWay = new Set<Promise<void>>();
  #timers: NodeJS.Timeout[] = [];
  #next = 0;
  #dueBytes = 0;
  #lastMs = performance.now();
  #compactorVersion = 0n;
  #revisionBefore = 0n;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#client = connect(options.endpoints);
    this.#timers = [
      setInterval(() => this.#writeWhatIsDue(), tickMs),
      setInterval(() => this.#begin(this.#renewLock()), 1_000),
      setInterval(() => this.#begin(this.#compact()), options.compactEveryMs),
    ];
  }

  async stop(): Promise<void> {
    for (const timer of this.#timers) clearInterval(timer);
    this.#timers = [];
    await Promise.all(this.#underWay);
  }

  /** After {@link stop}. @returns names of objects that are not as they were acknowledged. */
  async missing(): Promise<string[]> {
    const wrong: string[] = [];
    for (const [name, { write }] of this.#stored) {
      const { kvs } = await this.#client.call(methods.range, { key: bytes(name) }, { timeoutMs: patienceMs });
      const found = kvs.length === 0 ? undefined : writeOf(kvs[0]);
      if (found !== write) wrong.push(`${name}: ${found}, not ${write}`);
    }
    return wrong;
  }

  close(): void {
    this.#client.close();
  }

  #begin(work: Promise<void>): void {
    const done = work.finally(() => this.#underWay.delete(done));
    this.#underWay.add(done);
  }

  #writeWhatIsDue(): void {
    const nowMs = performance.now();
    // What a busy machine cannot take is left out, not made up for.
    const passedMs = Math.min(nowMs - this.#lastMs, 10 * tickMs);
    this.#lastMs = nowMs;
    this.#dueBytes += (this.#options.bytesPerSecond * passedMs) / 1_000;
    while (this.#dueBytes > 0 && this.#busy.size < objectCount / 4) {
      const write = this.#next++;
      const name = `/registry/pods/default/pod-${(write * 7) % objectCount}`;
      const size = valueBytesMin + ((write * 7_919) % (valueBytesMax - valueBytesMin));
      this.#dueBytes -= size;
      if (!this.#busy.has(name)) this.#begin(this.#write(name, write, size));
    }
  }

  async #write(name: string, write: number, size: number): Promise<void> {
    const { revision = 0n, write: present } = this.#stored.get(name) ?? {};
    const key = bytes(name);
    const isDelete = present !== undefined && write % deleteEvery === 0;
    const value = Buffer.alloc(size, String(write).padEnd(12));
    const then = isDelete ? { requestDeleteRange: { key } } : { requestPut: { key, value } };
    this.#busy.add(name);
    try {
      const answer = await this.#client.call(
        methods.txn,
        TxnRequest.fromPartial({
          compare: [{ key, target: Target.MOD, modRevision: present === undefined ? 0n : revision }],
          success: [then],
          failure: [{ requestRange: { key } }],
        }),
        { timeoutMs },
      );
      if (!answer.succeeded) throw new Error(`${name} was changed by somebody else`);
      this.writtenBytes += isDelete ? 0 : size;
      this.#stored.set(name, { revision: answer.header!.revision, write: isDelete ? undefined : write });
    } catch (error) {
      if (String(error).includes("database space exceeded")) this.refused++;
      else if (isUnknown(error)) await this.#learn(name, write, isDelete);
      else throw error;
    } finally {
      this.#busy.delete(name);
    }
  }

  /** Nobody said whether the last write took effect: the object is as before, or as written. */
  async #learn(name: string, write: number, isDelete: boolean): Promise<void> {
    const before = this.#stored.get(name);
    const { kvs } = await this.#client.call(methods.range, { key: bytes(name) }, { timeoutMs: patienceMs });
    const found = kvs.length === 0 ? undefined : writeOf(kvs[0]);
    if (found === before?.write) return;
    if (found !== (isDelete ? undefined : write)) throw new Error(`${name} holds ${found}, which nobody wrote last`);
    this.#stored.set(name, { revision: kvs.length === 0 ? 0n : kvs[0].modRevision, write: found });
  }

  async #renewLock(): Promise<void> {
    const pair = { key: bytes("/registry/leases/kube-system/kube-scheduler"), value: bytes(`renewed ${Date.now()}`) };
    try {
      await this.#client.call(methods.put, pair, { timeoutMs });
    } catch (error) {
      if (String(error).includes("database space exceeded")) this.refused++;
      else if (!isUnknown(error)) throw error;
    }
  }

  /** As `compact` in apiserver/pkg/storage/etcd3: who moves the version on compacts at the revision of the last time. */
  async #compact(): Promise<void> {
    if (!this.isCompactorOn) return;
    const key = bytes("compact_rev_key");
    try {
      const answer = await this.#client.call(
        methods.txn,
        TxnRequest.fromPartial({
          compare: [{ key, target: Target.VERSION, version: this.#compactorVersion }],
          success: [{ requestPut: { key, value: bytes(String(this.#revisionBefore)) } }],
          failure: [{ requestRange: { key } }],
        }),
        { timeoutMs },
      );
      const revision = this.#revisionBefore;
      this.#revisionBefore = answer.header!.revision;
      this.#compactorVersion = answer.succeeded
        ? this.#compactorVersion + 1n
        : (answer.responses[0].responseRange?.kvs[0]?.version ?? 0n);
      if (!answer.succeeded || revision === 0n) return;
      await this.#client.call(methods.compact, { revision }, { timeoutMs });
      this.compactions++;
    } catch (error) {
      const text = String(error);
      if (text.includes("database space exceeded")) this.refused++;
      else if (!isUnknown(error) && !text.includes("required revision has been compacted")) throw error;
    }
  }
}

/** A busy machine has not answered in time: the request may have taken effect. */
function isUnknown(error: unknown): boolean {
  if (!(error instanceof ClientError)) return false;
  return error.code === Code.Unavailable || error.code === Code.DeadlineExceeded;
}

/** Values begin with the number of their write. */
function writeOf({ value }: KeyValue): number {
  return Number(Buffer.from(value.subarray(0, 12)).toString());
}

export interface SpaceScenario {
  readonly seconds: number;
  readonly quotaBytes: number;
  /** History that the compactor keeps, and about what a member should keep when it compacts itself. */
  readonly historySeconds: number;
}

/** `QUORATE_SPACE_SECONDS`: how long the cluster is written to; 600 is the whole test. */
export function spaceScenario(secondsDefault: number): SpaceScenario {
  const seconds = Number(process.env["QUORATE_SPACE_SECONDS"] ?? secondsDefault);
  return { seconds, quotaBytes: seconds >= 300 ? 100_000_000 : 64 << 20, historySeconds: 5 };
}

/**
 * Writes twice the quota. The compactor works, stands still for most of the time, as when the API servers
 * are restarted one after the other, and works again.
 */
export async function fillAgainAndAgain(endpoints: readonly string[], scenario: SpaceScenario): Promise<ApiServerLoad> {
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
    if (load.refused === 0 && written < quotaBytes) throw new Error(`${written} bytes`);
  });
  load.isCompactorOn = true;
  await pause(0.2);
  await load.stop();
  return load;
}
