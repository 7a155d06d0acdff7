/**
 * Durability as a real client sees it: etcd3 (grpc-js) writes at full speed and the member is killed at varying times.
 * After the restart every acknowledged write is present, and no write that was never sent.
 */
import { Etcd3 } from "etcd3";
import { afterAll, beforeAll, expect, test } from "vitest";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";

const rounds = 20;
const writers = 20;

let folder: string;

beforeAll(() => {
  folder = temporaryFolder();
});

afterAll(() => removeFolder(folder));

/** A writer's key, and the last counter values that were acknowledged and sent. */
interface Writer {
  readonly key: string;
  acknowledged: number;
  sent: number;
}

test(`every acknowledged write survives ${rounds} rounds of kill -9 under load`, async () => {
  const all: Writer[] = Array.from({ length: writers }, (_, index) => ({
    key: `writer/${index}`,
    acknowledged: 0,
    sent: 0,
  }));
  for (let round = 0; round < rounds; round++) {
    const server = await ServerProcess.start({
      dataDir: `${folder}/data`,
      args: ["--snapshot-count=500"],
      env: { ETCD_VERIFY: "all" },
    });
    const client = new Etcd3({ hosts: server.endpoint, dialTimeout: 5_000 });
    const found = await client.getAll().prefix("writer/").strings();
    for (const { key, acknowledged, sent } of all) {
      const value = Number(found[key] ?? 0);
      expect(value, `${key} after kill ${round}`).toBeGreaterThanOrEqual(acknowledged);
      expect(value, `${key} after kill ${round}`).toBeLessThanOrEqual(sent);
    }
    const before = total(all);
    const loads = Promise.all(all.map((writer) => write(client, writer, server)));
    // Vary the moment so that the kill hits different steps of the server, but always kill under load.
    const target = before + 100 + round * 37;
    try {
      await Promise.race([loads, waitUntil(() => server.child.killed || total(all) >= target)]);
    } finally {
      await server.kill();
    }
    await loads;
    client.close();
    expect(total(all), `writes before kill ${round}`).toBeGreaterThanOrEqual(target);
  }
});

function total(all: readonly Writer[]): number {
  return all.reduce((sum, { acknowledged }) => sum + acknowledged, 0);
}

/** Increments the counter until the server is killed. */
async function write(client: Etcd3, writer: Writer, server: ServerProcess): Promise<void> {
  try {
    for (;;) {
      writer.sent++;
      await client.put(writer.key).value(writer.sent);
      writer.acknowledged = writer.sent;
    }
  } catch (error) {
    // A write may time out on a slow disk.
    if (!server.child.killed && !String(error).includes("request timed out")) throw error;
    // The outcome of this write is unknown, which the check allows for.
  }
}

async function waitUntil(condition: () => boolean): Promise<void> {
  while (!condition()) await new Promise((resolve) => setImmediate(resolve));
}
