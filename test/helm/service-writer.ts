/** A write load on the ready endpoints of a Service, which records the acknowledged writes. */
import { setTimeout as delay } from "node:timers/promises";
import { expect } from "vitest";
import { connect, type TlsOptions } from "../../src/client/api/index.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs } from "../support/process.ts";

type Client = Awaited<ReturnType<typeof connect>>;

export const prefix = "written/";
const progressCount = 10;

interface Timing {
  /** The timeout of a write. */
  readonly timeoutMs: number;
  /** The pause between writes, which leaves CPU time for the members and the control plane. */
  readonly pauseMs: number;
  /** The timeout of each step of a check. */
  readonly limitMs: number;
}

const defaultTiming: Timing = { timeoutMs: 3_000, pauseMs: 25, limitMs: defaultTimeoutMs };

export class ServiceWriter {
  readonly #addresses: () => readonly string[];
  readonly #tls: TlsOptions;
  readonly #timing: Timing;
  readonly #clients = new Map<string, Client>();
  readonly #acknowledged: number[] = [];
  #next = 0;
  #lastError: unknown;
  #running: Promise<void> | undefined;
  #isPaused = true;

  constructor(addresses: () => readonly string[], tls: TlsOptions, timing = defaultTiming) {
    this.#addresses = addresses;
    this.#tls = tls;
    this.#timing = timing;
  }

  resume(): void {
    this.#isPaused = false;
    this.#running ??= this.#run();
  }

  async pause(): Promise<void> {
    this.#isPaused = true;
    await this.#running;
    this.#running = undefined;
    await Promise.all([...this.#clients.values()].map((client) => client.close()));
    this.#clients.clear();
  }

  /** Waits for further writes, and checks that each of `count` endpoints has every acknowledged write. */
  async expectNoLostWrites(count: number): Promise<void> {
    const { limitMs } = this.#timing;
    const target = this.#acknowledged.length + progressCount;
    await eventually(
      `${count} endpoints accept writes`,
      () => {
        if (this.#acknowledged.length < target) throw new Error(`last error: ${String(this.#lastError)}`);
        expect(this.#addresses()).toHaveLength(count);
      },
      { limitMs },
    );
    const expected = [...this.#acknowledged];
    for (const address of this.#addresses()) await this.expectWritesAt(address, expected);
  }

  /** Checks that a member has the writes, by default all acknowledged ones. */
  async expectWritesAt(address: string, expected: readonly number[] = [...this.#acknowledged]): Promise<void> {
    const client = await this.#connect(address);
    const found = new Map<string, string>();
    try {
      const pairs = await client.list({ prefix }, { timeoutMs: this.#timing.limitMs });
      for await (const { key, value } of pairs) found.set(key, value);
    } finally {
      await client.close();
    }
    expect(expected.filter((number) => found.get(`${prefix}${number}`) !== `${number}`)).toEqual([]);
  }

  async #run(): Promise<void> {
    const { timeoutMs, pauseMs } = this.#timing;
    for (; !this.#isPaused; await delay(pauseMs)) {
      const addresses = this.#addresses();
      if (addresses.length === 0) continue;
      const number = this.#next++;
      const address = addresses[number % addresses.length];
      try {
        const client = this.#clients.get(address) ?? (await this.#connect(address));
        this.#clients.set(address, client);
        await client.put(`${prefix}${number}`, `${number}`, { timeoutMs });
        this.#acknowledged.push(number);
      } catch (error) {
        this.#lastError = error; // the outcome is unknown
      }
    }
  }

  #connect(address: string): Promise<Client> {
    return connect({ endpoints: `https://${address}:2379`, tls: this.#tls, timeoutMs: this.#timing.timeoutMs });
  }
}
