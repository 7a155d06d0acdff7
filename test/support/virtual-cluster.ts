/** The members of one cluster in virtual time, each with its own drive, on a virtual network. */
import { type FailpointSlots, failpointsOff } from "../../src/base/failpoints.ts";
import { createStderrLogger } from "../../src/platform/node/stderr-logger.ts";
import {
  createVirtualPlatform,
  Scheduler,
  VirtualDrive,
  VirtualInternet,
  type VirtualPlatform,
} from "../../src/platform/virtual/index.ts";
import { PeerServer } from "../../src/peer/server.ts";
import { memberConfig, type MemberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";

const peerPort = 2380;

export class VirtualMember {
  readonly name: string;
  readonly host: string;
  readonly drive: VirtualDrive;
  readonly lines: string[] = [];
  /** Takes effect at the next start. */
  failpoints: FailpointSlots = failpointsOff;
  platform!: VirtualPlatform;
  member!: Member;

  constructor(name: string, host: string, seed: number) {
    this.name = name;
    this.host = host;
    this.drive = new VirtualDrive({ seed });
  }

  get peerUrl(): string {
    return `http://${this.host}:${peerPort}`;
  }

  get isLeader(): boolean {
    return this.member.raft.isLeader;
  }

  hasLogged(text: string): boolean {
    return this.lines.some((line) => line.includes(text));
  }
}

export class VirtualCluster {
  readonly scheduler = new Scheduler();
  readonly internet = new VirtualInternet();
  readonly members: VirtualMember[];
  readonly #changes: Partial<MemberConfig>;
  #boots = 0;

  private constructor(size: number, changes: Partial<MemberConfig>) {
    this.#changes = changes;
    this.members = Array.from({ length: size }, (_, at) => new VirtualMember(`m${at}`, `10.0.0.${at + 1}`, at + 1));
  }

  /** Bootstraps a cluster and waits until every member serves. */
  static async bootstrap(size: number, changes: Partial<MemberConfig> = {}): Promise<VirtualCluster> {
    const cluster = new VirtualCluster(size, changes);
    const { scheduler, members } = cluster;
    await scheduler.run(Promise.all(members.map((member) => cluster.start(member))));
    await scheduler.run(Promise.all(members.map(({ member }) => member.whenReady())));
    return cluster;
  }

  /** Starts a member on its existing drive, without waiting until it is ready. */
  async start(target: VirtualMember, changes: Partial<MemberConfig> = {}): Promise<void> {
    const platform = createVirtualPlatform({
      scheduler: this.scheduler,
      drive: target.drive,
      internet: this.internet,
      failpoints: target.failpoints,
      host: target.host,
      seed: ++this.#boots,
      log: createStderrLogger("info", (line) => void target.lines.push(line)),
    });
    target.platform = platform;
    const config = memberConfig({
      name: target.name,
      dataDir: "/data",
      initialAdvertisePeerUrls: [target.peerUrl],
      initialCluster: this.members.map(({ name, peerUrl }) => ({ name, peerUrls: [peerUrl] })),
      ...this.#changes,
      ...changes,
    });
    const server = new PeerServer(platform);
    target.member = await startMember(config, platform);
    target.member.registerPeerEndpoints(server);
    await platform.network.listen({ host: target.host, port: peerPort }, (connection) =>
      server.handleConnection(connection),
    );
  }

  /** Adds a learner, and waits until it serves. */
  async addLearner(): Promise<VirtualMember> {
    const number = this.members.length;
    const added = new VirtualMember(`m${number}`, `10.0.0.${number + 1}`, number + 1);
    const leader = await this.leader();
    await this.run(leader.member.changes.add([added.peerUrl], true));
    this.members.push(added);
    await this.run(this.start(added, { initialClusterState: "existing" }));
    await this.run(added.member.whenReady());
    return added;
  }

  /** Simulates a power failure of one member. */
  crash(target: VirtualMember): void {
    target.platform.clock.stop();
    target.drive.crash();
    for (const key of this.internet.listeners.keys()) {
      if (key.startsWith(`${target.host}:`)) this.internet.listeners.delete(key);
    }
  }

  /** Advances time until all members in `among` agree on a leader among them. */
  async leader(among: readonly VirtualMember[] = this.members): Promise<VirtualMember> {
    const agreedLeader = (): VirtualMember | undefined => {
      const leader = among.find(({ isLeader }) => isLeader);
      const { memberId } = leader?.member ?? {};
      return among.every(({ member }) => member.raft.leaderId === memberId) ? leader : undefined;
    };
    await this.scheduler.runUntil(() => agreedLeader() !== undefined);
    return agreedLeader()!;
  }

  run<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.run(promise);
  }
}
