/** Runs the shipped programs under the recorder, through every kind of file change that a single member makes. */
import { createHash } from "node:crypto";
import type { Client } from "../../../src/client/tools/client.ts";
import { methods } from "../../../src/client/methods.ts";
import { Compare, Compare_CompareResult, PutRequest } from "../../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, put, withClient } from "../../support/client.ts";
import { defaultTimeoutMs, type Ports, program, runAsync, ServerProcess } from "../../support/process.ts";
import type { Recorder } from "./trace.ts";

export const memberFlags = [
  "--snapshot-count=100",
  "--max-snapshots=2",
  "--heartbeat-interval=20",
  "--election-timeout=100",
];

const callOptions = { timeoutMs: defaultTimeoutMs };
const WRITERS = 4;
/** A WAL segment has 64 MB. */
const SEGMENT_FILL_MEGABYTES = 64;

/** From less than a sector to more than a page, without runs of zeros. */
export function valueOf(key: string): string {
  const digest = createHash("sha256").update(key).digest();
  return digest.toString("hex").repeat(1 + (digest[0] % 80));
}

export async function runWorkload(recorder: Recorder, dataDir: string, ports: Ports): Promise<void> {
  let keys = 0;
  let revision = 0;
  const write = async (client: Client, count: number): Promise<void> => {
    const writer = async (): Promise<void> => {
      for (let done = 0; done < count / WRITERS; done++) {
        const key = `key-${keys++}`;
        const written = await put(client, key, valueOf(key));
        recorder.ack(key, written);
        revision = Math.max(revision, written);
      }
    };
    await Promise.all(Array.from({ length: WRITERS }, writer));
  };
  const serve = async (work: (client: Client) => Promise<void>): Promise<void> => {
    const server = await ServerProcess.start({ dataDir, ports, args: memberFlags, env: recorder.env });
    try {
      await withClient(server.endpoint, work);
    } finally {
      await server.stop();
    }
  };

  recorder.phase("bootstrap");
  await serve(async (client) => {
    recorder.phase("writes");
    await write(client, 320);
    recorder.phase("compaction and defragmentation");
    const maintain = async (): Promise<void> => {
      await client.call(methods.compact, { revision: BigInt(revision), physical: true }, callOptions);
      await client.call(methods.defragment, {}, callOptions);
    };
    await Promise.all([maintain(), write(client, 80)]);
    await write(client, 40);
  });

  recorder.phase("offline defragmentation");
  const { code, stderr } = await runAsync(program("etcdutl"), ["defrag", "--data-dir", dataDir], recorder.env);
  if (code !== 0) throw new Error(stderr);

  recorder.phase("restart");
  await serve(async (client) => {
    await write(client, 40);
    recorder.phase("segment cut");
    // A transaction whose comparison fails grows the WAL but not the database.
    const compare = [Compare.create({ key: bytes("absent"), result: Compare_CompareResult.GREATER, version: 0n })];
    const success = [{ requestPut: PutRequest.create({ key: bytes("absent"), value: Buffer.alloc(1 << 20, 1) }) }];
    for (let count = 0; count < SEGMENT_FILL_MEGABYTES; count++)
      await client.call(methods.txn, { compare, success }, callOptions);
    await write(client, 20);
  });
}
