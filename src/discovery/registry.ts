/**
 * v3 discovery. The registry is another etcd cluster, in which the operator stores the cluster size under a token, and
 * each initial member registers itself:
 *
 *     /_etcd/registry/<token>/_config/size        3
 *     /_etcd/registry/<token>/members/<hex id>    infra0=http://10.0.0.10:2380
 *
 * The first members to register bootstrap the cluster, in registration order; later ones are rejected. Source: etcd
 * server/etcdserver/api/v3discovery/discovery.go.
 */
import { posix } from "node:path";
import { Backoff } from "../base/backoff.ts";
import { asError } from "../base/errors.ts";
import { asBuffer, prefixEnd } from "../base/bytes.ts";
import { Client, type ClientOptions } from "../client/tools/client.ts";
import { methods } from "../client/methods.ts";
import { Watches } from "../client/tools/watches.ts";
import { formatUrlsMap, type NamedUrls, parseUrlsMap } from "../membership/peer-urls.ts";
import type { Logger } from "../platform/logger.ts";
import { sleep } from "../platform/sleep.ts";
import { DiscoveryError } from "./discovery-error.ts";

const REGISTRY = "/_etcd/registry";
/** As in etcd, the number of retries is unlimited. */
const RETRY_MS = { first: 2_000, max: 256_000 };
const WATCH_RETRY_MS = 1_000;

export interface RegistryOptions extends Omit<ClientOptions, "log"> {
  readonly log: Logger;
  /** `--discovery-token`. */
  readonly token: string;
  /** `--discovery-request-timeout`. */
  readonly requestTimeoutMs: number;
}

interface Registered {
  readonly key: string;
  /** `name=url,...` */
  readonly text: string;
  readonly createRevision: bigint;
}

/**
 * Registers `own` and waits until the configured number of members has registered. An unreachable registry is retried
 * indefinitely.
 *
 * @returns the initial members, including `own`.
 * @throws {DiscoveryError}
 */
export async function joinByRegistry(options: RegistryOptions, memberId: bigint, own: NamedUrls): Promise<NamedUrls[]> {
  const log = options.log.withCaller("discovery/registry.ts");
  let registry: Registry | undefined;
  try {
    registry = await Registry.open({ ...options, log }, memberId);
    const members = parseInitialMembers(await registry.join(formatUrlsMap([own])));
    log.info("discovery joined cluster successfully", { cluster: formatUrlsMap(members) });
    return members;
  } catch (error) {
    const failure = asError(error);
    log.error("discovery failed to join cluster", { cluster: "", error: failure });
    throw new DiscoveryError(failure);
  } finally {
    registry?.close();
  }
}

function parseInitialMembers(text: string): NamedUrls[] {
  try {
    return parseUrlsMap(text);
  } catch (cause) {
    throw new Error("discovery: invalid peer URL", { cause });
  }
}

class Registry {
  readonly #options: RegistryOptions;
  readonly #client: Client;
  readonly #sizeKey: string;
  readonly #membersPrefix: string;
  readonly #ownKey: string;
  readonly #backoff = new Backoff(RETRY_MS);

  private constructor(options: RegistryOptions, memberId: bigint) {
    this.#options = options;
    this.#client = new Client(options);
    this.#sizeKey = posix.join(REGISTRY, options.token, "_config/size");
    this.#membersPrefix = posix.join(REGISTRY, options.token, "members");
    this.#ownKey = posix.join(this.#membersPrefix, memberId.toString(16));
  }

  /** @throws {ClientError} if authentication fails. */
  static async open(options: RegistryOptions, memberId: bigint): Promise<Registry> {
    const registry = new Registry(options, memberId);
    try {
      await registry.#client.authenticate(options.dialTimeoutMs);
      return registry;
    } catch (error) {
      registry.close();
      throw error;
    }
  }

  close(): void {
    this.#client.close();
  }

  /** @returns the initial members in the format of `--initial-cluster`. */
  async join(own: string): Promise<string> {
    await this.#check();
    await this.#retry("register member itself", async () => {
      const fields = { key: bytes(this.#ownKey), value: bytes(own) };
      await this.#client.call(methods.put, fields, this.#timeout());
    });
    this.#options.log.info("register member itself successfully", { memberKey: this.#ownKey, memberInfo: own });
    for (;;) {
      const { size, members, revision } = await this.#check();
      const isComplete = members.length >= size || (await this.#waitForPeers(members, size, revision));
      if (isComplete) return joinTexts(members.slice(0, size));
    }
  }

  /** The registered members. @throws {Error} if the cluster is full without this member. */
  async #check(): Promise<{ size: number; members: Registered[]; revision: bigint }> {
    const { size, members, revision } = await this.#retry("cluster status check", async () => ({
      size: await this.#readSize(),
      ...(await this.#readMembers()),
    }));
    const position = members.findIndex(({ key }) => key === this.#ownKey);
    if (position < 0 ? members.length >= size : position >= size)
      throw new PermanentError("discovery: cluster is full");
    return { size, members, revision };
  }

  async #readSize(): Promise<number> {
    const { kvs } = await this.#client.call(methods.range, { key: bytes(this.#sizeKey) }, this.#timeout());
    if (kvs.length === 0) throw new PermanentError("discovery: size key not found");
    const text = asBuffer(kvs[0].value).toString("utf8");
    const size = /^[+-]?\d{1,15}$/.test(text) ? Number(text) : 0;
    if (size <= 0) throw new PermanentError("discovery: size key is bad");
    return size;
  }

  async #readMembers(): Promise<{ members: Registered[]; revision: bigint }> {
    const { kvs, header } = await this.#client.call(methods.range, this.#membersRange(), this.#timeout());
    const members: Registered[] = [];
    for (const kv of kvs) this.#add(members, kv);
    return { members, revision: header?.revision ?? 0n };
  }

  /** @returns false if the watch ended early, in which case the caller must read the members again. */
  #waitForPeers(members: Registered[], size: number, revision: bigint): Promise<boolean> {
    const { log, clock } = this.#options;
    log.info("waiting for peers from discovery service", { clusterSize: size, "found-peers": members.length });
    return new Promise((resolve) => {
      const watches = new Watches(this.#client);
      watches.watch(
        { key: this.#membersRange().key, rangeEnd: this.#membersRange().rangeEnd, startRevision: revision + 1n },
        {
          response: ({ events }) => {
            for (const { kv } of events) if (kv !== undefined) this.#add(members, kv);
            if (members.length < size) return;
            watches.close();
            log.info("found all needed peers from discovery service", {
              clusterSize: size,
              "found-peers": members.length,
            });
            resolve(true);
          },
          closed: (error) => {
            log.warn("lost the connection to the discovery service", { error });
            watches.close();
            clock.setTimer(() => resolve(false), WATCH_RETRY_MS);
          },
        },
      );
    });
  }

  /** Adds a member, keeping `members` in registration order. Invalid and duplicate entries are logged and skipped. */
  #add(members: Registered[], kv: { key: Uint8Array; value: Uint8Array; createRevision: bigint }): void {
    const [key, text] = [kv.key, kv.value].map((each) => asBuffer(each).toString("utf8").trim());
    const fields = { memberKey: key, memberInfo: text };
    const problem = !text.includes("=")
      ? "invalid peer info returned from discovery service"
      : members.some((member) => member.key === key)
        ? "found duplicate peer from discovery service"
        : undefined;
    if (problem !== undefined) {
      this.#options.log.warn(problem, fields);
      return;
    }
    this.#options.log.info("found peer from discovery service", fields);
    members.push({ key, text, createRevision: kv.createRevision });
    members.sort((a, b) => (a.createRevision < b.createRevision ? -1 : 1));
  }

  /** Retries with exponential backoff, except after a {@link PermanentError}. */
  async #retry<T>(step: string, attempt: () => Promise<T>): Promise<T> {
    const { log, clock } = this.#options;
    for (;;) {
      try {
        const result = await attempt();
        this.#backoff.reset();
        return result;
      } catch (error) {
        if (error instanceof PermanentError) throw error;
        const delayMs = this.#backoff.nextMs();
        log.warn("retry connecting to discovery service", { reason: step, backoff: `${delayMs / 1_000}s`, error });
        await sleep(clock, delayMs);
      }
    }
  }

  /** As in etcd, the prefix has no trailing slash. */
  #membersRange(): { key: Uint8Array; rangeEnd: Uint8Array } {
    const key = bytes(this.#membersPrefix);
    return { key, rangeEnd: prefixEnd(key) };
  }

  #timeout(): { timeoutMs: number } {
    return { timeoutMs: this.#options.requestTimeoutMs };
  }
}

/** An error that retrying cannot resolve. */
class PermanentError extends Error {
  override readonly name = "PermanentError";
}

function joinTexts(members: readonly Registered[]): string {
  return members.map(({ text }) => text).join(",");
}

function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}
