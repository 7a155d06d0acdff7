/**
 * Compares `RangeStream` with upstream etcd 3.7 message by message, on the same data and requests. Merged, the messages
 * must equal the `Range` response. The values are small, because quorate splits large values into smaller messages than
 * upstream.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { methods } from "../../src/client/methods.ts";
import type { RangeRequest, RangeResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put } from "../support/client.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const callOptions = { timeoutMs: defaultTimeoutMs };
const all = { key: bytes("k"), rangeEnd: bytes("l") };
const keyCount = 100;
/** The compact revision. */
const compactedAt = 50n;

interface Outcome {
  readonly messages: readonly Partial<RangeResponse>[];
  readonly error: readonly [number, string] | undefined;
}

/** All messages, without member and cluster IDs, and the stream's error, if any. */
async function stream(client: Client, fields: Partial<RangeRequest>): Promise<Outcome> {
  const messages: Partial<RangeResponse>[] = [];
  try {
    const responses = await client.open(methods.rangeStream, callOptions);
    responses.send(fields).catch(() => undefined);
    responses.halfClose();
    for await (const { rangeResponse } of responses) messages.push(withoutIds(rangeResponse!));
    return { messages, error: undefined };
  } catch (error) {
    if (!(error instanceof ClientError)) throw error;
    return { messages, error: [error.code, error.message] };
  }
}

function withoutIds({ header, ...rest }: RangeResponse): Partial<RangeResponse> {
  if (header === undefined) return rest;
  expect([header.clusterId, header.memberId]).not.toContain(0n);
  return { ...rest, header: { ...header, clusterId: 0n, memberId: 0n } };
}

function merge({ messages }: Outcome): Partial<RangeResponse> {
  return { ...messages.at(-1), kvs: messages.flatMap(({ kvs = [] }) => kvs) };
}

const validRequests: Record<string, Partial<RangeRequest>> = {
  "a prefix": all,
  "with a limit within the range": { ...all, limit: 25n },
  "with a limit equal to the key count": { ...all, limit: BigInt(keyCount) },
  "with a limit above the key count": { ...all, limit: 1000n },
  "with a limit of 5": { ...all, limit: 5n },
  "keys only": { ...all, keysOnly: true },
  "the count": { ...all, countOnly: true, limit: 3n },
  "an earlier revision": { ...all, revision: 70n },
  "the revision of the compaction, serializable": { ...all, revision: compactedAt, serializable: true },
  "one key": { key: bytes("k007") },
  "no key": { key: bytes("none") },
  "an empty range": { key: bytes("x"), rangeEnd: bytes("y") },
  "a range that ends before it begins": { key: bytes("l"), rangeEnd: bytes("k") },
  "everything from a key on": { key: bytes("k050"), rangeEnd: Uint8Array.of(0) },
  "ascending keys": { ...all, sortOrder: 1 },
};

const invalidRequests: Record<string, Partial<RangeRequest>> = {
  "no key": {},
  "an unknown order": { ...all, sortOrder: 9 as never },
  "an unknown target": { ...all, sortTarget: 9 as never },
  "descending keys": { ...all, sortOrder: 2 },
  "ascending values": { ...all, sortOrder: 1, sortTarget: 4 },
  "a revision filter": { ...all, minModRevision: 3n },
  "a sort order and a revision filter": { ...all, sortOrder: 2, maxCreateRevision: 3n },
  "a compacted revision": { ...all, revision: 20n },
  "a compacted revision, counted": { ...all, revision: 20n, countOnly: true },
  "a future revision": { ...all, revision: 5000n },
};

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "RangeStream"), () => {
  const folder = temporaryFolder();
  const servers: ServerProcess[] = [];
  const clients: Client[] = [];

  beforeAll(async () => {
    for (const [name, command] of Object.entries({ quorate: undefined, upstream: requireUpstreamEtcd("3.7").etcd })) {
      const server = await ServerProcess.start({
        dataDir: join(folder, name),
        ...(command === undefined ? {} : { command }),
      });
      servers.push(server);
      const client = connect(server.endpoint);
      clients.push(client);
      for (let index = 0; index < keyCount; index++) await put(client, `k${String(index).padStart(3, "0")}`, "value");
      await client.call(methods.deleteRange, { key: bytes("k03"), rangeEnd: bytes("k035") }, callOptions);
      for (let index = 30; index < 35; index++) await put(client, `k0${index}`, "again");
      await client.call(methods.compact, { revision: compactedAt, physical: true }, callOptions);
    }
  });

  afterAll(async () => {
    for (const client of clients) client.close();
    for (const server of servers) await server.stop();
    removeFolder(folder);
  });

  test.each(Object.entries(validRequests))("%s: the messages are equal", async (_name, fields) => {
    const [quorate, upstream] = await Promise.all(clients.map((client) => stream(client, fields)));
    expect(quorate.error).toBeUndefined();
    expect(quorate).toEqual(upstream);
    expect(merge(quorate)).toEqual(withoutIds(await clients[0].call(methods.range, fields, callOptions)));
  });

  test.each(Object.entries(invalidRequests))("%s: the errors are equal", async (_name, fields) => {
    const [quorate, upstream] = await Promise.all(clients.map((client) => stream(client, fields)));
    expect(quorate.error).toBeDefined();
    expect(quorate).toEqual(upstream);
  });
});
