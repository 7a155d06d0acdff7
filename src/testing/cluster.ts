/**
 * A cluster inside a test. Members are whole ones; their disks and the network between them are in memory, so that a
 * power failure or a partition is a method call.
 *
 * With the clock `"real"` clients of any kind connect to real ports. With the clock `"manual"` nothing moves by itself:
 * virtual time passes in {@link TestCluster.advance} and {@link TestCluster.run}, chance comes from the seed, and the
 * same test gives the same run each time, elections and timeouts included.
 *
 *     const cluster = await startCluster({ size: 3, seed: 7, clock: "manual" });
 *     await cluster.run(cluster.client.put("greeting", "hello"));
 *     cluster.crash(cluster.leader());
 *     const next = await cluster.waitForLeader();
 *     await cluster.close();
 */
import { quorumSize } from "../base/quorum.ts";
import { parseArguments } from "../embed/settings/parse.ts";
import { resolveSettings, type Settings } from "../embed/settings/settings.ts";
import type { LogLevel, Logger } from "../platform/logger.ts";
import { createStderrLogger, ProcessHold } from "../platform/node/index.ts";
import { VirtualDrive, VirtualInternet } from "../platform/virtual/index.ts";
import { manualHosts, realHosts, type Host, type Hosts } from "./hosts.ts";
import { MemberProcess, startMsMax } from "./member-process.ts";
import { newsOfCrash } from "./stoppable-clock.ts";
import { TestClient } from "./test-client.ts";

const membersMax = 9;
/** How long {@link TestCluster.waitForLeader} waits, on the cluster's clock. */
const leaderTimeoutMs = 10_000;
/** How often it looks. */
const lookMs = 5;
/** A vote is over by then, or is called again. */
const voteMs = 50;

export interface ClusterOptions {
  /** Members, 1 to 9; 3 when left out. */
  readonly size?: number;
  /** Of everything that is left to chance under the manual clock; 1 when left out. */
  readonly seed?: number;
  readonly clock?: "real" | "manual";
  /** Flags of every member beyond. */
  readonly flags?: readonly string[];
  /** What the members log on standard error; nothing when left out. */
  readonly logLevel?: LogLevel;
}

/** One member of the cluster: running, or down with its disk kept. */
export class ClusterMember {
  /** `m1`, `m2`, ... */
  readonly name: string;
  /** Where its clients connect: a real address under the real clock. */
  readonly endpoint: string;
  /** A client of this member alone. */
  readonly client: TestClient;
  readonly #settings: Settings;
  readonly #hosts: Hosts;
  readonly #drive: VirtualDrive;
  readonly #process: MemberProcess;
  #host: Host | undefined;

  /** @internal */
  constructor(name: string, endpoint: string, settings: Settings, hosts: Hosts, seed: number) {
    this.name = name;
    this.endpoint = endpoint;
    this.#settings = settings;
    this.#hosts = hosts;
    this.#drive = new VirtualDrive({ seed });
    this.#process = new MemberProcess(name);
    this.client = new TestClient({
      endpoints: [endpoint],
      platform: hosts.client,
      hold: hosts.newHold(),
      isServed: () => this.isThere,
    });
  }

  get isRunning(): boolean {
    return this.#process.isRunning;
  }

  /** What it believes: whether it leads. Two may believe it at a time, in different terms. */
  get isLeader(): boolean {
    return this.term > 0 && this.leaderId === this.id;
  }

  /** Its raft term; 0 while it is down. */
  get term(): number {
    return this.isRunning ? (this.#process.member?.raft.term ?? 0) : 0;
  }

  /** Why it stopped by itself, as on a disk that is full; undefined while it has not. */
  get failure(): Error | undefined {
    return this.#process.failure;
  }

  /** @internal Takes part in the cluster, or is about to. */
  get isThere(): boolean {
    return this.#process.isThere;
  }

  /** @internal 0n while it is down. */
  get id(): bigint {
    return this.#process.member?.memberId ?? 0n;
  }

  /** @internal Who leads, as it believes; 0n: nobody. */
  get leaderId(): bigint {
    return this.#process.member?.raft.leaderId ?? 0n;
  }

  /** @internal How many of the others it is connected to. */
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
    this.client.memberStarted();
  }

  /** @internal */
  stop(): Promise<void> {
    return this.#process.stop();
  }

  /** @internal */
  crash(): void {
    this.#drive.crash();
    this.#host?.die();
    this.#process.kill();
  }
}

export class TestCluster implements AsyncDisposable {
  readonly members: readonly ClusterMember[];
  /** A client of all members. */
  readonly client: TestClient;
  readonly #hosts: Hosts;
  readonly #internet: VirtualInternet;
  readonly #hold = new ProcessHold();
  #isClosed = false;

  private constructor(members: readonly ClusterMember[], hosts: Hosts, internet: VirtualInternet) {
    this.members = members;
    this.#hosts = hosts;
    this.#internet = internet;
    this.client = new TestClient({
      endpoints: members.map(({ endpoint }) => endpoint),
      platform: hosts.client,
      hold: hosts.newHold(),
      isServed: () => members.some(({ isThere }) => isThere),
    });
  }

  /** @see startCluster */
  static async start(options: ClusterOptions): Promise<TestCluster> {
    const { size = 3, seed = 1, clock = "real", flags = [], logLevel } = options;
    if (!Number.isInteger(size) || size < 1 || size > membersMax) {
      throw new RangeError(`Cannot start a cluster of ${size} members: 1 to ${membersMax} are possible`);
    }
    const log = createStderrLogger(logLevel ?? "fatal", logLevel === undefined ? () => undefined : undefined);
    const internet = new VirtualInternet();
    const hosts = clock === "manual" ? manualHosts({ internet, seed, log }) : realHosts({ internet, log });
    const names = Array.from({ length: size }, (_, position) => `m${position + 1}`);
    const members: ClusterMember[] = [];
    try {
      for (const [position, name] of names.entries()) {
        const endpoint = await hosts.clientUrl(name);
        const settings = memberSettings({ name, names, endpoint, hosts, flags, log });
        members.push(new ClusterMember(name, endpoint, settings, hosts, seed * membersMax + position));
      }
    } catch (error) {
      for (const { client } of members) client.close();
      await hosts.release();
      throw error;
    }
    const cluster = new TestCluster(members, hosts, internet);
    try {
      await cluster.run(cluster.#startAll());
    } catch (error) {
      await cluster.close();
      throw error;
    }
    return cluster;
  }

  /** The leader of the newest term. @throws {Error} when nobody leads. */
  leader(): ClusterMember {
    const leaders = this.members.filter(({ isLeader }) => isLeader).sort((a, b) => b.term - a.term);
    if (leaders.length === 0) throw new Error("Cannot tell the leader: there is none now");
    return leaders[0];
  }

  /**
   * Waits for the leader that a majority follows, and lets time pass meanwhile: after a {@link crash}, a {@link stop} or a
   * {@link partition} of the leader it is the next one; while nothing is wrong, the present one.
   *
   * @throws {Error} when no majority runs and is connected, or nobody is elected within 10 seconds.
   */
  async waitForLeader(): Promise<ClusterMember> {
    const majority = quorumSize(this.members.length);
    const { clock } = this.#hosts.client;
    const deadline = clock.monotonic() + leaderTimeoutMs;
    while (clock.monotonic() < deadline) {
      const sides = this.members.map((member) => ({ member, side: this.#sideOf(member) }));
      const found = sides.find(
        ({ member, side }) =>
          member.isLeader && side.filter(({ leaderId }) => leaderId === member.id).length >= majority,
      );
      if (found !== undefined) return found.member;
      const most = Math.max(...sides.map(({ side }) => side.length));
      if (most < majority) {
        const count = `${most} of ${this.members.length}`;
        throw new Error(`Cannot wait for a leader: ${count} members run and reach each other, it takes ${majority}`);
      }
      await this.advance(lookMs);
    }
    throw new Error(`Cannot wait for a leader any longer: nobody was elected within ${leaderTimeoutMs / 1_000} s`);
  }

  /** Members that do not lead. */
  followers(): ClusterMember[] {
    const leader = this.leader();
    return this.members.filter((member) => member !== leader);
  }

  /** Cuts these members off from all others; clients still reach both sides. */
  partition(...members: readonly ClusterMember[]): void {
    for (const inside of members) {
      for (const outside of this.members) {
        if (!members.includes(outside))
          this.#internet.cut(this.#hosts.peerHost(inside.name), this.#hosts.peerHost(outside.name));
      }
    }
  }

  /** Ends every partition. */
  heal(): void {
    for (const [position, one] of this.members.entries()) {
      for (const other of this.members.slice(position + 1)) {
        this.#internet.heal(this.#hosts.peerHost(one.name), this.#hosts.peerHost(other.name));
      }
    }
  }

  /** The power of one member fails: it loses what it had not synced. The next request waits for the next leader. */
  crash(member: ClusterMember): void {
    const { id } = member;
    member.crash();
    // Not at once: what it had sent still makes the others believe that it leads.
    if (id === 0n) return;
    const news = newsOfCrash(this.#hosts.client.clock).then(() => {
      for (const other of this.members) if (other.leaderId === id) other.forgetLeader();
    });
    for (const { client } of [this, ...this.members]) client.memberCrashed(news);
  }

  /** Stops one member in order. */
  async stop(member: ClusterMember): Promise<void> {
    await this.run(this.#hold.during(member.stop(), startMsMax));
  }

  /** Starts a member that is down, on what its disk holds; resolves when it serves, for which it needs a leader. */
  async restart(member: ClusterMember): Promise<void> {
    if (this.#isClosed) throw new Error(`Cannot restart ${member.name}: its cluster was closed, start a new one`);
    await this.run(this.#hold.during(member.start(), startMsMax));
    this.client.memberStarted();
  }

  /** Lets time pass: virtual time at once under the manual clock, real time else. */
  async advance(milliseconds: number): Promise<void> {
    await this.#hosts.advance(milliseconds);
  }

  /** Lets time pass until `promise` settles, and gives its result. Under the real clock it only waits. */
  run<T>(promise: Promise<T>): Promise<T> {
    return this.#hosts.run(promise);
  }

  /** Ends all members and gives their ports back. Idempotent. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.heal();
    this.client.close();
    for (const { client } of this.members) client.close();
    // Nothing of it is kept: an orderly end would only hand leadership around.
    for (const member of this.members) member.crash();
    await this.#hosts.release();
  }

  /** As {@link close}. */
  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  async #startAll(): Promise<void> {
    let isOver = false;
    const started = Promise.all(this.members.map((member) => member.start())).finally(() => (isOver = true));
    if (this.#hosts.electsAtOnce) void this.#electFirst(() => isOver);
    await started;
  }

  /** Real time is not spent on an election timeout when it is known that nobody leads yet. */
  async #electFirst(isOver: () => boolean): Promise<void> {
    const [first] = this.members;
    const others = this.members.length - 1;
    const { clock } = this.#hosts.client;
    const deadline = clock.monotonic() + leaderTimeoutMs;
    while (!isOver() && first.leaderId === 0n && clock.monotonic() < deadline) {
      if (this.members.every(({ connectionCount }) => connectionCount === others)) {
        first.campaign();
        await this.advance(voteMs);
      }
      await this.advance(lookMs);
    }
  }

  /** The members that run and are connected with `member`, itself included. */
  #sideOf(member: ClusterMember): ClusterMember[] {
    const at = this.#hosts.peerHost(member.name);
    return this.members.filter((other) => {
      const from = this.#hosts.peerHost(other.name);
      return member.isThere && other.isThere && this.#internet.isOpen(at, from) && this.#internet.isOpen(from, at);
    });
  }
}

/**
 * Starts a cluster in this process and resolves when all members serve: they have found each other, elected a leader, and
 * written into the common log where clients reach them.
 *
 * @throws {RangeError} for a size that is not possible.
 * @throws {Error} with etcd's text for flags that are wrong.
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
  const peerUrl = (of: string): string => `http://${hosts.peerHost(of)}:2380`;
  return resolveSettings(
    parseArguments([
      `--name=${name}`,
      "--data-dir=/etcd",
      `--listen-client-urls=${hosts.listenUrl(endpoint)}`,
      `--advertise-client-urls=${endpoint}`,
      `--listen-peer-urls=${hosts.listenUrl(peerUrl(name))}`,
      `--initial-advertise-peer-urls=${peerUrl(name)}`,
      `--initial-cluster=${names.map((of) => `${of}=${peerUrl(of)}`).join(",")}`,
      ...(flags.some((flag) => timingFlag.test(flag)) ? [] : hosts.timing),
      ...flags,
    ]),
    { environment: {}, log, readFile: () => "" },
  );
}
