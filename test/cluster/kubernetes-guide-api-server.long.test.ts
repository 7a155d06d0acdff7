/**
 * The load of Kubernetes API servers while a member fails and is replaced: conditional updates of many objects by many
 * writers, and watches of all objects from revision 1. No update is lost or applied twice, and no event is missed,
 * repeated or reordered.
 */
import { afterEach, expect, test } from "vitest";
import { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { Watches } from "../../src/client/tools/watches.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import {
  Compare_CompareResult as Result,
  Compare_CompareTarget as Target,
} from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { Event_EventType as EventType } from "../../src/wire/gen/mvccpb/kv.ts";
import { bytes } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { GuideCluster, printedEnvironment } from "./kubernetes-guide.ts";

const objects = 30;
const writersPerServer = 10;
const apiServers = 3;
const timeoutMs = 3_000;
const prefix = { key: bytes("/registry/"), rangeEnd: bytes("/registry0") };

let cluster: GuideCluster | undefined;
const servers: ApiServer[] = [];
afterEach(async () => {
  await Promise.all(servers.splice(0).map((server) => server.close()));
  await cluster?.close();
});

/** One API server: a client with all endpoints, a watch on all objects, and several writers. */
class ApiServer {
  /** Updates that were acknowledged, by object. */
  readonly updated = new Map<string, number>();
  /** Updates whose outcome is unknown. */
  unknown = 0;
  /** The last version that the watch delivered, by object. */
  readonly seen = new Map<string, bigint>();
  readonly violations: string[] = [];
  seenRevision = 0n;
  readonly client: Client;
  readonly #watches: Watches;
  readonly #writers: Promise<unknown>;
  #isStopped = false;

  constructor(endpoints: readonly string[]) {
    const log = createStderrLogger("fatal");
    const { network, clock, random } = createNodePlatform({ log });
    this.client = new Client({
      network,
      clock,
      random,
      log,
      endpoints,
      dialTimeoutMs: 2_000,
      keepaliveTimeMs: 5_000,
      keepaliveTimeoutMs: 2_000,
      maxSendBytes: 0,
      maxReceiveBytes: 0,
    });
    this.#watches = new Watches(this.client);
    this.#watch();
    this.#writers = Promise.all(Array.from({ length: writersPerServer }, (_, index) => this.#write(index)));
  }

  get count(): number {
    return [...this.updated.values()].reduce((sum, count) => sum + count, 0);
  }

  async stopWriting(): Promise<void> {
    this.#isStopped = true;
    await this.#writers;
  }

  async close(): Promise<void> {
    await this.stopWriting();
    this.#watches.close();
    this.client.close();
  }

  #watch(): void {
    this.#watches.watch(
      { ...prefix, startRevision: 1n },
      {
        response: ({ events }) => {
          for (const { type, kv } of events) {
            const key = Buffer.from(kv!.key).toString();
            const last = this.seen.get(key) ?? 0n;
            if (type !== EventType.PUT || kv!.version !== last + 1n || kv!.modRevision <= this.seenRevision)
              this.violations.push(`${key}: version ${kv!.version} after ${last} at revision ${kv!.modRevision}`);
            this.seen.set(key, kv!.version);
            this.seenRevision = kv!.modRevision;
          }
        },
        closed: (error) => {
          if (error !== undefined) this.violations.push(`the watch ended: ${error.message}`);
        },
      },
    );
  }

  /**
   * Like GuaranteedUpdate: read, modify, and write if the key is unchanged; on a conflict, retry with the value that
   * the transaction read.
   */
  async #write(index: number): Promise<void> {
    for (let round = index; !this.#isStopped; round++) {
      const key = `/registry/configmaps/default/object-${round % objects}`;
      try {
        await this.#update(key);
      } catch {
        // The read failed, so nothing was written.
      }
    }
  }

  async #update(key: string): Promise<void> {
    const read = await this.client.call(methods.range, { key: bytes(key) }, { timeoutMs });
    let [current] = read.kvs;
    while (!this.#isStopped) {
      const value = bytes(String(Number(Buffer.from(current?.value ?? [])) + 1));
      const compare = { key: bytes(key), target: Target.MOD, result: Result.EQUAL, rangeEnd: new Uint8Array(0) };
      try {
        const response = await this.client.call(
          methods.txn,
          {
            compare: [{ ...compare, modRevision: current?.modRevision ?? 0n }],
            success: [{ requestPut: putOf(key, value) }],
            failure: [{ requestRange: methods.range.request.create({ key: bytes(key) }) }],
          },
          { timeoutMs },
        );
        if (response.succeeded) {
          this.updated.set(key, (this.updated.get(key) ?? 0) + 1);
          return;
        }
        current = response.responses[0].responseRange!.kvs[0];
      } catch {
        this.unknown++;
        return;
      }
    }
  }
}

function putOf(key: string, value: Uint8Array) {
  return methods.put.request.create({ key: bytes(key), value });
}

async function waitForProgress(): Promise<void> {
  const targets = servers.map(({ count }) => count + 50);
  await eventually("every API server makes updates", async () => {
    for (const [index, { count }] of servers.entries()) expect(count).toBeGreaterThan(targets[index]);
  });
}

test("conditional updates and watches of three API servers continue while a member fails and is replaced", async () => {
  cluster = await GuideCluster.bootstrap(3);
  const endpoints = [...cluster.members, cluster.newMember()].map(({ endpoint }) => endpoint);
  const [failed, , , added] = cluster.members;
  for (let number = 0; number < apiServers; number++) servers.push(new ApiServer(endpoints));
  await waitForProgress();

  await failed.kill();
  await waitForProgress();
  const list = await cluster.etcdctl("member", "list");
  await cluster.etcdctl(
    "member",
    "remove",
    list
      .split("\n")
      .find((line) => line.includes("member1"))!
      .split(",")[0],
  );
  const output = await eventually("a member may be added", () =>
    cluster!.etcdctl("member", "add", added.name, `--peer-urls=${added.peerUrl}`),
  );
  await waitForProgress();
  await cluster.start(added, printedEnvironment(output));
  await waitForProgress();
  await Promise.all(servers.map((server) => server.stopWriting()));

  const { kvs, header } = await servers[0].client.call(methods.range, prefix, { timeoutMs: 30_000 });
  for (const server of servers) {
    await eventually("the watch has received every event", async () =>
      expect(server.seenRevision).toBe(header!.revision),
    );
    expect(server.violations).toEqual([]);
  }
  let surplus = 0;
  for (const { key, value, version } of kvs) {
    const name = Buffer.from(key).toString();
    const acknowledged = servers.reduce((sum, { updated }) => sum + (updated.get(name) ?? 0), 0);
    const applied = Number(Buffer.from(value).toString());
    expect(applied).toBeGreaterThanOrEqual(acknowledged);
    expect(Number(version)).toBe(applied);
    surplus += applied - acknowledged;
  }
  expect(surplus).toBeLessThanOrEqual(servers.reduce((sum, { unknown }) => sum + unknown, 0));
  await cluster.expectEqual();
});
