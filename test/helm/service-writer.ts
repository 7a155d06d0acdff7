/** A write load on the ready endpoints of a Service, which records the acknowledged writes. */
import { setTimeout as delay } from "node:timers/promises";
import { expect } from "vitest";
import { connect, type TlsOptions } from "../../src/client/api/index.ts";
import { eventually } from "../support/eventually.ts";

type Client = Awaited<ReturnType<typeof connect>>;

export const prefix = "written/";
const timeoutMs = 3_000;
/** Leaves CPU time for the members and the control plane. */
const pauseMs = 25;
const progressCount = 10;

export class ServiceWriter {
  readonly #addresses: () => readonly string[];
  readonly #tls: TlsOptions;
  readonly #clients = new Map<string, Client>();
  readonly #acknowledged: number[] = [];
  #next = 0;
  #lastError: unknown;
  #running: Promise<void> | undefined;
  #isPaused = true;

  constructor(addresses: () => readonly string[], tls: TlsOptions) {
    this.#addresses = addresses;
    this.#tls = tls;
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
    const target = this.#acknowledged.length + progressCount;
    await eventually(`${count} endpoints accept writes`, () => {
      if (this.#acknowledged.length < target) throw new Error(`last error: ${String(this.#lastError)}`);
      expect(this.#addresses()).toHaveLength(count);
    });
    const expected = [...this.#acknowledged];
    for (const address of this.#addresses()) {
      const client = await this.#connect(address);
      const found = new Map<string, string>();
      try {
        for await (const { key, value } of await client.list({ prefix }, { timeoutMs: 30_000 })) found.set(key, value);
      } finally {
        await client.close();
      }
      expect(expected.filter((number) => found.get(`${prefix}${number}`) !== `${number}`)).toEqual([]);
    }
  }

  async #run(): Promise<void> {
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
    return connect({ endpoints: `https://${address}:2379`, tls: this.#tls, timeoutMs });
  }
}
