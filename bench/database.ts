/** Fills, compacts and defragments the database of a running member. */
import { setTimeout as sleep } from "node:timers/promises";
import { ClientError } from "../src/client/client-error.ts";
import { methods } from "../src/client/methods.ts";
import type { Client } from "../src/client/tools/client.ts";
import { reasons } from "../src/wire/errors.ts";
import { keyOf } from "./requests.ts";

export const callOptions = { timeoutMs: 1_800_000 };
const retryPauseMs = 100;

/** Runs `task` for each index, `streams` at a time. */
export async function forEach(
  count: number,
  streams: number,
  task: (index: number) => Promise<unknown>,
): Promise<void> {
  let next = 0;
  const run = async (): Promise<void> => {
    while (next < count) await task(next++);
  };
  await Promise.all(Array.from({ length: streams }, run));
}

interface Fill {
  readonly puts: number;
  /** The puts cycle through this many keys. Default: one key per put. */
  readonly keys?: number;
  readonly valueBytes: number;
  readonly streams: number;
}

/** @returns how often a put was retried: a member rejects writes while its backend commits lag too far behind. */
export async function fill(client: Client, { puts, keys = puts, valueBytes, streams }: Fill): Promise<number> {
  let rejections = 0;
  await forEach(puts, streams, async (index) => {
    const pair = { key: keyOf(index % keys), value: Buffer.alloc(valueBytes, `${index} `) };
    for (;;) {
      try {
        return await client.call(methods.put, pair, callOptions);
      } catch (error) {
        if (!(error instanceof ClientError) || error.description !== reasons.tooManyRequests.message) throw error;
        rejections++;
        await sleep(retryPauseMs);
      }
    }
  });
  return rejections;
}

export async function currentRevision(client: Client): Promise<bigint> {
  const { header } = await client.call(methods.range, { key: Buffer.from("/") }, callOptions);
  return header?.revision ?? 0n;
}

/** Resolves when the obsolete revisions are deleted. */
export async function compact(client: Client): Promise<void> {
  await client.call(methods.compact, { revision: await currentRevision(client), physical: true }, callOptions);
}

export async function defragment(client: Client): Promise<void> {
  await client.call(methods.defragment, {}, callOptions);
}
