/** Concurrent large writes that exceed the disk's throughput wait, as in etcd, and are not rejected. */
import { afterEach, describe, expect, test } from "vitest";
import { messageOf } from "../../src/base/errors.ts";
import { methods } from "../../src/client/methods.ts";
import { bytes, connect } from "../support/client.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const valueBytes = 1_400_000;
const streams = 96;
const connections = 8;
const puts = 700;

let server: ServerProcess | undefined;
let folder = "";
afterEach(async () => {
  await server?.kill();
  removeFolder(folder);
});

/** @returns the number of occurrences of each error. */
async function load(endpoint: string): Promise<Map<string, number>> {
  const errors = new Map<string, number>();
  const clients = Array.from({ length: connections }, () => connect(endpoint));
  const value = Buffer.alloc(valueBytes, "v");
  let next = 0;
  const run = async (stream: number): Promise<void> => {
    for (let index = next++; index < puts; index = next++) {
      try {
        await clients[stream % connections].call(
          methods.put,
          { key: bytes(`large/${index % 50}`), value },
          { timeoutMs: defaultTimeoutMs },
        );
      } catch (error) {
        const text = messageOf(error);
        errors.set(text, (errors.get(text) ?? 0) + 1);
      }
    }
  };
  await Promise.all(Array.from({ length: streams }, (_, stream) => run(stream)));
  for (const client of clients) client.close();
  return errors;
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(
  titleFor("3.6", "large writes"),
  { timeout: 4 * defaultTimeoutMs },
  () => {
    test.each(["upstream", "quorate"] as const)("no write is rejected: %s", async (kind) => {
      folder = temporaryFolder();
      const command = kind === "upstream" ? { command: requireUpstreamEtcd("3.6").etcd } : {};
      server = await ServerProcess.start({ dataDir: folder, args: ["--quota-backend-bytes=8589934592"], ...command });
      const errors = await load(server.endpoint);
      // On a slow disk, writes time out with either server. That is not a rejection.
      expect(errors.get("etcdserver: request timed out") ?? 0).toBeLessThan(puts);
      errors.delete("etcdserver: request timed out");
      expect([...errors]).toEqual([]);
    });
  },
);
