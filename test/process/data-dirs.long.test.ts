/**
 * Data directories written by etcd 3.5.30 (stopped, killed or corrupted). quorate starts on each and serves the state
 * that etcd served, or refuses to start as etcd did. The state must be the same after a restart.
 */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { afterEach, describe, expect, test } from "vitest";
import { runToCompletion } from "../../src/base/steps.ts";
import { AlarmType } from "../../src/alarm/alarm-store.ts";
import type { MemberConfig } from "../../src/server/contract/config.ts";
import type { Member } from "../../src/server/contract/member.ts";
import { startMember } from "../../src/server/start-member.ts";
import { memberConfig } from "../../src/server/contract/config.ts";
import { EtcdError } from "../../src/wire/errors.ts";
import { Permission } from "../../src/wire/gen/authpb/auth.ts";
import { fixtureText, removeDirectory, temporaryDirectory, unpackFixture } from "../support/fixture.ts";
import { base64, dumpSha256, hashKv, historySha256, startReadyMember, testPlatform } from "../support/member.ts";
import { protoToJson } from "../support/proto-json.ts";

interface Failure {
  readonly code?: number;
  readonly message?: string;
}

interface ServedState {
  readonly cluster_id: string;
  readonly member_id: string;
  readonly revision: number;
  readonly compact_revision: number;
  readonly hashkv: readonly ({
    readonly revision: number;
    readonly hash: number;
    readonly compact_revision: string;
  } & Failure)[];
  readonly keyspace_at: readonly ({
    readonly revision: number;
    readonly keys: number;
    readonly dump_sha256: string;
  } & Failure)[];
  readonly history: { readonly from: number; readonly events: number; readonly sha256: string };
  readonly leases: readonly { readonly id: string; readonly granted_ttl: string; readonly keys: readonly string[] }[];
  readonly members: readonly object[];
  readonly alarms: readonly { readonly memberID: string; readonly alarm: string }[];
  readonly auth: AuthState;
}

interface AuthState {
  readonly enabled: boolean;
  readonly revision: string;
  readonly users: readonly { readonly name: string; readonly roles: readonly string[] }[];
  readonly roles: readonly { readonly name: string; readonly perm: readonly object[] }[];
  readonly logins?: readonly { readonly name: string; readonly password: string; readonly ok: boolean }[];
}

interface Expected {
  readonly start_flags: readonly string[];
  readonly expect: {
    readonly outcome: "serves" | "refuses";
    readonly shows: ServedState;
    readonly after_stop: { readonly wal_segments: string[]; readonly snap_files: string[]; readonly broken: string[] };
  };
}

const root = "data-dirs";
const names = readdirSync(join(import.meta.dirname, "../fixtures", root)).sort();

const startErrors: Record<string, RegExp> = {
  "db-both-metas-bad": /member\/snap\/db/,
  "downgrade-enabled": /server version is not allowed to join when downgrade is enabled/,
  "torn-tail-crc-bad": /\.wal, offset \d+/,
  "wal-bitflip-entry-data": /\.wal, offset \d+/,
  "wal-bitflip-metadata": /\.wal, offset \d+/,
};

const directories: string[] = [];
afterEach(() => {
  for (const directory of directories.splice(0)) removeDirectory(directory);
});

function unpack(name: string): { config: Partial<MemberConfig> & { dataDir: string }; expected: Expected["expect"] } {
  const work = temporaryDirectory();
  directories.push(work);
  const { start_flags: flags, expect: expected } = JSON.parse(fixtureText(`${root}/${name}/expected.json`)) as Expected;
  unpackFixture(`${root}/${name}/data.tar.gz`, work);
  return { config: configOf(flags, work), expected };
}

function configOf(flags: readonly string[], work: string): Partial<MemberConfig> & { dataDir: string } {
  const value = (flag: string): string | undefined => {
    const at = flags.indexOf(`--${flag}`);
    return at < 0 ? undefined : flags[at + 1].replace("${WORK}", work);
  };
  const peerUrls = [value("initial-advertise-peer-urls")!];
  return {
    name: value("name")!,
    dataDir: value("data-dir")!,
    walDir: value("wal-dir"),
    snapshotCount: Number(value("snapshot-count") ?? 10_000),
    quotaBackendBytes: Number(value("quota-backend-bytes") ?? 0),
    advertiseClientUrls: [value("advertise-client-urls")!],
    initialAdvertisePeerUrls: peerUrls,
    initialCluster: [{ name: value("name")!, peerUrls }],
    initialClusterToken: value("initial-cluster-token")!,
    forceNewCluster: flags.includes("--force-new-cluster"),
    leaseCheckpoint: flags.includes("--experimental-enable-lease-checkpoint"),
    leaseCheckpointPersist: flags.includes("--experimental-enable-lease-checkpoint-persist"),
  };
}

/** Returns the result of a read, or its error in the fixtures' format. */
function resultOrError<T extends object>(read: () => T): T | Failure {
  try {
    return read();
  } catch (error) {
    if (!(error instanceof EtcdError)) throw error;
    return { code: error.code, message: error.message };
  }
}

async function observe(member: Member, expected: ServedState): Promise<ServedState> {
  const { store, lessor, membership, alarms } = member;
  return {
    ...expected,
    cluster_id: String(member.clusterId),
    member_id: String(member.memberId),
    revision: store.currentRevision,
    compact_revision: store.compactRevision,
    hashkv: expected.hashkv.map(({ revision }) => {
      const read = (): object => {
        const { hash, compactRevision } = hashKv(member, revision);
        return { hash, compact_revision: String(compactRevision) };
      };
      return { revision, ...resultOrError(read) } as ServedState["hashkv"][number];
    }),
    keyspace_at: expected.keyspace_at.map(({ revision }) => {
      const read = (): object => {
        const { keys, sha256 } = dumpSha256(member, revision);
        return { keys, dump_sha256: sha256 };
      };
      return { revision, ...resultOrError(read) } as ServedState["keyspace_at"][number];
    }),
    history: { ...expected.history, ...historySha256(member, expected.history.from) },
    leases: runToCompletion(lessor.leaseIds())
      .sort((a, b) => (a < b ? -1 : 1))
      .map((id) => ({
        id: String(id),
        granted_ttl: String(lessor.lookup(id)!.ttlSeconds),
        keys: runToCompletion(lessor.keysOf(id)).map(base64).sort(), // sorted as strings, like the fixture
      })),
    members: membership.members().map((known) => ({
      ID: String(known.id),
      name: known.name,
      peerURLs: known.peerUrls,
      clientURLs: known.clientUrls,
      isLearner: known.isLearner,
    })),
    alarms: alarms.list().map(({ memberId, alarm }) => ({
      memberID: String(memberId),
      alarm: alarm === AlarmType.NoSpace ? "NOSPACE" : "CORRUPT",
    })),
    auth: await observeAuth(member, expected.auth),
  };
}

async function observeAuth({ auth, passwords }: Member, expected: AuthState): Promise<AuthState> {
  const logins: object[] = [];
  for (const { name, password } of expected.logins ?? []) {
    const stored = resultOrError(() => ({ hash: auth.passwordHashOf(name) }));
    const ok = "hash" in stored && (await passwords.matches(password, stored.hash, name));
    const failure = "hash" in stored ? new EtcdError("authFailed") : stored;
    logins.push({ name, password, ok, ...(ok ? {} : { code: failure.code, message: failure.message }) });
  }
  const state = {
    enabled: auth.isEnabled,
    revision: String(auth.revision),
    users: runToCompletion(auth.userNames()).map((name) => ({ name, roles: auth.rolesOf(name) })),
    roles: runToCompletion(auth.roleNames()).map((name) => ({
      name,
      // Since 3.6 RoleGet does not read the root role's row; 3.5.30 returns the row, which grants nothing.
      perm:
        name === "root"
          ? []
          : runToCompletion(auth.permissionsOf(name)).map(
              (permission) => protoToJson("authpb.Permission", Permission.encode(permission).finish()) as object,
            ),
    })),
  };
  return expected.logins === undefined ? state : { ...state, logins: logins as NonNullable<AuthState["logins"]> };
}

describe.each(names)("%s", (name) => {
  const reason = startErrors[name];
  if (reason !== undefined) {
    test("fails to start with a specific error", async () => {
      const { config, expected } = unpack(name);
      expect(expected.outcome).toBe("refuses");
      await expect(startMember(memberConfig(config), testPlatform([]))).rejects.toThrow(reason);
    });
    return;
  }

  test("serves the state that etcd served, also after a restart", async () => {
    const { config, expected } = unpack(name);
    expect(expected.outcome).toBe("serves");
    for (let start = 0; start < 2; start++) {
      const member = await startReadyMember(config);
      expect(await observe(member, expected.shows)).toEqual(expected.shows);
      await member.stop();
    }
  });
});
