/**
 * Compares the log of a member that bootstraps, writes, compacts, stops and restarts with that of upstream etcd 3.7.
 * Every line that both write must have all of upstream's fields.
 */
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { put, withClient } from "../support/client.ts";
import { eventually } from "../support/cluster.ts";
import { program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

/** Fields that are not compared: process identity, source location and time. */
const ignoredFields = new Set(["cluster-id", "local-member-id", "stacktrace", "caller", "ts"]);

type Line = Readonly<Record<string, unknown>>;

/** Field names by level and message, with IDs and numbers in the message masked. */
function fieldsOf(lines: readonly string[]): Map<string, Set<string>> {
  const found = new Map<string, Set<string>>();
  for (const text of lines.filter((line) => line.startsWith("{"))) {
    const { level, msg, ...rest } = JSON.parse(text) as Line;
    const key = `${String(level)}: ${String(msg).replaceAll(/[0-9a-f]{12,16}|\d+/g, "#")}`;
    found.set(
      key,
      new Set([...(found.get(key) ?? []), ...Object.keys(rest).filter((name) => !ignoredFields.has(name))]),
    );
  }
  return found;
}

let folder: string;
let server: ServerProcess | undefined;
beforeEach(() => {
  folder = temporaryFolder();
});
afterEach(async () => {
  await server?.kill();
  removeFolder(folder);
});

async function session(command: string, ...flags: string[]): Promise<string[]> {
  const options = { command, dataDir: join(folder, String(flags.length)), args: ["--snapshot-count=10", ...flags] };
  server = await ServerProcess.start(options);
  const first = server;
  await withClient(first.endpoint, async (client) => {
    for (let index = 0; index < 25; index++) await put(client, "k", String(index));
    await client.call(methods.compact, { revision: 20n, physical: true });
    await client.call(methods.defragment, {});
    await client.call(methods.userAdd, { name: "root", password: "p" });
    await client.call(methods.roleAdd, { name: "root" });
    await client.call(methods.userGrantRole, { user: "root", role: "root" });
    await client.call(methods.memberAdd, { peerURLs: ["http://127.0.0.1:1"], isLearner: true });
  });
  await eventually("the version is decided and a snapshot saved", () =>
    ["set initial cluster version", "saved snapshot"].every((text) => first.lines.some((line) => line.includes(text))),
  );
  await first.stop();
  server = await ServerProcess.start(options);
  await server.stop();
  return [...first.lines, ...server.lines];
}

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "the log"), () => {
  test("log lines have all the fields of upstream's lines", async () => {
    const quorate = fieldsOf(await session(program("etcd"), "--quorate-etcd-version=3.7"));
    const upstream = fieldsOf(await session(requireUpstreamEtcd("3.7").etcd));
    // Excluded: upstream's warning about the name `default`, which repeats the name as a field.
    const shared = [...upstream].filter(([key]) => quorate.has(key) && !key.includes("default name"));
    expect(shared.length).toBeGreaterThan(30);
    const missing = shared.map(([key, names]) => [
      key,
      [...names].filter((name) => quorate.get(key)?.has(name) !== true),
    ]);
    expect(missing.filter(([, names]) => names.length > 0)).toEqual([]);
  });
});
