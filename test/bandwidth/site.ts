/** A test's members with mutual TLS, and its writers. Everything ends with the test. */
import { join } from "node:path";
import { expect, onTestFailed, onTestFinished } from "vitest";
import { addressOf } from "../../bench/migration/network.ts";
import { CertificateAuthority } from "../support/certificates.ts";
import { connect } from "../support/client.ts";
import { ClusterMember, eventually, type Flags, TestCluster } from "../support/cluster.ts";
import type { ClusterTls } from "../support/cluster-tls.ts";
import { freePorts, temporaryFolder } from "../support/process.ts";
import { farHost, nearHost } from "./network.ts";
import { type Load, SteadyWriter } from "./steady-writer.ts";

/** The number of warnings and errors per member that a failed test prints. */
const lastProblems = 15;

export class Site {
  readonly cluster: TestCluster;
  readonly #tls: ClusterTls;
  readonly #writers: SteadyWriter[] = [];

  private constructor(cluster: TestCluster, tls: ClusterTls) {
    this.cluster = cluster;
    this.#tls = tls;
  }

  /** Allocates three voters on the near host, without starting them. */
  static async plan(flags: Flags): Promise<Site> {
    const folder = temporaryFolder();
    const authority = new CertificateAuthority(folder);
    const names = [nearHost, farHost].map((host) => `IP:${addressOf(host)}`);
    const server = authority.sign("member", { usage: ["serverAuth", "clientAuth"], names });
    const site = new Site(await TestCluster.plan(0, { folder, flags }), { authority, server, client: server });
    onTestFailed(() => site.#printProblems());
    onTestFinished(async () => {
      await site.#stopWriters();
      await site.cluster.close();
    });
    for (let count = 0; count < 3; count++) await site.allocate(nearHost);
    return site;
  }

  async allocate(host: number): Promise<ClusterMember> {
    const { members, folder } = this.cluster;
    const [client, peer] = await freePorts(2);
    const name = `m${members.length + 1}`;
    const network = { tls: this.#tls, host: addressOf(host) };
    const member = new ClusterMember(name, { client, peer }, join(folder, name), network);
    members.push(member);
    return member;
  }

  startWriter(member: ClusterMember, load: Load): SteadyWriter {
    const prefix = `${member.name}/${this.#writers.length}/`;
    const writer = new SteadyWriter(connect(member.endpoint, undefined, this.#tls), prefix, load);
    this.#writers.push(writer);
    return writer;
  }

  /** Stops the writers, and compares the hashes of all members. */
  async expectEqualHashes(): Promise<void> {
    await this.#stopWriters();
    const hashes = await eventually("every member has hashed its data", () => this.cluster.hashes());
    expect(hashes).toEqual(this.cluster.members.map(() => hashes[0]));
  }

  async #stopWriters(): Promise<void> {
    await Promise.all(this.#writers.map((writer) => writer.stop()));
  }

  #printProblems(): void {
    for (const { name, lines } of this.cluster.members) {
      const problems = lines.filter((line) => !line.includes('"level":"info"')).slice(-lastProblems);
      console.log(`--- ${name} logged:\n${problems.join("\n")}`);
    }
  }
}
