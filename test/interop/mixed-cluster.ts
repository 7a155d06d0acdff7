/**
 * Clusters of upstream and quorate members. Every member runs the corruption checks continuously, and each step must
 * end with equal data.
 */
import { expect } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { type ClusterMember, eventually, TestCluster } from "../support/cluster.ts";
import { Writer } from "../support/writer.ts";
import { upstreamEtcd, type Prerelease, type Release, requireUpstreamEtcd } from "./upstream-etcd.ts";

/** The implementation that a member runs: quorate or an upstream release. */
export type Kind = "quorate" | Release | Prerelease;

export const commandOf = (kind: Kind): string | undefined =>
  kind === "quorate" ? undefined : requireUpstreamEtcd(kind).etcd;

/** The three-member clusters that contain both implementations. */
export const mixes = (release: Release): readonly (readonly Kind[])[] => [
  ["quorate", release, release],
  ["quorate", "quorate", release],
];

const checkSeconds = 2;

const checks36 = [
  "--feature-gates=InitialCorruptCheck=true,CompactHashCheck=true",
  `--corrupt-check-time=${checkSeconds}s`,
  `--compact-hash-check-time=${checkSeconds}s`,
];

const checks35 = [
  "--experimental-initial-corrupt-check=true",
  `--experimental-corrupt-check-time=${checkSeconds}s`,
  "--experimental-compact-hash-check-enabled=true",
  `--experimental-compact-hash-check-time=${checkSeconds}s`,
];

/** Matches what a member logs, at level warn or above, when it detects inconsistent data. */
const corruptionLine =
  /"level":"(warn|error|fatal|panic)".*"msg":"[^"]*(hash mismatch|orrupt|different (hash|compact revision) values|hashes must match)/;

export interface MixedOptions {
  /** Flags for all members; they must exist in both 3.5 and 3.6. */
  readonly flags?: readonly string[];
  readonly catchUpEntries?: number;
}

export class MixedCluster {
  readonly cluster: TestCluster;
  #writer: Writer | undefined;

  private constructor(cluster: TestCluster) {
    this.cluster = cluster;
  }

  static async bootstrap(
    kinds: readonly Kind[],
    { flags = [], catchUpEntries }: MixedOptions = {},
  ): Promise<MixedCluster> {
    const flagsFor = (command: string): string[] => {
      const is35 = command === upstreamEtcd("3.5")?.etcd;
      const all = [...(is35 ? checks35 : checks36), ...flags];
      if (catchUpEntries !== undefined)
        all.push(`--${is35 ? "experimental-" : ""}snapshot-catchup-entries=${catchUpEntries}`);
      return all;
    };
    return new MixedCluster(await TestCluster.bootstrap(kinds.map(commandOf), flagsFor));
  }

  get members(): readonly ClusterMember[] {
    return this.cluster.members;
  }

  /** Writes in the background until {@link finish}. */
  startWriting(): void {
    this.#writer = new Writer(() => this.cluster.members);
  }

  /** Runs `action`, then waits until the members have equal data and accept writes. */
  async step(title: string, action: () => Promise<unknown>): Promise<void> {
    await this.cluster.step(title, async () => {
      await action();
      await eventually("all members have equal data", () => this.expectEqual());
      await this.#writer?.waitForProgress();
    });
  }

  /** Restarts the member on its data directory with another implementation. */
  replace(member: ClusterMember, kind: Kind): Promise<void> {
    return this.step(`${member.name} becomes ${kind}`, async () => {
      await member.stop();
      await this.cluster.start(member, commandOf(kind));
    });
  }

  async expectEqual(): Promise<void> {
    const [first, ...others] = await this.cluster.hashes();
    for (const other of others) expect(other).toEqual(first);
  }

  /** Stops the load, and checks that no acknowledged write was lost and no member detected inconsistent data. */
  async finish(): Promise<void> {
    await this.cluster.step("every acknowledged write is present", async () => {
      await this.#writer?.stop();
      for (const member of this.members) await this.#writer?.expectNoLostWrites(member);
      await this.expectEqual();
    });
    await this.cluster.step("no member reports inconsistent data", async () => {
      for (const { endpoint, lines } of this.members) {
        const { alarms } = await withClient(endpoint, (client) => client.call(methods.alarm, {}));
        expect(alarms).toEqual([]);
        expect(lines.filter((line) => corruptionLine.test(line))).toEqual([]);
      }
    });
  }

  async close(): Promise<void> {
    await Promise.all([this.#writer?.stop(), this.cluster.close()]);
  }
}

/** The server and cluster versions that `/version` reports. */
export async function versionsOf({ endpoint }: ClusterMember): Promise<{ server: string; cluster: string }> {
  const body = (await (await fetch(`${endpoint}/version`)).json()) as { etcdserver: string; etcdcluster: string };
  return { server: body.etcdserver, cluster: body.etcdcluster };
}
