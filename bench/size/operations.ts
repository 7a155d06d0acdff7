/** The client's side of each measured operation. */
import assert from "node:assert/strict";
import { setTimeout as sleep } from "node:timers/promises";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { RangeRequest, TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { callOptions } from "../database.ts";
import type { RawClient } from "../raw-client.ts";
import type { Member } from "./member.ts";
import { type Objects, resources } from "./objects.ts";

/** As the watch cache of the Kubernetes API server. */
const pageObjects = 10_000;
const putsPerTxn = 16;
const writers = 4;
const steadyUpdatesPerSecond = 200;

/** Lists each resource in pages at one revision. Responses are not decoded, so that they do not delay the probe. */
export async function list(raw: RawClient, objects: Objects, revision: bigint): Promise<void> {
  for (const [order, resource] of resources.entries()) {
    const rangeEnd = Buffer.from(`/registry/${resource}0`);
    for (let from = 0; from < objects.perResource; from += pageObjects) {
      const key = objects.key(order * objects.perResource + from);
      const request = RangeRequest.create({ key, rangeEnd, revision, limit: BigInt(pageObjects) });
      const bytes = await call(raw, "Range", RangeRequest.encode(request).finish());
      assert(bytes > Math.min(pageObjects, objects.perResource - from) * objects.valueBytesMin, "a page is incomplete");
    }
  }
}

/** Performs the updates `[from, to)`. */
export async function update(raw: RawClient, objects: Objects, from: number, to: number): Promise<void> {
  let next = from;
  const write = async (): Promise<void> => {
    while (next < to) {
      const length = Math.min(putsPerTxn, to - next);
      const indexes = new Set(Array.from({ length }, () => objects.updatedAt(next++)));
      const success = [...indexes].map((at) => ({
        requestPut: { key: objects.key(at), value: objects.value(at), lease: objects.lease(at) },
      }));
      await call(raw, "Txn", TxnRequest.encode(TxnRequest.fromPartial({ success })).finish());
    }
  };
  await Promise.all(Array.from({ length: writers }, write));
}

/** Updates single objects at a steady rate until `operation` ends. */
export async function underLoad(raw: RawClient, objects: Objects, operation: () => Promise<void>): Promise<void> {
  let isDone = false;
  const write = async (): Promise<void> => {
    const started = performance.now();
    for (let order = 0; !isDone; order++) {
      await update(raw, objects, order, order + 1);
      const aheadMs = started + (order * 1000) / steadyUpdatesPerSecond - performance.now();
      if (aheadMs > 0) await sleep(aheadMs);
    }
  };
  await Promise.all([write(), operation().finally(() => (isDone = true))]);
}

/** Adds `joiner` as a learner, starts it, and waits until it has caught up with the leader. */
export async function join(client: Client, leader: Member, joiner: Member, joinerClient: Client): Promise<void> {
  await client.call(methods.memberAdd, { peerURLs: [joiner.peerUrl], isLearner: true }, callOptions);
  await joiner.start([leader]);
  await catchUp(joinerClient, client);
}

/** Waits until `follower` has applied what `other` has committed now. */
export async function catchUp(follower: Client, other: Client): Promise<void> {
  const { raftIndex } = await other.call(methods.status, {}, callOptions);
  while ((await follower.call(methods.status, {}, callOptions)).raftAppliedIndex < raftIndex) await sleep(100);
}

export async function receiveSnapshot(client: Client): Promise<void> {
  const stream = await client.open(methods.snapshot, callOptions);
  await stream.send({});
  stream.halfClose();
  for await (const _ of stream);
}

/** @throws unless the member holds every object. */
export async function checkCount(client: Client, objects: Objects): Promise<void> {
  const range = { key: Buffer.from("/registry/"), rangeEnd: Buffer.from("/registry0") };
  const { count } = await client.call(methods.range, { ...range, countOnly: true, serializable: true }, callOptions);
  assert.equal(Number(count), objects.count);
}

/** @returns the size of the response. */
export function call(raw: RawClient, method: string, request: Uint8Array): Promise<number> {
  return new Promise((resolve, reject) => {
    const failed = (status: string): void => reject(new Error(`${method} failed with status ${status}`));
    raw.unary(`/etcdserverpb.KV/${method}`, request, resolve, failed);
  });
}
