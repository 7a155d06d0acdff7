/**
 * Opens databases written by etcd (test/fixtures/data-dirs) as a store. The revision, HashKV and the keyspace at
 * several revisions, the whole history with previous pairs, and the leases must match what etcd reported for them.
 *
 * Covers only directories whose member had committed everything to its database. The rest need WAL replay, and
 * therefore a whole member.
 */
import { createHash } from "node:crypto";
import { join } from "node:path";
import { afterAll, beforeAll, expect, test } from "vitest";
import { everyNth } from "../../test/support/counts.ts";
import { historyOf } from "../../test/support/history.ts";
import { runToCompletion } from "../base/steps.ts";
import { fixtureText, removeDirectory, temporaryDirectory, unpackFixture } from "../../test/support/fixture.ts";
import { base64, rangeRequest } from "../../test/support/kv-json.ts";
import { Lessor } from "../lease/lessor.ts";
import { createNodePlatform, createStderrLogger } from "../platform/node/index.ts";
import { Backend } from "../storage/backend/backend.ts";
import { EtcdError } from "../wire/errors.ts";
import { Store } from "./store.ts";
import { PairReader } from "./stored-pair.ts";

interface HashResponse {
  readonly revision: number;
  readonly code?: number;
  readonly hash?: number;
  readonly compact_revision?: string;
}

interface Keyspace {
  readonly revision?: number;
  readonly code?: number;
  readonly dump_sha256: string;
}

interface RecordedState {
  readonly revision: number;
  readonly compact_revision: number;
  readonly hashkv: readonly HashResponse[];
  readonly keyspace: Keyspace;
  readonly keyspace_at: readonly Keyspace[];
  readonly history: { readonly from: number; readonly events: number; readonly sha256: string };
  readonly leases: readonly { readonly id: string; readonly granted_ttl: string; readonly keys: readonly string[] }[];
}

let work = "";

beforeAll(() => {
  work = temporaryDirectory();
});

afterAll(() => removeDirectory(work));

function openBackend(path: string): Promise<Backend> {
  const { disk, clock, log } = createNodePlatform({ log: createStderrLogger("error") });
  return Backend.open(disk, clock, log, path);
}

const sha256 = (text: string): string => createHash("sha256").update(text).digest("hex");

/** Formats a pair as one line of the fixtures' keyspace dump. */
function dumpPair(stored: Uint8Array): Record<string, unknown> {
  const pair = new PairReader().read(stored);
  const fields = {
    key: base64(pair.key),
    create_revision: `${pair.createRevision}`,
    mod_revision: `${pair.modRevision}`,
    version: `${pair.version}`,
    lease: `${pair.lease}`,
  };
  if (pair.value.length <= 1024) return { ...fields, value: base64(pair.value) };
  const digest = createHash("sha256").update(pair.value).digest("hex");
  return { ...fields, value_sha256: digest, value_len: pair.value.length };
}

function keyspaceHash(store: Store, revision: number): string {
  const request = { ...rangeRequest({ key: "AA==", range_end: "AA==" }), revision };
  return sha256(
    store
      .range(request)
      .response.kvs.map((kv) => `${JSON.stringify(dumpPair(kv))}\n`)
      .join(""),
  );
}

function historyHash(store: Store, from: number): string {
  let lines = "";
  for (const [change, previous] of historyOf(store, from)) {
    const prev = previous === undefined ? null : dumpPair(previous);
    lines += `${JSON.stringify({ type: change.kind.toUpperCase(), kv: dumpPair(change.kv), prev })}\n`;
  }
  return sha256(lines);
}

function hashResponse(store: Store, revision: number): HashResponse {
  try {
    const job = store.hashKv(revision);
    while (!job.step(100));
    const { hash, compactRevision } = job.result;
    return { revision, hash, compact_revision: `${compactRevision}` };
  } catch (error) {
    if (error instanceof EtcdError) return { revision, code: error.code };
    throw error;
  }
}

const committed = [
  "random-2000",
  "random-compacted",
  "many-leases",
  "lease-checkpoint",
  "raft-snapshots",
  "wal-segments",
  "restored",
  "member-churn",
];

test.each(everyNth(3, committed))("the database of %s has the contents that etcd reported", async (name) => {
  const directory = join(work, name);
  unpackFixture(`data-dirs/${name}/data.tar.gz`, directory);
  const backend = await openBackend(join(directory, "data/member/snap/db"));
  const lessor = Lessor.open(backend, { minTtlSeconds: 2, persistCheckpoints: false });
  const store = Store.open(backend, lessor);
  while (store.stepCompaction(100) !== "idle");
  const { expect: expected } = JSON.parse(fixtureText(`data-dirs/${name}/expected.json`)) as {
    expect: { shows: RecordedState };
  };
  const { shows } = expected;

  expect(store.currentRevision).toBe(shows.revision);
  expect(store.compactRevision).toBe(shows.compact_revision);
  for (const recorded of shows.hashkv) {
    const { revision, code, hash, compact_revision } = recorded;
    const expectedHash =
      code === undefined ? { revision, hash, compact_revision: compact_revision ?? "0" } : { revision, code };
    expect(hashResponse(store, revision)).toEqual(expectedHash);
  }
  for (const keyspace of [shows.keyspace, ...shows.keyspace_at]) {
    if (keyspace.code === undefined) expect(keyspaceHash(store, keyspace.revision ?? 0)).toBe(keyspace.dump_sha256);
  }
  expect(historyHash(store, shows.history.from)).toBe(shows.history.sha256);
  const leases = runToCompletion(lessor.leaseIds()).map((id) => ({
    id: `${id}`,
    granted_ttl: `${lessor.lookup(id)?.ttlSeconds}`,
    keys: runToCompletion(lessor.keysOf(id)).map(base64).sort(),
  }));
  const byId = (a: { id: string }, b: { id: string }): number => (BigInt(a.id) < BigInt(b.id) ? -1 : 1);
  expect(leases.sort(byId)).toEqual(
    shows.leases.map((lease) => ({ ...lease, keys: [...lease.keys].sort() })).sort(byId),
  );
  await backend.close();
  removeDirectory(directory);
});
