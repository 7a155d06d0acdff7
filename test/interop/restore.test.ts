/**
 * Upstream and quorate members serve the same data from a directory that quorate's etcdutl restored, alone and in one
 * cluster. quorate also serves the directories that etcdctl 3.4 restores.
 */
import { gunzipSync } from "node:zlib";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { Membership, readMemberTable } from "../../src/membership/membership.ts";
import { NodeClock } from "../../src/platform/node/clock.ts";
import { createStderrLogger } from "../../src/platform/node/index.ts";
import { NodeDisk } from "../../src/platform/node/disk.ts";
import { Backend } from "../../src/storage/backend/backend.ts";
import { readDataDir } from "../../src/tools/recovery/read-source.ts";
import { fixtureText } from "../support/fixture.ts";
import {
  externalProgram,
  freePorts,
  program,
  removeFolder,
  root,
  runSync,
  ServerProcess,
  temporaryFolder,
} from "../support/process.ts";
import { readContents } from "./contents.ts";
import { upstreamEtcd, releasesOr, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

interface MemberState {
  readonly revision: number;
  readonly hashkv: readonly { readonly revision: number; readonly hash?: number }[];
}

let folder: string;
let servers: ServerProcess[];

beforeEach(() => {
  folder = temporaryFolder();
  servers = [];
});

afterEach(async () => {
  await Promise.all(servers.map((server) => server.kill()));
  removeFolder(folder);
});

function unpack(name: string): string {
  const file = join(folder, "snapshot.db");
  writeFileSync(file, gunzipSync(readFileSync(join(root, "test/fixtures/snapshots", name, "snapshot.db.gz"))));
  return file;
}

/** The recorded state of a member that upstream etcdutl restored with the same flags. */
function recordedState(name: string, variant: string): MemberState {
  const { restores } = JSON.parse(fixtureText(`snapshots/${name}/expected.json`)) as {
    restores: { variant: string; members: { shows: MemberState }[] }[];
  };
  return restores.find((restore) => restore.variant === variant)!.members[0].shows;
}

function restore(...args: string[]): void {
  const { code, stderr } = runSync(program("etcdutl"), ["snapshot", "restore", ...args]);
  expect(code, stderr).toBe(0);
}

async function expectState(endpoint: string, expected: MemberState): Promise<void> {
  const recorded = expected.hashkv.filter(({ revision, hash }) => revision > 0 && hash !== undefined);
  const { revision, hashes } = await readContents(
    endpoint,
    recorded.map((each) => each.revision),
  );
  expect(revision).toBe(expected.revision);
  expect(hashes).toEqual(Object.fromEntries(recorded.map((each) => [each.revision, each.hash])));
}

describe.each(releasesOr("3.7"))("%s", (release) => {
  describe.skipIf(upstreamEtcd(release) === undefined)(titleFor(release, "a restored member"), () => {
    test.each([
      ["plain", "named", []],
      ["with-leases", "named", []],
      ["after-kill", "bump-7", ["--bump-revision=7", "--mark-compacted"]],
      ["compacted-defragmented", "bump-1000", ["--bump-revision=1000", "--mark-compacted"]],
    ] as const)("%s, %s: upstream etcd and then quorate serve the restored data", async (name, variant, flags) => {
      const dataDir = join(folder, "data");
      restore(unpack(name), `--data-dir=${dataDir}`, ...flags);
      for (const command of [requireUpstreamEtcd(release).etcd, program("etcd")]) {
        const server = await ServerProcess.start({ command, dataDir });
        servers.push(server);
        await expectState(server.endpoint, recordedState(name, variant));
        await server.stop();
      }
    });

    test("three restored members bootstrap one mixed cluster", async () => {
      const file = unpack("with-members");
      const ports = await freePorts(6);
      const peers = [1, 2, 3].map((number) => `m${number}=http://127.0.0.1:${ports[number + 2]}`);
      const { etcd } = requireUpstreamEtcd(release);
      for (const [index, command] of [etcd, program("etcd"), etcd].entries()) {
        const dataDir = join(folder, `m${index + 1}`);
        const [name, url] = peers[index].split("=");
        restore(
          file,
          `--data-dir=${dataDir}`,
          `--name=${name}`,
          `--initial-cluster=${peers.join()}`,
          `--initial-advertise-peer-urls=${url}`,
        );
        const member = { client: ports[index], peer: ports[index + 3] };
        servers.push(await ServerProcess.launch({ command, dataDir, args: [`--name=${name}`], ports: member }));
      }
      for (const server of servers) expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
      for (const { endpoint } of servers) await expectState(endpoint, recordedState("with-members", "three"));
    });
  });
});

const etcdctl34 = externalProgram("etcdctl34");

describe.skipIf(etcdctl34 === undefined)(
  "a restore by etcdctl 3.4, which keeps the former members in the database",
  () => {
    async function restoreMembers(snapshot: string, size: number) {
      const file = unpack(snapshot);
      const ports = await freePorts(2 * size);
      const peers = ports.slice(size).map((port, at) => `new${at}=http://127.0.0.1:${port}`);
      return peers.map((peer, at) => {
        const [name, url] = peer.split("=");
        const dataDir = join(folder, name);
        const flags = [`--name=${name}`, `--initial-cluster=${peers.join()}`];
        const { code, stderr } = runSync(etcdctl34!, [
          "snapshot",
          "restore",
          file,
          `--data-dir=${dataDir}`,
          `--initial-advertise-peer-urls=${url}`,
          ...flags,
        ]);
        expect(code, stderr).toBe(0);
        return { name, dataDir, bootstrapFlags: flags, ports: { client: ports[at], peer: ports[size + at] } };
      });
    }

    test.each([
      ["with-members", 3, "as restored"],
      ["with-members", 1, "forced"],
      ["with-leases", 2, "without .snap files"],
      ["with-auth", 1, "as restored"],
    ])("%s, %i members, %s: only the new members form the cluster", async (snapshot, size, variant) => {
      const members = await restoreMembers(snapshot, size);
      for (const { dataDir } of variant === "without .snap files" ? members : []) {
        const snapDir = join(dataDir, "member/snap");
        for (const name of readdirSync(snapDir)) if (name.endsWith(".snap")) rmSync(join(snapDir, name));
      }
      for (const args of [[`--force-new-cluster=${variant === "forced"}`], []]) {
        servers = await Promise.all(members.map((member) => ServerProcess.launch({ ...member, args })));
        for (const server of servers) expect(await server.waitUntilReady(), server.lines.join("\n")).toBe(true);
        for (const { endpoint, peerUrl } of servers) {
          const listed = (await (await fetch(`${peerUrl}/members`)).json()) as { name: string }[];
          expect(listed.map(({ name }) => name).sort()).toEqual(members.map(({ name }) => name));
          if (snapshot === "with-auth") await expect(readContents(endpoint, [])).rejects.toThrow("user name is empty");
          else await expectState(endpoint, recordedState(snapshot, "named"));
        }
        await Promise.all(servers.map((server) => server.kill()));
      }
    });

    test("a database that was used with the former members is corrected", async () => {
      const [member] = await restoreMembers("with-members", 1);
      const log = createStderrLogger("error");
      const open = (): Promise<Backend> =>
        Backend.open(new NodeDisk(log), new NodeClock(), log, join(member.dataDir, "member/snap/db"));
      const restored = await open();
      const former = readMemberTable(restored);
      await restored.close();
      await (await ServerProcess.start(member)).stop();
      const used = await open();
      expect(Membership.open(used, 1).replaceMembers(former)).toBe(true);
      await used.commit();
      await used.close();
      servers = [await ServerProcess.start(member)];
      expect(await (await fetch(`${servers[0].peerUrl}/members`)).json()).toMatchObject([{ name: "new0" }]);
    });

    test("quorate recover sees the new members and term in a directory that never started", async () => {
      const [{ dataDir }] = await restoreMembers("with-members", 2);
      const { source, release } = await readDataDir(new NodeDisk(createStderrLogger("error")), dataDir);
      release();
      expect(source.databases[0].position).toEqual({ index: 2, term: 1 });
      expect(source.databases[0].members.map(({ name }) => name).sort()).toEqual(["new0", "new1"]);
    });
  },
);
