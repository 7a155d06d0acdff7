/**
 * `--force-new-cluster` on directories written by quorate and by upstream etcd. After `kill -9` under 20 clients no
 * acknowledged write is missing, and a database that is ahead of its WAL is kept in full. Upstream etcd starts on the
 * result.
 */
import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const clients = 20;

let dataDir: string;
let running: ServerProcess;

beforeEach(() => {
  dataDir = join(temporaryFolder(), "data");
});

afterEach(async () => {
  await running.kill();
  removeFolder(join(dataDir, ".."));
});

async function start(command: string, ...more: string[]): Promise<void> {
  running = await ServerProcess.start({ command, dataDir, args: ["--snapshot-count=100", ...more] });
}

/** Each of the concurrent clients does `count` puts. @returns the acknowledged keys. */
async function write(prefix: string, count: number, acknowledged: string[] = []): Promise<string[]> {
  await withClient(running.endpoint, async (client) => {
    const work = async (_: unknown, number: number): Promise<void> => {
      for (let index = 0; index < count; index++) {
        const key = `${prefix}-${number}-${index}`;
        await put(client, key, "stored");
        acknowledged.push(key);
      }
    };
    await Promise.all(Array.from({ length: clients }, work));
  });
  return acknowledged;
}

async function expectKeys(keys: readonly string[]): Promise<void> {
  const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), keysOnly: true };
  const { kvs } = await withClient(running.endpoint, (client) =>
    client.call(methods.range, all, { timeoutMs: 20_000 }),
  );
  const found = new Set(kvs.map(({ key }) => Buffer.from(key).toString()));
  expect(keys.filter((key) => !found.has(key))).toEqual([]);
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "--force-new-cluster"), () => {
  const { etcd: upstream } = upstreamEtcd("3.6") ?? { etcd: "" };

  test.each([
    ["quorate", program("etcd")],
    ["upstream", upstream],
  ])("after kill -9 under 20 clients no acknowledged write is missing (%s)", async (_name, command) => {
    await start(command);
    const acknowledged: string[] = [];
    let failure: unknown;
    const writing = write("key", 10_000, acknowledged).catch((error: unknown) => (failure = error));
    while (acknowledged.length < 2_000 && failure === undefined) await new Promise((resolve) => setTimeout(resolve, 5));
    expect(failure).toBeUndefined();
    await running.kill();
    await writing;
    await start(program("etcd"), "--force-new-cluster");
    await expectKeys(acknowledged);
  });

  test.each([
    ["quorate", program("etcd")],
    ["upstream", upstream],
  ])("a database ahead of its WAL is kept in full, and upstream starts on the result (%s)", async (_name, command) => {
    await start(command);
    const acknowledged = await write("early", 10);
    const walDir = join(dataDir, "member", "wal");
    cpSync(walDir, `${dataDir}-wal`, { recursive: true });
    await write("late", 40, acknowledged);
    await running.stop();
    rmSync(walDir, { recursive: true });
    cpSync(`${dataDir}-wal`, walDir, { recursive: true });
    await start(program("etcd"), "--force-new-cluster");
    await expectKeys(acknowledged);
    await write("after", 10, acknowledged);
    await running.kill();
    await start(requireUpstreamEtcd("3.6").etcd);
    await expectKeys(acknowledged);
  });
});
