/**
 * `RangeStream` of our member beside that of Go's etcd 3.7: the same contents, the same requests, and equal answers message by message
 * (small pairs: ours makes smaller messages of large ones), which together are what `Range` answers.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import type { Client } from "../../src/client/tools/client.ts";
import { ClientError } from "../../src/client/client-error.ts";
import { methods } from "../../src/client/methods.ts";
import type { RangeRequest, RangeResponse } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, connect, put } from "../support/client.ts";
import { patienceMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { goEtcd, theGoEtcd, titleFor } from "./go-etcd.ts";

const within = { timeoutMs: patienceMs };
const all = { key: bytes("k"), rangeEnd: bytes("l") };
const keyCount = 100;
/** What was written then is compacted. */
const compactedAt = 50n;

interface Outcome {
  readonly messages: readonly Partial<RangeResponse>[];
  readonly error: readonly [number, string] | undefined;
}

/** All messages, without the ids of member and cluster, and how the stream ended. */
async function stream(client: Client, fields: Partial<RangeRequest>): Promise<Outcome> {
  const messages: Partial<RangeResponse>[] = [];
  try {
    const answers = await client.open(methods.rangeStream, within);
    answers.send(fields).catch(() => undefined);
    answers.halfClose();
    for await (const { rangeResponse } of answers) messages.push(withoutIds(rangeResponse!));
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

function whole({ messages }: Outcome): Partial<RangeResponse> {
  return { ...messages.at(-1), kvs: messages.flatMap(({ kvs = [] }) => kvs) };
}

const served: Record<string, Partial<RangeRequest>> = {
  "a prefix": all,
  "with a limit within the range": { ...all, limit: 25n },
  "with a limit of all": { ...all, limit: BigInt(keyCount) },
  "with a limit above it": { ...all, limit: 1000n },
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

const refused: Record<string, Partial<RangeRequest>> = {
  "no key": {},
  "an unknown order": { ...all, sortOrder: 9 as never },
  "an unknown target": { ...all, sortTarget: 9 as never },
  "descending keys": { ...all, sortOrder: 2 },
  "ascending values": { ...all, sortOrder: 1, sortTarget: 4 },
  "a bound": { ...all, minModRevision: 3n },
  "order before bounds": { ...all, sortOrder: 2, maxCreateRevision: 3n },
  "a compacted revision": { ...all, revision: 20n },
  "a compacted revision, counted": { ...all, revision: 20n, countOnly: true },
  "a future revision": { ...all, revision: 5000n },
};

describe.skipIf(goEtcd("3.7") === undefined)(titleFor("3.7", "RangeStream"), () => {
  const folder = temporaryFolder();
  const servers: ServerProcess[] = [];
  const clients: Client[] = [];

  beforeAll(async () => {
    for (const [name, command] of Object.entries({ ours: undefined, go: theGoEtcd("3.7").etcd })) {
      const server = await ServerProcess.start({
        dataDir: join(folder, name),
        ...(command === undefined ? {} : { command }),
      });
      servers.push(server);
      const client = connect(server.endpoint);
      clients.push(client);
      for (let index = 0; index < keyCount; index++) await put(client, `k${String(index).padStart(3, "0")}`, "value");
      await client.call(methods.deleteRange, { key: bytes("k03"), rangeEnd: bytes("k035") }, within);
      for (let index = 30; index < 35; index++) await put(client, `k0${index}`, "again");
      await client.call(methods.compact, { revision: compactedAt, physical: true }, within);
    }
  });

  afterAll(async () => {
    for (const client of clients) client.close();
    for (const server of servers) await server.stop();
    removeFolder(folder);
  });

  test.each(Object.entries(served))("%s is answered with equal messages", async (_name, fields) => {
    const [ours, theirs] = await Promise.all(clients.map((client) => stream(client, fields)));
    expect(ours.error).toBeUndefined();
    expect(ours).toEqual(theirs);
    expect(whole(ours)).toEqual(withoutIds(await clients[0].call(methods.range, fields, within)));
  });

  test.each(Object.entries(refused))("%s is refused with equal words", async (_name, fields) => {
    const [ours, theirs] = await Promise.all(clients.map((client) => stream(client, fields)));
    expect(ours.error).toBeDefined();
    expect(ours).toEqual(theirs);
  });
});
