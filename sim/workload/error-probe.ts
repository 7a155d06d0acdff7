/**
 * A client that changes the state through one member and immediately sends a dependent request to another member. A member
 * that validates the request against stale state returns a false error, or misses an error that is due.
 */
import type { SeededRandom } from "../../src/platform/virtual/index.ts";
import type { KvRequest, PutRequest, Request, TxnRequest } from "../history/history.ts";
import type { RecordingClient } from "../history/recorder.ts";

const keyCount = 3;
const ttlSeconds = 5;
const pauseMsMax = 300;

export interface ErrorProbeParts {
  readonly id: number;
  readonly random: SeededRandom;
  /** Consecutive numbers select different members. */
  readonly connect: (choice: number) => RecordingClient;
  readonly sleep: (milliseconds: number) => Promise<void>;
  readonly isOver: () => boolean;
}

export async function probeErrors(parts: ErrorProbeParts): Promise<void> {
  const { random, sleep, isOver } = parts;
  for (let number = 1; !isOver(); number++) {
    await new Round(parts, number).run();
    await sleep(random.float() * pauseMsMax);
  }
}

class Round {
  readonly #random: SeededRandom;
  readonly #first: RecordingClient;
  readonly #second: RecordingClient;
  readonly #key: string;
  readonly #lease: string;
  #values = 0;
  /** The revision of the round's first put. */
  #revision = 0;

  constructor({ id, random, connect }: ErrorProbeParts, number: number) {
    const choice = random.below(1_000);
    this.#random = random;
    this.#first = connect(choice);
    this.#second = connect(choice + 1);
    this.#key = `probe-${random.below(keyCount)}`;
    this.#lease = String((id + 1) * 1_000_000 + number);
  }

  async run(): Promise<void> {
    const outcome = await this.#first.perform(this.#put());
    if (outcome.kind !== "ok") return;
    this.#revision = outcome.result.revision;
    const draw = this.#random.below(16);
    if (draw < 5) await this.#second.perform(this.#readAt(this.#revision));
    else if (draw < 7) await this.#second.perform(this.#readAt(this.#revision + 1 + this.#random.below(3)));
    else if (draw < 11) await this.#ignoreValue();
    else if (draw < 15) await this.#useLease();
    else await this.#compact();
  }

  #ignoreValue(): Promise<void> {
    const put = { kind: "put", key: this.#key, value: "", ignoresValue: true } as const;
    return inSequence([
      [this.#second, this.#embed(put)],
      [this.#first, { kind: "delete", key: this.#key }],
      [this.#second, this.#embed(put)],
    ]);
  }

  #useLease(): Promise<void> {
    const lease = this.#lease;
    const grant = { kind: "leaseGrant", lease, ttlSeconds } as const;
    const revoke = { kind: "leaseRevoke", lease } as const;
    const use = (): Request => this.#embed({ ...this.#put(), lease });
    return inSequence([
      [this.#first, grant],
      [this.#second, this.#pick([use(), use(), grant, { kind: "leaseKeepAlive", lease }])],
      [this.#first, revoke],
      [this.#second, this.#pick([use(), revoke])],
    ]);
  }

  /** The read follows the compaction, or races with it. */
  async #compact(): Promise<void> {
    const compaction = this.#first.perform({ kind: "compact", revision: this.#revision });
    if (this.#random.below(2) === 0) await compaction;
    await this.#second.perform(this.#readAt(this.#revision - 1));
    await compaction;
    await this.#second.perform(this.#readAt(this.#revision));
  }

  /** A range alone, in a read-only transaction, or at the top level or nested in a transaction that writes. */
  #readAt(revision: number): KvRequest {
    const range = { kind: "range", key: this.#key, revision } as const;
    const put = this.#put();
    return this.#pick([range, txn(range), txn(range, put), txn(put, range), txn(txn(range), put)]);
  }

  /** A put alone, or in a transaction. A range with a revision makes the member validate before it proposes. */
  #embed(put: PutRequest): KvRequest {
    const range = { kind: "range", key: this.#key, revision: this.#revision } as const;
    return this.#pick([put, txn(put), txn(range, put), txn(range, txn(put))]);
  }

  #put(): PutRequest {
    return { kind: "put", key: this.#key, value: `p${this.#lease}-${++this.#values}` };
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)];
  }
}

type Step = readonly [RecordingClient, Request];

/** Stops at the first outcome that the model cannot check, so that few operations with an unknown outcome accumulate. */
async function inSequence(steps: readonly Step[]): Promise<void> {
  for (const [client, request] of steps) {
    const outcome = await client.perform(request);
    if (outcome.kind === "unknown" || (outcome.kind === "failed" && outcome.reason === "other")) return;
  }
}

function txn(...success: KvRequest[]): TxnRequest {
  return { kind: "txn", compare: [], success, failure: [] };
}
