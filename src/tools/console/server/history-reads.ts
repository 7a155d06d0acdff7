/**
 * The reads of the Changes screen. Each runs in a process of its own, because rebuilding and scanning a backup blocks an event
 * loop. Ending the process cancels the read, and frees its unlinked files and whatever it has decrypted.
 */
import type { Clock, Timer } from "../../../platform/clock.ts";
import type { Api, ChangeSelection, ChangeSummary, ReadProgress, WriteChart } from "../api.ts";
import { ApiError } from "./api-error.ts";
import type { Reader } from "./reader.ts";

/** The chart, and the changes of two tabs. */
const processesMax = 4;
/** Then a result is dropped, in case its tab was closed. */
const idleMsMax = 900_000;

/** What a process does. `changeRows` and `changeWrites` follow `changes`. */
export interface HistoryCalls {
  activity: Api["activity"];
  changes: [ChangeSelection, ChangeSummary];
  changeRows: [Omit<Api["changeRows"][0], "readId">, Api["changeRows"][1]];
  changeWrites: [Omit<Api["changeWrites"][0], "readId">, Api["changeWrites"][1]];
}

export interface HistoryProcess {
  readonly progress: ReadProgress;
  /** @throws {ApiError} */
  call<Method extends keyof HistoryCalls>(
    method: Method,
    request: HistoryCalls[Method][0],
  ): Promise<HistoryCalls[Method][1]>;
  /** Rejects the calls in flight. */
  end(): void;
}

/** @param client - supplies the token and the member. */
export type StartProcess = (client: Reader["client"]) => HistoryProcess;

interface Read {
  readonly process: HistoryProcess;
  /** Set once the result is complete. */
  expiry: Timer | undefined;
}

export class HistoryReads {
  readonly #start: StartProcess;
  readonly #clock: Clock;
  readonly #reads = new Map<string | symbol, Read>();

  constructor(start: StartProcess, clock: Clock) {
    this.#start = start;
    this.#clock = clock;
  }

  async activity(seconds: number, { client, options }: Reader): Promise<WriteChart> {
    const id = Symbol();
    try {
      return await this.#run(id, client, options.signal, (process) => process.call("activity", { seconds }));
    } finally {
      this.end(id);
    }
  }

  /** The result stays available under `id`. */
  async read(id: string, selection: ChangeSelection, { client, options }: Reader): Promise<ChangeSummary> {
    const summary = await this.#run(id, client, options.signal, (process) => process.call("changes", selection));
    this.#keep(id);
    return summary;
  }

  progress(id: string): ReadProgress {
    return this.#reads.get(id)?.process.progress ?? { message: undefined, share: undefined };
  }

  /** @throws {ApiError} if there is none. */
  result(id: string): HistoryProcess {
    const read = this.#reads.get(id);
    if (read?.expiry === undefined)
      throw new ApiError("not-found", "This list has expired. Select Show changes again.");
    this.#keep(id);
    return read.process;
  }

  end(id: string | symbol): void {
    const read = this.#reads.get(id);
    this.#reads.delete(id);
    read?.expiry?.cancel();
    read?.process.end();
  }

  close(): void {
    for (const id of this.#reads.keys()) this.end(id);
  }

  async #run<Result>(
    id: string | symbol,
    client: Reader["client"],
    signal: AbortSignal,
    use: (process: HistoryProcess) => Promise<Result>,
  ): Promise<Result> {
    signal.throwIfAborted();
    this.end(id);
    if (this.#reads.size >= processesMax) {
      const [oldest] = [...this.#reads].find(([, { expiry }]) => expiry !== undefined) ?? [];
      if (oldest === undefined)
        throw new ApiError("failed", `${processesMax} reads are running. Cancel one, or wait.`, 429);
      this.end(oldest);
    }
    const read: Read = { process: this.#start(client), expiry: undefined };
    this.#reads.set(id, read);
    const cancel = (): void => (this.#reads.get(id) === read ? this.end(id) : undefined);
    signal.addEventListener("abort", cancel);
    try {
      return await use(read.process);
    } catch (error) {
      cancel();
      throw error;
    } finally {
      signal.removeEventListener("abort", cancel);
    }
  }

  #keep(id: string): void {
    const read = this.#reads.get(id);
    if (read === undefined) return;
    read.expiry?.cancel();
    read.expiry = this.#clock.setTimer(() => this.end(id), idleMsMax);
  }
}
