/** Each defragmentation replaces the database file, with its caches and readers. Nothing of the old ones may stay. */
import { readdirSync } from "node:fs";
import { expect, onTestFinished, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import type { Client } from "../../src/client/tools/client.ts";
import { WatchCreateRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { connect, put } from "../support/client.ts";
import { removeFolder, temporaryFolder } from "../support/process.ts";
import { ProbedServer } from "./probed-server.ts";

const keys = { key: Buffer.from("k/"), rangeEnd: Buffer.from("k0") };
const warmUpRounds = 10;
const rounds = 40;
/** For the mean of the rounds. V8 is still adding metadata to the code, at about a fifth of this rate. */
const roundBytesMax = 24 * 1024;

test.skipIf(process.platform !== "linux")("repeated defragmentation leaks no memory or descriptors", async () => {
  const folder = temporaryFolder();
  onTestFinished(() => removeFolder(folder));
  const member = await ProbedServer.member(folder, 128);
  const client = connect(member.process.endpoint);
  onTestFinished(() => client.close());
  const sizes = [...Array.from({ length: 200 }, () => 1000), 100_000, 600_000];
  await Promise.all(sizes.map((size, index) => put(client, `k/${index}`, Buffer.alloc(size))));
  const watch = await client.open(methods.watch);
  await watch.send({ createRequest: WatchCreateRequest.create({ ...keys, prevKv: true }) });
  const descriptors = (): number => readdirSync(`/proc/${member.process.pid}/fd`).length;

  for (let count = 0; count < warmUpRounds; count++) await round(client);
  const descriptorsBefore = descriptors();
  const before = await member.liveBytes();
  for (let count = 0; count < rounds; count++) await round(client);

  const growth = ((await member.liveBytes()) - before) / rounds;
  expect.soft(growth).toBeLessThan(roundBytesMax);
  // The old file is closed in the background.
  await expect.poll(descriptors, { timeout: 10_000 }).toBeLessThanOrEqual(descriptorsBefore);
});

/** Uses each kind of reader on the file, and replaces it during a write and a list. */
async function round(client: Client): Promise<void> {
  const revision = BigInt(await put(client, "k/0", "new"));
  await client.call(methods.compact, { revision, physical: true });
  await client.call(methods.hashKv, {});
  await client.call(methods.range, keys);
  await Promise.all([client.call(methods.range, keys), client.call(methods.defragment, {}), put(client, "k/1", "new")]);
}
