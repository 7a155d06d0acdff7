/**
 * v2 discovery (`--discovery`). The operator creates a directory with the cluster size in a service that speaks the
 * keys API of etcd 2, and each initial member registers itself there:
 *
 *     https://discovery.example.com/<token>/_config/size    3
 *     https://discovery.example.com/<token>/<hex id>        infra0=http://10.0.0.10:2380
 *
 * The first members to register bootstrap the cluster; later ones are rejected. Deprecated, but still supported by etcd
 * 3.6. Source: etcd server/etcdserver/api/v2discovery/discovery.go.
 */
import { posix } from "node:path";
import { Backoff } from "../base/backoff.ts";
import { quote } from "../base/quote.ts";
import { Url } from "../base/url.ts";
import { formatUrlsMap, type NamedUrls, parseUrlsMap } from "../membership/peer-urls.ts";
import type { Logger } from "../platform/logger.ts";
import type { Platform } from "../platform/platform.ts";
import { sleep } from "../platform/sleep.ts";
import { DiscoveryError } from "./discovery-error.ts";
import { KeysError, type Node, NotKeysServiceError, UnavailableError, V2Keys } from "./v2-keys.ts";

/** As in etcd, the number of retries is unlimited. */
const RETRY_MS = { first: 2_000, max: 256_000 };
const NODE_EXISTS = 105;

export interface V2RegistryOptions {
  readonly platform: Platform;
  /** `--discovery`: the service with the token as its path. */
  readonly url: string;
  /** `--discovery-proxy`; empty: none. */
  readonly proxy: string;
}

/** This member's ID is already registered, usually by an earlier run of this member. */
export class DuplicateIdError extends Error {
  override readonly name = "DuplicateIdError";
}

export class DuplicateNameError extends Error {
  override readonly name = "DuplicateNameError";
}

/**
 * Registers `own` and waits until the configured number of members has registered. A service that is unreachable or has
 * no leader is retried indefinitely.
 *
 * @returns the initial members, including `own`.
 * @throws {DiscoveryError}
 */
export async function joinByV2Registry(
  { platform, url, proxy }: V2RegistryOptions,
  memberId: bigint,
  own: NamedUrls,
): Promise<NamedUrls[]> {
  const log = platform.log.withCaller("discovery/v2-registry.ts");
  let registry: V2Registry | undefined;
  try {
    registry = new V2Registry(platform, log, { url: Url.parse(url), proxy: proxyOf(proxy, log) }, memberId);
    return await registry.join(formatUrlsMap([own]));
  } catch (error) {
    throw new DiscoveryError(error);
  } finally {
    registry?.close();
  }
}

/** As in etcd, a URL without a scheme defaults to http. @throws {Error} with etcd's message. */
export function proxyOf(text: string, log: Logger): Url | undefined {
  if (text === "") return undefined;
  const proxy = proxyUrl(text);
  log.info("running proxy with discovery", { "proxy-url": proxy.origin });
  return proxy;
}

function proxyUrl(text: string): Url {
  let problem: unknown;
  for (const full of [text, `http://${text}`]) {
    try {
      const url = Url.parse(full);
      if (url.scheme.startsWith("http")) return url;
    } catch (error) {
      problem ??= error;
    }
  }
  const reason = problem instanceof Error ? `: ${problem.message}` : "";
  throw new Error(`invalid proxy address ${quote(text)}${reason}`, { cause: problem });
}

interface ClusterStatus {
  readonly nodes: readonly Node[];
  readonly size: number;
  /** The store's index at the time of the read. */
  readonly index: number;
}

class V2Registry {
  readonly #platform: Platform;
  readonly #log: Logger;
  readonly #keys: V2Keys;
  readonly #url: string;
  readonly #directory: string;
  readonly #ownKey: string;
  readonly #backoff = new Backoff(RETRY_MS);

  constructor(platform: Platform, log: Logger, at: { url: Url; proxy: Url | undefined }, memberId: bigint) {
    this.#platform = platform;
    this.#log = log;
    this.#keys = new V2Keys(platform, at.url, at.proxy);
    this.#url = at.url.origin;
    this.#directory = posix.join("/", at.url.escapedPath);
    this.#ownKey = posix.join(this.#directory, memberId.toString(16));
  }

  close(): void {
    this.#keys.close();
  }

  async join(own: string): Promise<NamedUrls[]> {
    // Do not register if the cluster is already full.
    await this.#retryWhileUnavailable("cluster status check", () => this.#check());
    await this.#registerSelf(own);
    const { nodes, size } = await this.#retryWhileUnavailable("waiting for other nodes", async () =>
      this.#waitForPeers(await this.#check()),
    );
    return parseInitialMembers(nodes, size);
  }

  async #registerSelf(own: string): Promise<void> {
    try {
      const { node } = await this.#keys.create(this.#ownKey, own);
      // Wait until the registration is visible to reads.
      await this.#keys.wait(this.#ownKey, node.createdIndex > 1 ? node.createdIndex : 0, false);
    } catch (error) {
      const isTaken = error instanceof KeysError && error.errorCode === NODE_EXISTS;
      throw isTaken ? new DuplicateIdError("discovery: found duplicate id", { cause: error }) : error;
    }
  }

  /** The registered members. @throws {Error} if the cluster is full without this member. */
  async #check(): Promise<ClusterStatus> {
    const size = await this.#readSize();
    const { node, index } = await this.#keys.get(this.#directory);
    const nodes = node.nodes
      .filter(({ key }) => posix.basename(key) !== "_config")
      .toSorted((a, b) => a.createdIndex - b.createdIndex);
    const own = nodes.findIndex((each) => this.#isSelf(each));
    if (own < 0 ? nodes.length >= size : own >= size) throw new Error("discovery: cluster is full");
    return { nodes: nodes.slice(0, size), size, index };
  }

  async #readSize(): Promise<number> {
    try {
      const { node } = await this.#keys.get(posix.join(this.#directory, "_config/size"));
      const size = /^\d{1,15}$/.test(node.value) ? Number(node.value) : 0;
      if (size > 0) return size;
    } catch (error) {
      if (!(error instanceof NotKeysServiceError)) throw error;
      throw new Error("discovery: bad discovery endpoint", { cause: error });
    }
    throw new Error("discovery: size key is bad");
  }

  async #waitForPeers({ nodes, size, index }: ClusterStatus): Promise<ClusterStatus> {
    const all = [...nodes];
    const at = { "discovery-url": this.#url };
    for (const node of all) {
      const name = posix.basename(node.key);
      if (this.#isSelf(node)) this.#log.info("found self from discovery server", { ...at, self: name });
      else this.#log.info("found peer from discovery server", { ...at, peer: name });
    }
    let next = index > 0 ? index + 1 : 0;
    while (all.length < size) {
      const fields = { ...at, "found-peers": all.length, "needed-peers": size - all.length };
      this.#log.info("found peers from discovery server; waiting for more", fields);
      const { node } = await this.#keys.wait(this.#directory, next, true);
      next = node.modifiedIndex + 1;
      // A change to a known member or to the configuration adds no member.
      if (!node.value.includes("=") || all.some(({ key }) => key === node.key)) continue;
      this.#log.info("found peer from discovery server", { ...at, peer: posix.basename(node.key) });
      all.push(node);
    }
    this.#log.info("found all needed peers from discovery server", { ...at, "found-peers": all.length });
    return { nodes: all, size, index: next };
  }

  #isSelf({ key }: Node): boolean {
    return posix.basename(key) === posix.basename(this.#ownKey);
  }

  /** Retries with exponential backoff, but only after an {@link UnavailableError}. */
  async #retryWhileUnavailable<T>(step: string, attempt: () => Promise<T>): Promise<T> {
    for (;;) {
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof UnavailableError)) throw error;
        this.#log.warn("failed to get from discovery server", { "discovery-url": this.#url, error });
        const delayMs = this.#backoff.nextMs();
        const fields = { url: this.#url, reason: step, backoff: `${delayMs / 1_000}s` };
        this.#log.info("retry connecting to discovery service", fields);
        await sleep(this.#platform.clock, delayMs);
      }
    }
  }
}

/** @throws {Error} if a URL is invalid or the registrations do not contain `size` distinct names. */
function parseInitialMembers(nodes: readonly Node[], size: number): NamedUrls[] {
  let found: NamedUrls[];
  try {
    found = parseUrlsMap(nodes.map(({ value }) => value).join(","));
  } catch (cause) {
    throw new Error("discovery: invalid URL", { cause });
  }
  if (new Set(found.map(({ name }) => name)).size === size) return found;
  throw new DuplicateNameError("discovery: found duplicate name");
}
