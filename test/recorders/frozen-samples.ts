/** Checks the `expected.json` of a data directory or a snapshot by starting upstream etcd on a copy. */
import { execFileSync } from "node:child_process";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { isDeepStrictEqual } from "node:util";
import { gunzipSync } from "node:zlib";
import type { Credentials } from "../../src/client/tools/client.ts";
import { withClient } from "../support/client.ts";
import { sha256 } from "../support/member.ts";
import { freePorts, removeFolder, runSync, ServerProcess, temporaryFolder } from "../support/process.ts";
import { without, type Recorder } from "./recorder.ts";
import { readServedState, type Shows } from "./served-state.ts";
import type { Upstream } from "./upstream.ts";

interface Member {
  readonly flags: readonly string[];
  /** Undefined if the member must refuse to start. */
  readonly shows: Shows | undefined;
}

interface ExpectedDirectory<Flags, State> {
  readonly start_flags: Flags;
  readonly expect: { readonly shows: State };
}

interface ExpectedSnapshot {
  readonly restores: readonly {
    readonly members: readonly {
      readonly argv: readonly string[];
      readonly offline: { readonly snap: readonly { readonly name: string; readonly sha256: string }[] };
      readonly shows: Shows;
    }[];
  }[];
}

/** The root user of every sample that has authentication enabled. */
const rootUser: Credentials = { user: "root", password: "r00t-pw" };

/** The verification in etcdutl 3.5 ignores `--wal-dir`, and fails. */
const env = { ETCD_VERIFY: "" };

export const checkDataDir: Recorder = (path, upstream) => {
  const { start_flags: flags, expect } = expectedOf(path) as ExpectedDirectory<string[], Shows | undefined>;
  return checkArchives(path, upstream, [{ flags, shows: expect.shows }]);
};

export const checkClusterDirs: Recorder = (path, upstream) => {
  const expected = expectedOf(path) as ExpectedDirectory<Record<string, string[]>, Record<string, Shows>>;
  const members = Object.entries(expected.start_flags).map(([id, flags]) => ({
    flags,
    shows: expected.expect.shows[id],
  }));
  return checkArchives(path, upstream, members);
};

export const checkSnapshot: Recorder = async (path, upstream) => {
  const snapshot = gunzipSync(readFileSync(join(path, "snapshot.db.gz")));
  const differences: unknown[] = [];
  for (const { members } of (expectedOf(path) as ExpectedSnapshot).restores) {
    await inTemporaryFolder(async (work) => {
      writeFileSync(join(work, "snapshot.db"), snapshot);
      writeFileSync(join(work, "raw.db"), snapshot.subarray(0, -32)); // without the trailing SHA-256
      for (const { argv, offline } of members) {
        const args = expand(argv, work);
        const { code, stderr } = runSync(upstream.etcdutl, args, { cwd: work, env });
        if (code !== 0) throw new Error(`etcdutl ${args.join(" ")} failed:\n${stderr}`);
        const [{ name, sha256: recorded }] = offline.snap;
        const actual = sha256(readFileSync(join(args[args.indexOf("--data-dir") + 1], "member/snap", name)));
        if (actual !== recorded) differences.push({ field: name, actual, recorded });
      }
      const restored = members.map(({ argv, shows }) => ({ flags: serverFlags(argv, shows), shows }));
      differences.push(...(await checkMembers(upstream, restored, work)));
    });
  }
  return { differences };
};

/** The flags of `snapshot restore FILE` that the server shares, and the client URL that the member advertised. */
function serverFlags(argv: readonly string[], shows: Shows): string[] {
  const shared = argv.flatMap((flag, at) => (/^--(name|.*-dir|initial-.*)$/.test(flag) ? [flag, argv[at + 1]] : []));
  const clientUrls = shows.members.find(({ ID }) => ID === shows.member_id)?.clientURLs ?? [];
  return [...shared, `--advertise-client-urls=${clientUrls.join()}`];
}

function checkArchives(path: string, upstream: Upstream, members: readonly Member[]): ReturnType<Recorder> {
  return inTemporaryFolder(async (work) => {
    for (const name of readdirSync(path)) {
      if (name.endsWith(".tar.gz")) execFileSync("tar", ["-xzf", join(path, name), "-C", work]);
    }
    return { differences: await checkMembers(upstream, members, work) };
  });
}

async function checkMembers(upstream: Upstream, members: readonly Member[], work: string): Promise<unknown[]> {
  const servers: ServerProcess[] = [];
  try {
    for (const { flags } of members) servers.push(await launch(upstream, expand(flags, work), members.length > 1));
    const ready = await Promise.all(servers.map((server) => server.waitUntilReady()));
    const differences: unknown[] = [];
    for (const [at, { shows }] of members.entries()) {
      if (ready[at] !== (shows !== undefined)) {
        differences.push({ field: "outcome", serves: ready[at], log: servers[at].lines.slice(-3) });
      } else if (shows !== undefined) differences.push(...(await compareState(servers[at], shows)));
    }
    return differences;
  } finally {
    await Promise.all(servers.map((server) => server.kill()));
  }
}

/** Members of a cluster must listen on the peer URLs that are stored in their data. */
async function launch({ etcd }: Upstream, flags: readonly string[], inCluster: boolean): Promise<ServerProcess> {
  const [port, peer] = await freePorts(2);
  const peerUrl = inCluster ? flags[flags.indexOf("--initial-advertise-peer-urls") + 1] : `http://127.0.0.1:${peer}`;
  const overrides = [
    `--listen-client-urls=http://127.0.0.1:${port}`,
    `--listen-peer-urls=${peerUrl}`,
    "--log-level=info",
  ];
  return ServerProcess.spawn({
    command: etcd,
    flags: [...flags, ...overrides],
    env,
    port,
    peerUrl,
  });
}

async function compareState({ endpoint }: ServerProcess, shows: Shows): Promise<unknown[]> {
  const credentials = shows.auth.enabled ? rootUser : undefined;
  const state = await withClient(endpoint, (client) => readServedState(client, shows), credentials);
  const expected: Record<string, unknown> = { ...shows, auth: without(shows.auth, ["logins"]) };
  return Object.entries(state)
    .map(([field, actual]) => ({ field, actual, recorded: expected[field] }))
    .filter(({ actual, recorded }) => !isDeepStrictEqual(actual, recorded));
}

function expectedOf(path: string): unknown {
  return JSON.parse(readFileSync(join(path, "expected.json"), "utf8"));
}

function expand(args: readonly string[], work: string): string[] {
  return args.map((argument) => argument.replace("${WORK}", work));
}

async function inTemporaryFolder<T>(use: (work: string) => Promise<T>): Promise<T> {
  const work = temporaryFolder();
  try {
    return await use(work);
  } finally {
    removeFolder(work);
  }
}
