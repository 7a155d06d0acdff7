/**
 * `etcd grpc-proxy`: serves etcd's API and forwards it to the members. It caches serializable reads, and coalesces
 * watches and lease keep-alives.
 *
 * @see etcd server/proxy/grpcproxy
 */
import type { ChannelOptions } from "../../client/channel.ts";
import { Client } from "../../client/tools/client.ts";
import { methods } from "../../client/methods.ts";
import type { GrpcServer } from "../../grpc/server.ts";
import type { Timer } from "../../platform/clock.ts";
import type { Platform } from "../../platform/platform.ts";
import { sleep } from "../../platform/sleep.ts";
import { slicerOf } from "../../platform/slicer.ts";
import { reasons } from "../../wire/errors.ts";
import { memberList, memberListPath } from "./cluster.ts";
import { forwardStream, forwardUnary, grpcErrorOf } from "./forward.ts";
import { registerKeepAlive } from "./keep-alive.ts";
import { KvProxy } from "./kv.ts";
import { Namespace } from "./namespace.ts";
import { RangeCache } from "./range-cache.ts";
import { Registration } from "./registration.ts";
import { Upstream } from "./upstream.ts";
import { registerWatch } from "./watch.ts";
import { WatchHub } from "./watch-hub.ts";

/** Timeout of the MemberList call that syncs the endpoints. */
const syncTimeoutMs = 5000;
/** Delay between attempts to read the initial revision for serializable ordering. */
const orderRetryMs = 1000;
/** Timeout of the health check's read. */
const healthTimeoutMs = 1000;

export interface GrpcProxyOptions {
  readonly platform: Platform;
  /** Options for the connections to the members. */
  readonly channel: ChannelOptions;
  /** `--namespace`; empty: none. */
  readonly namespace: string;
  /** `--experimental-serializable-ordering`. */
  readonly keepsOrder: boolean;
  readonly advertised: string;
  /** Empty: the proxy is not registered. */
  readonly resolverPrefix: string;
  readonly resolverTtlSeconds: number;
  readonly hostname: string;
  /** Interval for syncing the endpoints with the member list; 0: never. */
  readonly syncIntervalMs: number;
}

/** Methods that are forwarded unchanged, apart from the namespace. */
const forwarded: Readonly<Record<string, string>> = {
  "etcdserverpb.Lease": "LeaseGrant LeaseRevoke LeaseTimeToLive LeaseLeases",
  "etcdserverpb.Cluster": "MemberAdd MemberRemove MemberUpdate MemberPromote",
  "etcdserverpb.Maintenance": "Alarm Status Defragment Hash HashKV MoveLeader Downgrade",
  "etcdserverpb.Auth":
    "AuthEnable AuthDisable AuthStatus Authenticate " +
    "UserAdd UserGet UserList UserDelete UserChangePassword UserGrantRole UserRevokeRole " +
    "RoleAdd RoleGet RoleList RoleDelete RoleGrantPermission RoleRevokePermission",
  "v3electionpb.Election": "Campaign Proclaim Leader Resign",
  "v3lockpb.Lock": "Lock Unlock",
};

export class GrpcProxy {
  readonly cache: RangeCache;
  readonly watches: WatchHub;
  readonly #options: GrpcProxyOptions;
  readonly #upstream: Upstream;
  readonly #kv: KvProxy;
  readonly #namespace: Namespace | undefined;
  readonly #registration: Registration | undefined;
  /** For the proxy's own requests. */
  readonly #client: Client | undefined;
  #syncTicker: Timer | undefined;

  constructor(options: GrpcProxyOptions) {
    this.#options = options;
    const { platform, channel, keepsOrder, resolverPrefix, syncIntervalMs } = options;
    const { clock } = platform;
    this.#namespace = options.namespace === "" ? undefined : new Namespace(Buffer.from(options.namespace));
    this.#upstream = new Upstream(channel);
    this.cache = new RangeCache(() => clock.monotonic());
    this.#kv = new KvProxy(this.#upstream, {
      namespace: this.#namespace,
      keepsOrder,
      cache: this.cache,
      slicer: slicerOf(clock),
    });
    this.watches = new WatchHub(this.#upstream, clock, this.#namespace);
    this.#client = resolverPrefix !== "" || syncIntervalMs > 0 ? new Client(channel) : undefined;
    this.#registration = this.#createRegistration();
  }

  /** Endpoints of the members. */
  get endpoints(): readonly string[] {
    return this.#upstream.endpoints;
  }

  register(server: GrpcServer): void {
    const rewrites = this.#namespace?.rewrites;
    this.#kv.register(server);
    registerWatch(server, this.watches);
    registerKeepAlive(server, this.#upstream, this.#options.platform.clock);
    for (const [service, names] of Object.entries(forwarded)) {
      for (const name of names.split(" ")) {
        const path = `/${service}/${name}`;
        server.unary(path, forwardUnary(this.#upstream, path, rewrites?.get(path)));
      }
    }
    for (const path of ["/etcdserverpb.Maintenance/Snapshot", "/v3electionpb.Election/Observe"]) {
      server.serverStream(path, forwardStream(this.#upstream, path, rewrites?.get(path)));
    }
    // Unsupported, as in etcd's proxy: the cache and the ordering check need whole responses. Clients fall back to
    // pagination.
    const { code, message } = reasons.rangeStreamByProxy;
    server.serverStream(methods.rangeStream.path, (call) => call.fail(code, message));
    const { advertised, hostname } = this.#options;
    const proxies = () => this.#registration?.proxies ?? [];
    server.unary(memberListPath, memberList(this.#upstream, { advertised, hostname, proxies }));
  }

  /** Resolves when the proxy can serve clients. With `keepsOrder`, it first reads the current revision. */
  async start(): Promise<void> {
    if (this.#options.keepsOrder) await this.#recoverOrdering();
    this.#registration?.start();
    const { syncIntervalMs, platform } = this.#options;
    if (syncIntervalMs > 0) this.#syncTicker = platform.clock.setTicker(() => void this.#sync(), syncIntervalMs);
  }

  async stop(): Promise<void> {
    this.#syncTicker?.cancel();
    await this.#registration?.stop();
    this.#client?.close();
    this.#upstream.close();
  }

  /** Checks the members with a read. Returns the reason if they are unhealthy, and otherwise undefined. */
  async problem(): Promise<string | undefined> {
    try {
      await this.#kv.probe(healthTimeoutMs, this.#options.platform.clock.monotonic());
      return undefined;
    } catch (error) {
      const { message } = grpcErrorOf(error);
      return message === reasons.permissionDenied.message ? undefined : `GET ERROR:${message}`;
    }
  }

  #createRegistration(): Registration | undefined {
    const { platform, resolverPrefix: prefix, advertised, resolverTtlSeconds, hostname } = this.#options;
    if (prefix === "" || this.#client === undefined) return undefined;
    return new Registration({
      client: this.#client,
      log: platform.log.withCaller("proxy/grpc/registration.ts"),
      namespace: this.#namespace,
      prefix,
      address: advertised,
      ttlSeconds: resolverTtlSeconds,
      hostname,
    });
  }

  async #recoverOrdering(): Promise<void> {
    const { log, clock } = this.#options.platform;
    log.info("waiting for linearized read from cluster to recover ordering");
    for (;;) {
      const problem = await this.problem();
      if (problem === undefined) return;
      log.warn("ordering recovery failed, retrying in 1s", { error: problem });
      await sleep(clock, orderRetryMs);
    }
  }

  async #sync(): Promise<void> {
    const { log } = this.#options.platform;
    try {
      const { members = [] } =
        (await this.#client?.call(methods.memberList, { linearizable: true }, { timeoutMs: syncTimeoutMs })) ?? {};
      const clientUrls = members
        .filter(({ name, isLearner }) => name !== "" && !isLearner)
        .flatMap((member) => member.clientURLs);
      const isNew =
        clientUrls.length !== this.endpoints.length || clientUrls.some((url) => !this.endpoints.includes(url));
      if (clientUrls.length === 0 || !isNew) return;
      this.#upstream.useEndpoints(clientUrls);
      log.info("set etcd endpoints by autoSync", { endpoints: clientUrls });
    } catch (error) {
      log.info("Auto sync endpoints failed.", { error: error as Error });
    }
  }
}
