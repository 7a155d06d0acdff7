/**
 * Crosses each misbehaviour with each kind of stream, with and without a memory limit, while a healthy client works and a
 * writer overwrites more than the quota.
 *
 * By default, all cells of a memory limit share one member. With `QUORATE_STALLS=each`, every cell instead gets its own cluster of
 * three members with mutual TLS; select cells with `-t`.
 */
import type { Socket } from "node:net";
import { expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { methods } from "../../src/client/methods.ts";
import { LockRequest, LockResponse } from "../../src/wire/gen/v3lockpb/v3lock.ts";
import { put } from "../support/client.ts";
import { eventually } from "../support/eventually.ts";
import { currentPartOf } from "../support/parts.ts";
import { defaultTimeoutMs } from "../support/process.ts";
import { clientOf, HealthyClient } from "./healthy-client.ts";
import { type Member, withMembers } from "./members.ts";
import {
  type ClientKind,
  clientKinds,
  type ClientGroup,
  heldLock,
  misbehave,
  sharedLease,
} from "./misbehaving-clients.ts";
import { MisbehavingPeer } from "./misbehaving-peer.ts";
import { type Misbehaviour, misbehaviours } from "./misbehaviour.ts";

interface Cell {
  readonly kind: ClientKind | "peer";
  readonly misbehaviour: Misbehaviour;
}

const cells: Cell[] = [...clientKinds, "peer" as const].flatMap((kind) =>
  misbehaviours.map((misbehaviour) => ({ kind, misbehaviour })),
);

/** The limit is soft: here every part of the budget is full at once. Without a limit, the parts add up to more than a GiB. */
const limits = [
  { limit: "256MiB", peakMiB: 384 },
  { limit: "off", peakMiB: 1024 },
];

const keyCount = 100;
const valueBytes = 100_000;
const writesPerRound = 20;
const quotaBytes = 64 << 20;
/** The writes after the first wave of misbehaving clients add up to the quota. */
const waves = 2;
const roundsPerWave = Math.ceil(quotaBytes / valueBytes / writesPerRound / waves);
/** Above the size that is reserved for every stream. */
const healthyValueBytes = 30_000;

const flags = [
  `--quota-backend-bytes=${quotaBytes}`,
  "--unsafe-no-fsync",
  "--election-timeout=5000",
  `--max-learners=${misbehaviours.length}`,
  // Frequent snapshots make a stalled peer need a snapshot soon.
  "--snapshot-count=100",
  "--snapshot-catchup-entries=50",
];

if (process.env["QUORATE_STALLS"] === "each") {
  const table = cells.flatMap((cell) => limits.map((limit) => ({ ...cell, ...limit })));
  test.each(currentPartOf(table))("$kind $misbehaviour, memory limit $limit", ({ limit, peakMiB, ...cell }) =>
    withMembers(3, [...flags, `--quorate-memory-limit=${limit}`], (members) => run(members, [cell], 6, peakMiB)),
  );
} else {
  test.each(limits)("all cells concurrently, memory limit $limit", ({ limit, peakMiB }) =>
    withMembers(1, [...flags, `--quorate-memory-limit=${limit}`], (members) => run(members, cells, 1, peakMiB)),
  );
}

/** @param scale - multiplies the connections. */
function clientGroupOf(kind: ClientKind, misbehaviour: Misbehaviour, scale: number): ClientGroup {
  const isHttp1 = kind === "gateway" || kind === "WebSocket";
  if (misbehaviour === "cancels in bulk")
    return { kind, misbehaviour, connections: scale * (isHttp1 ? 15 : 1), streams: 300 };
  const isWatch = kind === "Watch" && misbehaviour !== "sends half a request";
  return { kind, misbehaviour, connections: scale * (isHttp1 ? 9 : isWatch ? 12 : 2), streams: 4 };
}

async function run(members: readonly Member[], chosen: readonly Cell[], scale: number, peakMiB: number): Promise<void> {
  const [leader] = members;
  const healthy = await HealthyClient.connect(leader.clients);
  const writer = clientOf(leader.clients);
  const peers = chosen.flatMap(({ kind, misbehaviour }) =>
    kind === "peer" ? new MisbehavingPeer(leader.peers, misbehaviour) : [],
  );
  const sockets: Socket[] = [];
  const closeMisbehaving = (): void => {
    for (const socket of sockets) socket.destroy();
    for (const peer of peers) peer.close();
  };
  try {
    await prepare(writer);
    // The last response may stay charged to its connection until the next check.
    const before = { ...(await heldResources(leader)), clientBytes: 0 };
    for (const peer of peers) await peer.join(writer);
    let written = 0;
    const round = async (): Promise<void> => {
      await healthy.round(healthyValueBytes, defaultTimeoutMs / 2);
      await overwrite(writer, written, writesPerRound);
      written += writesPerRound;
      expect((await fetch(`${leader.metricsUrl}/readyz`)).status).toBe(200);
    };
    for (let wave = 0; wave < waves; wave++) {
      const opening = chosen.map(async ({ kind, misbehaviour }) => {
        if (kind !== "peer")
          sockets.push(...(await misbehave(leader.clients, clientGroupOf(kind, misbehaviour, scale))));
      });
      await Promise.all([...opening, ...peers.map((peer) => peer.misbehave()), round()]);
      for (let count = 0; count < roundsPerWave; count++) await round();
    }
    await eventually("every peer has been sent a snapshot", async () => {
      if (peers.every(({ snapshots }) => snapshots > 0)) return true;
      return round().then(() => false);
    });
    const newcomer = await HealthyClient.connect(leader.clients);
    await newcomer.round(healthyValueBytes, defaultTimeoutMs / 2).finally(() => newcomer.client.close());

    for (const member of members) {
      expect(member.peakMiB).toBeLessThan(peakMiB);
      expect(await member.metric("etcd_mvcc_db_total_size_in_bytes")).toBeLessThan(quotaBytes);
    }
    expect(await leader.metric("etcd_server_is_leader")).toBe(1);
    closeMisbehaving();
    // The server notices that a watch's client has disconnected only when it next sends.
    await overwrite(writer, 0, writesPerRound);
    await expect.poll(() => heldResources(leader), { timeout: defaultTimeoutMs / 2 }).toEqual(before);
  } finally {
    closeMisbehaving();
    healthy.client.close();
    writer.close();
  }
}

/** Creates the keys, the lease and the lock that the misbehaving clients use. */
async function prepare(client: Client): Promise<void> {
  await overwrite(client, 0, keyCount);
  await client.call(methods.leaseGrant, { ID: sharedLease, TTL: 600n });
  const { ID: lease } = await client.call(methods.leaseGrant, { TTL: 600n });
  const lock = { path: heldLock.path, request: LockRequest, response: LockResponse, repeatable: false };
  await client.call(lock, { name: heldLock.name, lease });
}

/** Compacts afterwards, so only a pinned view makes the database grow. */
async function overwrite(client: Client, first: number, count: number): Promise<void> {
  const value = Buffer.alloc(valueBytes, first);
  const puts = Array.from({ length: count }, (_, index) => put(client, `/k/${(first + index) % keyCount}`, value));
  const revision = BigInt(Math.max(...(await Promise.all(puts))));
  await client.call(methods.compact, { revision, physical: true }, { timeoutMs: defaultTimeoutMs });
}

/** The resources that the server must release after the misbehaving clients disconnect. */
async function heldResources(member: Member): Promise<Record<string, number>> {
  return {
    watchStreams: await member.metric("etcd_debugging_mvcc_watch_stream_total"),
    views: await member.metric("etcd_mvcc_db_open_read_transactions"),
    clientBytes: await member.metric("quorate_client_held_bytes"),
  };
}
