/** Reads and writes one member through its JSON gateway, so that both implementations get the same requests. */
import { Agent } from "node:https";
import { eventually } from "../support/eventually.ts";
import type { Ports } from "../support/process.ts";
import type { TlsFixture } from "../support/tls-fixture.ts";
import { httpsRequest } from "../support/tls-member.ts";

/** Longer than the server's request timeout. */
const requestTimeoutMs = 10_000;
/** Allows for a busy machine on which several clusters start concurrently. */
const stepTimeoutMs = 150_000;
const concurrentWrites = 10;

/** The key for writes that only advance the log. Assertions about the set of keys ignore it. */
export const fillerKey = "filler";

export interface ListedMember {
  readonly ID: string;
  readonly peerURLs: readonly string[];
  readonly clientURLs?: readonly string[];
  readonly isLearner?: boolean;
}

export interface Status {
  readonly header: { readonly member_id: string; readonly revision: string };
  readonly leader?: string;
}

/** {@link eventually}, for attempts that cost a TLS handshake or a process. */
export function retry<T>(what: string, attempt: () => T | Promise<T>, pauseMs = 300): Promise<Exclude<T, false>> {
  return eventually(what, attempt, { pauseMs, limitMs: stepTimeoutMs });
}

export class MemberApi {
  readonly #name: string;
  readonly #ports: Ports;
  readonly #tls: TlsFixture;
  readonly #agent = new Agent({ keepAlive: true });

  constructor(name: string, ports: Ports, tls: TlsFixture) {
    this.#name = name;
    this.#ports = ports;
    this.#tls = tls;
  }

  /** Sends one request: a POST if it has a body. @throws unless it succeeds. */
  async request<T>(path: string, body?: object, port = this.#ports.client): Promise<T> {
    const { status, text } = await httpsRequest({
      port,
      path,
      body: body === undefined ? undefined : JSON.stringify(body),
      authority: this.#tls.authority,
      pair: this.#tls.client,
      agent: this.#agent,
      signal: AbortSignal.timeout(requestTimeoutMs),
    });
    if (status !== 200) throw new Error(`${this.#name} responded to ${path} with ${status}: ${text}`);
    return JSON.parse(text) as T;
  }

  /** Calls a method with retries, because on a busy machine an election can fail any request. */
  call<T>(method: string, body: object = {}): Promise<T> {
    return retry(`${method} succeeds on ${this.#name}`, () => this.request<T>(`/v3/${method}`, body));
  }

  async put(key: string, value = `value of ${key}`, lease = "0"): Promise<void> {
    await this.call("kv/put", { key: btoa(key), value: btoa(value), lease });
  }

  /** @returns the new lease's ID. */
  async putWithLease(key: string, seconds: number): Promise<string> {
    const { ID } = await this.call<{ ID: string }>("lease/grant", { TTL: seconds });
    await this.put(key, undefined, ID);
    return ID;
  }

  /** Creates at least `count` revisions. */
  async fill(count: number): Promise<void> {
    let remaining = count;
    const write = async (): Promise<void> => {
      while (remaining-- > 0) await this.put(fillerKey);
    };
    await Promise.all(Array.from({ length: concurrentWrites }, write));
  }

  /** Grows the database and the WAL. */
  async fillMegabytes(count: number): Promise<void> {
    for (let written = 0; written < count; written++) await this.put(fillerKey, "x".repeat(1_000_000));
  }

  /** All keys with their values, revisions and leases, from a linearizable read. */
  async contents(revision = "0"): Promise<{ key: string; value: string }[]> {
    const range = { key: btoa("\0"), range_end: btoa("\0"), revision };
    const { kvs = [] } = await this.call<{ kvs?: { key: string; value?: string }[] }>("kv/range", range);
    return kvs.map((kv) => ({ ...kv, key: atob(kv.key), value: atob(kv.value ?? "") }));
  }

  status(): Promise<Status> {
    return this.call("maintenance/status");
  }

  async revision(): Promise<string> {
    return (await this.status()).header.revision;
  }

  /** The local view of the membership, which needs no quorum. */
  async members(): Promise<ListedMember[]> {
    return (await this.call<{ members: ListedMember[] }>("cluster/member/list")).members;
  }

  async alarms(): Promise<unknown[]> {
    return (await this.call<{ alarms?: unknown[] }>("maintenance/alarm")).alarms ?? [];
  }

  close(): void {
    this.#agent.destroy();
  }
}
