/**
 * An etcd cluster inside the test process. The members run the production code, but their disks and the peer network
 * are in memory, so a test can cause a power failure or a partition with a method call.
 *
 * With `clock: "real"`, any etcd client can connect to the members over TCP. With `clock: "manual"`, virtual time
 * passes only while the test drives it, as in {@link TestCluster.advance} and {@link TestCluster.run}, and all
 * randomness comes from the seed. The run is then deterministic, including elections and timeouts.
 *
 *     const cluster = await startCluster({ size: 3, seed: 7, clock: "manual" });
 *     const client = await cluster.connect();
 *     await cluster.run(client.put("greeting", "hello"));
 *     cluster.crash(cluster.leader());
 *     const next = await cluster.waitForLeader();
 *     await cluster.close();
 */
import { quorumSize } from "../base/quorum.ts";
import type { Client } from "../client/api/types.ts";
import { parseArguments } from "../embed/settings/parse.ts";
import { resolveSettings, type Settings } from "../embed/settings/settings.ts";
import type { LogLevel, Logger } from "../platform/logger.ts";
import { createStderrLogger, ProcessHold } from "../platform/node/index.ts";
import type { Platform } from "../platform/platform.ts";
import { VirtualDrive, VirtualInternet } from "../platform/virtual/index.ts";
import { manualHosts, realHosts, type Host, type Hosts } from "./hosts.ts";
import { MemberProcess, startMsMax } from "./member-process.ts";
import { PublicClients, type TestConnectOptions } from "./public-clients.ts";
import { waitForCrashPropagation } from "./stoppable-clock.ts";

const membersMax = 9;
/** Timeout of {@link TestCluster.waitForLeader}, on the cluster's clock. */
const leaderTimeoutMs = 10_000;
/** Polling interval while waiting for a leader. */
const pollIntervalMs = 5;
/** Time allowed for the first election before the member campaigns again. */
const campaignMs = 50;

/** Options of {@link startCluster}. */
export interface ClusterOptions {
  /** Number of members, from 1 to 9. Default: 3. */
  readonly size?: number;
  /** Random seed. With the manual clock, the same seed reproduces the same run. Default: 1. */
  readonly seed?: number;
  /**
   * - `"real"` (default): real time and TCP ports, so any etcd client can connect.
   * - `"manual"`: deterministic virtual time, driven by {@link TestCluster.advance} and {@link TestCluster.run}.
   *   Only the clients of the cluster and its members can connect.
   */
  readonly clock?: "real" | "manual";
  /** Additional etcd flags for every member, such as `["--snapshot-count=100"]`. */
  readonly flags?: readonly string[];
  /** Minimum level of the members' log, which is written to stderr. Default: no logging. */
  readonly logLevel?: LogLevel;
}

/** A member of a {@link TestCluster}. It keeps its disk and its endpoint across a stop or a crash. */
export class ClusterMember {
  /** The member's name: `m1`, `m2`, and so on. */
  readonly name: string;
  /**
   * The client URL: `http://127.0.0.1:<port>` with the real clock. With the manual clock it is a virtual address that
   * only this library's clients can reach.
   */
  readonly endpoint: string;
  readonly #settings: Settings;
  readonly #hosts: Hosts;
  readonly #clients: PublicClients;
  readonly #drive: VirtualDrive;
  readonly #process: MemberProcess;
  #client: Client | undefined;
  #host: Host | undefined;

  /** @internal */
  constructor(name: string, endpoint: string, settings: Settings, hosts: Hosts, clients: PublicClients, seed: number) {
    this.name = name;
    this.endpoint = endpoint;
    this.#settings = settings;
    this.#hosts = hosts;
    this.#clients = clients;
    this.#drive = new VirtualDrive({ seed });
    this.#process = new MemberProcess(name);
  }

  /** Like {@link TestCluster.client}, but the client uses only this member. */
  get client(): Client {
    return (this.#client ??= this.#clients.open([this.endpoint]));
  }

  /** Whether the member has started and has not since stopped, crashed or failed. */
  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /**
   * Whether the member considers itself the leader. During a partition this can be true of two members, in different
   * terms.
   */
  get isLeader(): boolean {
    return this.term > 0 && this.leaderId === this.id;
  }

  /** The member's current Raft term, or 0 while it is down. */
  get term(): number {
    return this.isRunning ? (this.#process.member?.raft.term ?? 0) : 0;
  }

  /** The error that made the member stop itself, such as a full disk. Undefined if it has not failed. */
  get failure(): Error | undefined {
    return this.#process.failure;
  }

  /** Like {@link TestCluster.connect}, but the client uses only this member. */
  connect(options: TestConnectOptions = {}): Promise<Client> {
    return this.#hosts.run(this.#clients.connect([this.endpoint], options));
  }

  /** @internal Whether the member is running or starting. */
  get isRunningOrStarting(): boolean {
    return this.#process.isRunningOrStarting;
  }

  /** @internal The member ID, or 0n while the member is down. */
  get id(): bigint {
    return this.#process.member?.memberId ?? 0n;
  }

  /** @internal The leader's ID according to this member, or 0n if it has no leader. */
  get leaderId(): bigint {
    return this.#process.member?.raft.leaderId ?? 0n;
  }

  /** @internal Number of connected peers. */
  get connectionCount(): number {
    const peers = this.#process.member?.peerMetrics.peers.values() ?? [];
    return Array.from(peers).reduce((count, { active }) => count + active, 0);
  }

  /** @internal */
  campaign(): void {
    this.#process.member?.campaign();
  }

  /** @internal */
  forgetLeader(): void {
    this.#process.member?.forgetLeader();
  }

  /** @internal */
  async start(): Promise<void> {
    await this.#process.start(() => {
      const host = this.#hosts.boot(this.name, this.#drive);
      this.#host = host;
      return { settings: this.#settings, platform: host.platform, onStarted: () => host.openToPeers() };
    });
    this.#clients.memberStarted(this.endpoint);
  }

  /** @internal */
  stop(): Promise<void> {
    this.#clients.memberStopped(this.endpoint);
    return this.#process.stop();
  }

  /** @internal */
  crash(): void {
    this.#drive.crash();
    this.#host?.kill();
    this.#process.kill();
    this.#clients.memberStopped(this.endpoint);
  }
}

/** A cluster started by {@link startCluster}, with methods that inject faults and control time. */
export class TestCluster implements AsyncDisposable {
  /** All members, running or not, ordered by name. */
  readonly members: readonly ClusterMember[];
  readonly #hosts: Hosts;
  readonly #clients: PublicClients;
  readonly #internet: VirtualInternet;
  readonly #hold = new ProcessHold();
  #client: Client | undefined;
  #isClosed = false;

  private constructor(
    members: readonly ClusterMember[],
    hosts: Hosts,
    clients: PublicClients,
    internet: VirtualInternet,
  ) {
    this.members = members;
    this.#hosts = hosts;
    this.#clients = clients;
    this.#internet = internet;
  }

  /** @see startCluster */
  static async start(options: ClusterOptions): Promise<TestCluster> {
    const { size = 3, seed = 1, clock = "real", flags = [], logLevel } = options;
    if (!Number.isInteger(size) || size < 1 || size > membersMax) {
      throw new RangeError(`Cannot start a cluster of ${size} members: the size must be 1 to ${membersMax}`);
    }
    const log = createStderrLogger(logLevel ?? "fatal", logLevel === undefined ? () => undefined : undefined);
    const internet = new VirtualInternet();
    const hosts = clock === "manual" ? manualHosts({ internet, seed, log }) : realHosts({ internet, log });
    const clients = new PublicClients(hosts.client, clock !== "manual");
    const names = Array.from({ length: size }, (_, position) => `m${position + 1}`);
    const members: ClusterMember[] = [];
    try {
      for (const [position, name] of names.entries()) {
        const endpoint = await hosts.clientUrl(name);
        const settings = memberSettings({ name, names, endpoint, hosts, flags, log });
        members.push(new ClusterMember(name, endpoint, settings, hosts, clients, seed * membersMax + position));
      }
    } catch (error) {
      await hosts.release();
      throw error;
    }
    const cluster = new TestCluster(members, hosts, clients, internet);
    try {
      await cluster.run(cluster.#startAll());
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /** A client of `quorate/client` with the default options, which connects on first use. See {@link connect}. */
  get client(): Client {
    return (this.#client ??= this.#clients.open(this.members.map(({ endpoint }) => endpoint)));
  }

  /** @internal The platform from which the members' endpoints can be reached. */
  get clientPlatform(): Platform {
    return this.#hosts.client;
  }

  /**
   * Opens a client of `quorate/client` that fails over between all members. {@link close} closes it. With the manual
   * clock, advances virtual time while it connects.
   *
   * @throws {Error} if the cluster is closed.
   */
  connect(options: TestConnectOptions = {}): Promise<Client> {
    const endpoints = this.members.map(({ endpoint }) => endpoint);
    return this.run(this.#clients.connect(endpoints, options));
  }

  /**
   * Returns the current leader without waiting. If several members consider themselves the leader, returns the one with
   * the highest term.
   *
   * @throws {Error} if there is no leader; see {@link waitForLeader}.
   */
  leader(): ClusterMember {
    const leaders = this.members.filter(({ isLeader }) => isLeader).sort((a, b) => b.term - a.term);
    if (leaders.length === 0) throw new Error("The cluster has no leader; use waitForLeader() to wait for an election");
    return leaders[0];
  }

  /**
   * Waits until a quorum follows one leader, and returns that leader. After a {@link crash}, {@link stop} or
   * {@link partition} of the leader, this is its successor. With the manual clock, advances virtual time while it
   * waits.
   *
   * @throws {Error} if the running, connected members cannot form a quorum, or if no leader is elected within 10
   * seconds.
   */
  async waitForLeader(): Promise<ClusterMember> {
    const quorum = quorumSize(this.members.length);
    const { clock } = this.#hosts.client;
    const deadline = clock.monotonic() + leaderTimeoutMs;
    while (clock.monotonic() < deadline) {
      const sides = this.members.map((member) => ({ member, side: this.#sideOf(member) }));
      const found = sides.find(
        ({ member, side }) => member.isLeader && side.filter(({ leaderId }) => leaderId === member.id).length >= quorum,
      );
      if (found !== undefined) return found.member;
      const largestSide = Math.max(...sides.map(({ side }) => side.length));
      if (largestSide < quorum) {
        const count = `${largestSide} of ${this.members.length}`;
        throw new Error(`Cannot wait for a leader: ${count} members are running and connected, quorum is ${quorum}`);
      }
      await this.advance(pollIntervalMs);
    }
    throw new Error(`No leader was elected within ${leaderTimeoutMs / 1_000} s`);
  }

  /**
   * Returns all members except the {@link leader}, including members that are down.
   *
   * @throws {Error} if there is no leader.
   */
  followers(): ClusterMember[] {
    const leader = this.leader();
    return this.members.filter((member) => member !== leader);
  }

  /**
   * Partitions the given members from the rest of the cluster until {@link heal}. They stay connected to each other,
   * and clients can still reach both sides.
   */
  partition(...members: readonly ClusterMember[]): void {
    for (const inside of members) {
      for (const outside of this.members) {
        if (!members.includes(outside))
          this.#internet.cut(this.#hosts.peerHost(inside.name), this.#hosts.peerHost(outside.name));
      }
    }
  }

  /** Removes all partitions. */
  heal(): void {
    for (const [position, one] of this.members.entries()) {
      for (const other of this.members.slice(position + 1)) {
        this.#internet.heal(this.#hosts.peerHost(one.name), this.#hosts.peerHost(other.name));
      }
    }
  }

  /**
   * Simulates a power failure of a member: its connections are reset, and data that it has not fsynced is lost. If it
   * was the leader, the next request waits for a new leader. Use {@link restart} to start it again.
   */
  crash(member: ClusterMember): void {
    const { id } = member;
    member.crash();
    // Delayed, because messages still in flight would make the peers recognize the crashed leader again.
    if (id === 0n) return;
    const propagation = waitForCrashPropagation(this.#hosts.client.clock).then(() => {
      for (const other of this.members) if (other.leaderId === id) other.forgetLeader();
    });
    this.#clients.memberCrashed(propagation);
  }

  /** Stops a member gracefully. Its data is kept for {@link restart}. */
  async stop(member: ClusterMember): Promise<void> {
    await this.run(this.#hold.during(member.stop(), startMsMax));
  }

  /**
   * Restarts a stopped or crashed member from its disk. Resolves when the member serves clients, which requires a
   * leader.
   *
   * @throws {Error} if the member is running or the cluster is closed.
   */
  async restart(member: ClusterMember): Promise<void> {
    if (this.#isClosed) throw new Error(`Cannot restart ${member.name}: its cluster was closed, start a new one`);
    await this.run(this.#hold.during(member.start(), startMsMax));
  }

  /** With the manual clock, advances virtual time and runs every timer that becomes due. With the real clock, sleeps. */
  async advance(milliseconds: number): Promise<void> {
    await this.#hosts.advance(milliseconds);
  }

  /**
   * Advances virtual time until `promise` settles, and returns its result. With the manual clock, wrap every client
   * call in this method. With the real clock, it only awaits the promise.
   */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.#hosts.run(promise);
  }

  /** Closes the clients, terminates all members and releases the ports. Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.heal();
    const closing = this.#clients.close();
    if (closing !== undefined) await this.run(closing);
    // The data is discarded, and a graceful shutdown would only waste time on leadership transfers.
    for (const member of this.members) member.crash();
    await this.#hosts.release();
  }

  /** Calls {@link close}, for `await using`. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #startAll(): Promise<void> {
    let isStartupDone = false;
    const started = Promise.all(this.members.map((member) => member.start())).finally(() => (isStartupDone = true));
    if (this.#hosts.triggersFirstElection) void this.#electFirstLeader(() => isStartupDone);
    await started;
  }

  /** Makes the first member campaign as soon as all peers are connected, which saves an election timeout of real time. */
  async #electFirstLeader(isStartupDone: () => boolean): Promise<void> {
    const [first] = this.members;
    const others = this.members.length - 1;
    const { clock } = this.#hosts.client;
    const deadline = clock.monotonic() + leaderTimeoutMs;
    while (!isStartupDone() && first.leaderId === 0n && clock.monotonic() < deadline) {
      if (this.members.every(({ connectionCount }) => connectionCount === others)) {
        first.campaign();
        await this.advance(campaignMs);
      }
      await this.advance(pollIntervalMs);
    }
  }

  /** The running members on the same side of any partition as `member`, including `member`. */
  #sideOf(member: ClusterMember): ClusterMember[] {
    const at = this.#hosts.peerHost(member.name);
    return this.members.filter((other) => {
      const from = this.#hosts.peerHost(other.name);
      return (
        member.isRunningOrStarting &&
        other.isRunningOrStarting &&
        this.#internet.isOpen(at, from) &&
        this.#internet.isOpen(from, at)
      );
    });
  }
}

/**
 * Starts an etcd cluster in this process. Resolves when a leader is elected and all members serve clients.
 *
 * @example
 * await using cluster = await startCluster({ size: 3 });
 * const client = await cluster.connect();
 * await client.put("greeting", "hello");
 * cluster.crash(cluster.leader());
 * const next = await cluster.waitForLeader();
 *
 * @throws {RangeError} if `size` is not an integer from 1 to 9.
 * @throws {Error} with etcd's message if a flag is invalid.
 */
export function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  return new ProcessHold().during(TestCluster.start(options), startMsMax);
}

const timingFlag = /^--?(heartbeat-interval|election-timeout)\b/;

interface MemberPlan {
  readonly name: string;
  readonly names: readonly string[];
  readonly endpoint: string;
  readonly hosts: Hosts;
  readonly flags: readonly string[];
  readonly log: Logger;
}

function memberSettings({ name, names, endpoint, hosts, flags, log }: MemberPlan): Settings {
  const peerUrl = (memberName: string): string => `http://${hosts.peerHost(memberName)}:2380`;
  return resolveSettings(
    parseArguments([
      `--name=${name}`,
      "--data-dir=/etcd",
      `--listen-client-urls=${hosts.listenUrl(endpoint)}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=${hosts.listenUrl(peerUrl(name))}`,
      `--initial-advertise-peer-urls=${peerUrl(name)}`,
      `--initial-cluster=${names.map((memberName) => `${memberName}=${peerUrl(memberName)}`).join(",")}`,
      ...(flags.some((flag) => timingFlag.test(flag)) ? [] : hosts.timing),
      ...flags,
    ]),
    { environment: {}, log, readFile: () => "" },
  );
}
