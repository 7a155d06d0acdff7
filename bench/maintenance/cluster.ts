/** Three members of one contender, and the procedures of the Kubernetes guide "Operating etcd clusters for Kubernetes". */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { connect } from "../connect.ts";
import { callOptions, currentRevision } from "../database.ts";
import { atEqualPriority, type TlsFiles } from "../servers.ts";
import { Member } from "../size/member.ts";
import { catchUp } from "../size/operations.ts";
import { type Programs, Tool } from "../size/programs.ts";
import { MemoryLimit } from "./memory-limit.ts";

export interface ClusterOptions {
  readonly programs: Programs;
  readonly folder: string;
  readonly tls: TlsFiles;
  readonly quotaBytes: number;
  /** Of each member; 0 for none. */
  readonly memoryBytes: number;
}

/** Requests in flight at a member end in this time, before a procedure takes it out of service. */
const drainMs = 1_000;
const pollMs = 100;

export class Cluster {
  readonly members: Member[] = [];
  readonly tool = new Tool();
  readonly #options: ClusterOptions;
  readonly #limits: MemoryLimit[] = [];
  readonly #clients = new Map<Member, Client>();
  #outOfService: Member | undefined;

  constructor(options: ClusterOptions) {
    this.#options = options;
  }

  /** The clients of the members that no procedure is working on. */
  get inService(): Client[] {
    return this.members.filter((member) => member !== this.#outOfService).map((member) => this.#clientOf(member));
  }

  async create(): Promise<void> {
    const { programs, folder, tls, quotaBytes, memoryBytes } = this.#options;
    for (const name of ["m1", "m2", "m3"]) {
      let contender = atEqualPriority({ name: programs.name, command: programs.etcd, args: [], quotaBytes });
      if (memoryBytes > 0) {
        const limit = new MemoryLimit(name, memoryBytes);
        this.#limits.push(limit);
        contender = limit.applyTo(contender);
      }
      this.members.push(await Member.create(name, { contender, folder, tls }));
    }
  }

  async close(): Promise<void> {
    await this.removeAll();
    for (const limit of this.#limits) limit.remove();
  }

  async removeAll(): Promise<void> {
    await Promise.all(this.members.map((member) => this.#stop(member)));
    for (const member of this.members) member.removeData();
  }

  /** Restores the members one after the other, and starts them with nothing in the kernel's page cache. */
  async restore(snapshot: string, flags: readonly string[] = []): Promise<void> {
    for (const member of this.members) {
      await this.tool.run(this.#options.programs.etcdutl, [
        ...member.restoreArguments(snapshot, this.members),
        ...flags,
      ]);
      member.evict();
    }
    await Promise.all(this.members.map((member) => member.start()));
  }

  async status(): Promise<{ readonly leader: Member; readonly term: number }> {
    for (; ; await sleep(pollMs)) {
      for (const member of this.members) {
        const { header, leader, raftTerm } = await this.#clientOf(member).call(methods.status, {}, callOptions);
        if (header?.memberId === leader) return { leader: member, term: Number(raftTerm) };
      }
    }
  }

  restart(member: Member): Promise<void> {
    return this.#without(member, async () => {
      await this.#stop(member);
      member.evict();
      await member.start();
    });
  }

  replace(member: Member): Promise<void> {
    return this.#without(member, async () => {
      const others = this.members.filter((each) => each !== member);
      const { header } = await this.#clientOf(member).call(methods.status, {}, callOptions);
      await this.#stop(member);
      member.removeData();
      await this.#etcdctl(others[0], "member", "remove", header!.memberId.toString(16));
      await this.#etcdctl(others[0], "member", "add", member.name, `--peer-urls=${member.peerUrl}`);
      await member.start(others);
    });
  }

  async compact(): Promise<void> {
    const revision = await currentRevision(this.#clientOf(this.members[0]));
    await this.#etcdctl(this.members[0], "compact", "--physical", String(revision));
  }

  defragment(member: Member): Promise<void> {
    return this.#without(member, () => this.#etcdctl(member, "defrag"));
  }

  save(member: Member, path: string): Promise<void> {
    return this.#etcdctl(member, "snapshot", "save", path);
  }

  /** @returns the hash that all members have at `revision`. @throws if they differ. */
  async commonHash(revision: bigint): Promise<number> {
    const hashOf = async (client: Client): Promise<number> => {
      await currentRevision(client);
      return (await client.call(methods.hashKv, { revision }, callOptions)).hash;
    };
    const hashes = await Promise.all(this.inService.map(hashOf));
    assert.equal(new Set(hashes).size, 1, `the hashes at revision ${revision} differ: ${hashes.join(", ")}`);
    return hashes[0];
  }

  /** Sends no writes to `member` until `work` has ended and the member has caught up. */
  async #without(member: Member, work: () => Promise<void>): Promise<void> {
    this.#outOfService = member;
    await sleep(drainMs);
    await work();
    // The first call leaves the entries that were committed while it waited.
    for (let round = 0; round < 2; round++) await catchUp(this.#clientOf(member), this.inService[0]);
    this.#outOfService = undefined;
  }

  #etcdctl(member: Member, ...args: string[]): Promise<void> {
    const { programs, tls } = this.#options;
    const identity = [`--cacert=${tls.cert}`, `--cert=${tls.cert}`, `--key=${tls.key}`];
    const endpoint = `--endpoints=https://127.0.0.1:${member.port}`;
    return this.tool.run(programs.etcdctl, [
      endpoint,
      ...identity,
      `--command-timeout=${callOptions.timeoutMs}ms`,
      ...args,
    ]);
  }

  #clientOf(member: Member): Client {
    let client = this.#clients.get(member);
    if (client === undefined) this.#clients.set(member, (client = connect(member.port, { tls: this.#options.tls })));
    return client;
  }

  #stop(member: Member): Promise<void> {
    this.#clients.get(member)?.close();
    this.#clients.delete(member);
    return member.stop();
  }
}
