/**
 * Two upstream members and one quorate member: one command replaces a dead upstream member, the quorate member restores
 * its corrupt database from the upstream peers, and upstream etcd starts on the repaired directory.
 */
import { closeSync, openSync, writeSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { statisticsMethods } from "../../src/tools/diagnosis/statistics-methods.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { put, withClient } from "../support/client.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { flipBit } from "../support/flip-bit.ts";
import { freePorts, program, runAsync, ServerProcess } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(
  titleFor("3.6", "member replacement and repair in a mixed cluster"),
  () => {
    test("an upstream member is replaced, and the quorate member copies its database from a peer", async () => {
      const upstream = requireUpstreamEtcd("3.6").etcd;
      const cluster = await TestCluster.bootstrap([upstream, upstream, undefined]);
      const [dead, other, quorateMember] = cluster.members;
      let replacement: ServerProcess | undefined;
      try {
        await withClient(other.endpoint, async (client) => {
          await put(client, "pay", "AMOUNT-1000");
          for (let number = 0; number < 50; number++) await put(client, `key-${number}`, "value");
        });
        await dead.kill();

        const [clientPort, peerPort] = await freePorts(2);
        const peerUrl = `http://127.0.0.1:${peerPort}`;
        const endpoint = `http://127.0.0.1:${clientPort}`;
        const command = ["member", "replace", dead.name, "--with", `m4=${peerUrl}`, `--endpoints=${other.endpoint}`];
        const replaced = runAsync(program("quorate"), command);
        await cluster.step("m4 joins", async () => {
          const flags = [`--join=${other.peerUrl}`, "--name=m4", `--data-dir=${join(cluster.folder, "m4")}`];
          flags.push(`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`);
          await eventually("m4 is allowed to join", async () => {
            replacement = ServerProcess.spawn({ command: program("etcd"), flags, env: {}, port: clientPort, peerUrl });
            if (!(await replacement.waitUntilReady())) throw new Error(replacement.lines.at(-1));
          });
          expect((await replaced).stdout).toMatch(
            /no --join.*--initial-cluster=\S*m4=\S+ --initial-cluster-state=existing/,
          );
          expect(await replaced).toMatchObject({
            code: 0,
            stdout: expect.stringContaining("Done: m4 is a voting member"),
          });
        });

        await cluster.step("a corrupt database is repaired", async () => {
          await quorateMember.kill();
          const file = openSync(join(quorateMember.dataDir, "member/snap/db"), "r+");
          writeSync(file, new Uint8Array(8192).fill(0xee), 0, 8192, 0);
          closeSync(file);
          const { disk } = createNodePlatform({ log: createStderrLogger("fatal") });
          const upstreamFile = join(other.dataDir, "member/snap/db");
          flipBit(disk, upstreamFile, "AMOUNT-1000");
          await cluster.start(quorateMember);
          flipBit(disk, upstreamFile, "AMOUNT-1001");
          expect(quorateMember.lines.join("\n")).toContain("the database of a peer is corrupt");
          expect(quorateMember.lines.join("\n")).toContain("replaced the database with a verified copy");
          const { events } = await withClient(quorateMember.endpoint, (client) =>
            client.call(statisticsMethods.health, {}),
          );
          expect(events).toContainEqual(expect.objectContaining({ kind: "repair", level: "problem" }));
        });
        const expectEqual = async (): Promise<void> => {
          const { revision } = await other.status();
          const hashes = await Promise.all([other, quorateMember].map((member) => member.hashKv(revision)));
          expect(hashes[0]).toEqual(hashes[1]);
        };
        await expectEqual();
        await cluster.step("upstream starts on the repaired directory", async () => {
          await quorateMember.stop();
          await cluster.start(quorateMember, upstream);
          await withClient(quorateMember.endpoint, (client) => put(client, "last", "value"));
          await expectEqual();
        });
      } finally {
        await replacement?.kill();
        await cluster.close();
      }
    });
  },
);
