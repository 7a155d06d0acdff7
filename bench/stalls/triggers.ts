/** Clients and disks that stop without failing. Each trigger is compared with its own background load. */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { connect } from "../../src/client/api/index.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { type ClientGroup, misbehave } from "../../test/stalls/misbehaving-clients.ts";
import { dial, untilEvent } from "../../test/stalls/target.ts";
import { preface, settings } from "../../test/support/raw-http2.ts";
import type { SlowFile } from "../../test/support/slow-file.ts";
import type { RunningCluster } from "../cluster.ts";
import { Connection } from "./connection.ts";
import { allKeys, type Dataset, keyAt } from "./datasets.ts";

export interface TriggerContext {
  readonly cluster: RunningCluster;
  readonly leader: Connection;
  /** The healthy client's connection. */
  readonly shared: Client;
  /** The leader's database, with `slowsDisk`. */
  readonly disk: SlowFile;
  /** Aborted when the measurement ends. */
  readonly signal: AbortSignal;
  /** Registers a cleanup function that runs when the cluster stops. */
  readonly defer: (close: () => unknown) => void;
}

interface Scenario {
  /** One step of the background load, which is repeated with and without the trigger. */
  readonly load?: (step: number) => Promise<unknown>;
  /** Replaces the healthy client's round. */
  round?(): Promise<unknown>;
  /** The measurement starts with this call, and lasts at least until it resolves. */
  trigger(): Promise<unknown>;
}

export interface Trigger {
  readonly dataset?: readonly [Dataset, keys: number];
  /** As `GOMEMLIMIT`, which both servers read. */
  readonly memoryLimit?: string;
  readonly fileLimit?: number;
  readonly quotaBytes?: number;
  readonly slowsDisk?: boolean;
  readonly prepare: (context: TriggerContext) => Scenario | Promise<Scenario>;
}

/** 80 MB: more than a member's own page cache. */
const scatteredKeys = 20_000;
const scattered = ["scattered-values", scatteredKeys] as const;
const listKeys = 500;

export const triggers: Readonly<Record<string, Trigger>> = {
  "frozen-watchers": frozenWatchers(300),
  "frozen-watchers-limited": { ...frozenWatchers(40), memoryLimit: "128MiB" },
  "unread-watches": {
    async prepare({ cluster, leader, defer }) {
      const client = await connect({ endpoints: `127.0.0.1:${cluster.ports[0]}` });
      defer(() => client.close());
      const live = await client.watch("small");
      return {
        load: (step) => pacedPut(leader, step % 12, 1_000_000, 200),
        round: () => Promise.all([client.put("small", "v"), live.next()]),
        trigger: () => Promise.all(Array.from({ length: 16 }, () => client.watch({ prefix: "/k/" }))),
      };
    },
  },
  "unread-range": {
    quotaBytes: 35_000_000,
    async prepare(context) {
      const { leader } = context;
      for (let index = 0; index < 100; index++) await pacedPut(leader, index, 100_000, 0);
      return {
        async load(step) {
          const puts = Array.from({ length: 10 }, (_, index) =>
            pacedPut(leader, (10 * step + index) % 100, 100_000, 50),
          );
          const revision = (await Promise.all(puts)).reduce((one, other) => (one > other ? one : other));
          await leader.call(methods.compact, { revision, physical: true });
        },
        trigger: () =>
          openMisbehavingClients(context, { kind: "Range", misbehaviour: "never reads", connections: 1, streams: 1 }),
      };
    },
  },
  "hung-read": {
    dataset: scattered,
    slowsDisk: true,
    async prepare({ leader, disk }) {
      await disk.evict();
      return {
        async trigger() {
          await disk.set({ nextReadMs: 4000 });
          for (let index = 0; !disk.hasHung; index++) {
            if (index === scatteredKeys) throw new Error("no read reached the disk");
            await leader.call(methods.range, { key: keyAt(index) });
          }
        },
      };
    },
  },
  "cold-lists": {
    dataset: scattered,
    slowsDisk: true,
    prepare: ({ leader, disk }) => ({
      async load(step) {
        const key = keyAt((step * listKeys) % scatteredKeys);
        await leader.call(methods.range, { ...allKeys, key, limit: BigInt(listKeys) });
        await sleep(100);
      },
      trigger: () => disk.set({ readMs: 10 }).then(() => disk.evict()),
    }),
  },
  "follower-defragments": {
    dataset: scattered,
    memoryLimit: "256MiB",
    prepare: ({ cluster, leader, signal, defer }) => ({
      load: (step) => pacedPut(leader, step % 10, 500_000, 10),
      async trigger() {
        const follower = new Connection(cluster.ports[1]);
        defer(() => follower.close());
        while (!signal.aborted) await follower.call(methods.defragment, {});
      },
    }),
  },
  "leaked-connections": {
    fileLimit: 1024,
    prepare: ({ cluster, defer }) => ({
      async trigger() {
        for (let count = 0; count < 1200; count++) {
          const socket = dial({ port: cluster.ports[0] }, "h2").resume();
          defer(() => socket.destroy());
          socket.write(Buffer.concat([preface, settings()]));
          await untilEvent(socket, "connect");
        }
      },
    }),
  },
  "cancelled-reads": {
    prepare: ({ shared }) => ({
      /** In batches, so that this process does not delay the healthy client itself. */
      async trigger() {
        for (let batch = 0; batch < 300; batch++) {
          const cancel = new AbortController();
          const { signal } = cancel;
          setMaxListeners(0, signal);
          const reads = Array.from({ length: 100 }, () => shared.call(methods.range, { key: keyAt(0) }, { signal }));
          setImmediate(() => cancel.abort());
          await Promise.allSettled(reads);
        }
      },
    }),
  },
};

function frozenWatchers(connections: number): Trigger {
  return {
    prepare: (context) => ({
      load: () => pacedPut(context.leader, 0, 50_000, 20),
      trigger: () =>
        openMisbehavingClients(context, { kind: "Watch", misbehaviour: "never reads", connections, streams: 1 }),
    }),
  };
}

async function openMisbehavingClients({ cluster, defer }: TriggerContext, clients: ClientGroup): Promise<void> {
  const sockets = await misbehave({ port: cluster.ports[0] }, clients);
  for (const socket of sockets) defer(() => socket.destroy());
}

/** @returns the revision. */
async function pacedPut(leader: Connection, index: number, bytes: number, pauseMs: number): Promise<bigint> {
  const response = await leader.call(methods.put, { key: keyAt(index), value: Buffer.alloc(bytes) });
  await sleep(pauseMs);
  return response().header?.revision ?? 0n;
}
