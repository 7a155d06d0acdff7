/**
 * Compares users and roles with upstream etcd. Both servers get the same seeded requests; the responses, the stored
 * users and roles, and HashKV must be equal. Then each server starts on the other's data directory.
 *
 * Stored bcrypt hashes have a random salt, so the generated requests set precomputed hashes, which both store
 * unchanged.
 */
import * as fc from "fast-check";
import { afterEach, beforeEach, describe, expect, test } from "vitest";
import { type Method, methods } from "../../src/client/methods.ts";
import { GrpcClient } from "../../src/grpc/client.ts";
import { GrpcError } from "../../src/grpc/status.ts";
import { createNodePlatform, createStderrLogger } from "../../src/platform/node/index.ts";
import { BoltDb } from "../../src/storage/bbolt/db.ts";
import { defaultTimeoutMs, program, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { checkUsersInCluster } from "../support/auth-cluster.ts";
import { TestCluster } from "../support/cluster.ts";
import { call } from "../support/service-member.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const platform = createNodePlatform({ log: createStderrLogger("fatal") });
const args = ["--bcrypt-cost=4"];
const seed = 20;

/** A method, its request fields, and the calling user (undefined: unauthenticated). */
type Request = readonly [what: keyof typeof methods, fields: object, caller?: string | undefined];

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");
const name = fc.constantFrom("a", "ab", "b", "ba", "c");
const rangeEnd = fc.oneof(name, fc.constantFrom("", "\0", "d"));
// A range that ends before its key is empty; whether etcd permits it depends on the shape of its interval tree.
const range = fc
  .tuple(name, rangeEnd)
  .filter(([key, end]) => end === "" || end === "\0" || end >= key)
  .map(([key, end]) => ({ key: bytes(key), rangeEnd: bytes(end) }));
const role = fc.constantFrom("r1", "r2", "r3", "root");
const user = fc.constantFrom("u1", "u2", "u3", "u4");
const hashedPassword = Buffer.from(`$2a$04$${"a".repeat(53)}`).toString("base64");

const authChanges: fc.Arbitrary<Request> = fc.oneof(
  user.map((id): Request => ["userAdd", { name: id, options: { noPassword: true } }]),
  user.map((id): Request => ["userChangePassword", { name: id, hashedPassword }]),
  user.map((id): Request => ["userDelete", { name: id }]),
  fc.tuple(user, role).map(([id, roleName]): Request => ["userGrantRole", { user: id, role: roleName }]),
  fc.tuple(user, role).map(([id, roleName]): Request => ["userRevokeRole", { name: id, role: roleName }]),
  role.map((id): Request => ["roleAdd", { name: id }]),
  role.map((id): Request => ["roleDelete", { role: id }]),
  fc.tuple(role, range).map(([id, keys]): Request => ["roleRevokePermission", { role: id, ...keys }]),
  {
    weight: 8,
    arbitrary: fc
      .tuple(role, range, fc.constantFrom(0, 1, 2))
      .map(([id, keys, permType]): Request => ["roleGrantPermission", { name: id, perm: { permType, ...keys } }]),
  },
  role.map((id): Request => ["roleGet", { role: id }]),
  user.map((id): Request => ["userGet", { name: id }]),
);

/** Users whose permission ranges overlap, adjoin and leave gaps. */
const setUp: readonly Request[] = [
  ["userAdd", { name: "root", password: "pw" }],
  ["roleAdd", { name: "root" }],
  ["userGrantRole", { user: "root", role: "root" }],
  ["userAdd", { name: "al", password: "pw" }],
  ["userAdd", { name: "bo", password: "pw" }],
  ["roleAdd", { name: "s1" }],
  ["roleAdd", { name: "s2" }],
  ["roleGrantPermission", { name: "s1", perm: { permType: 2, key: bytes("a"), rangeEnd: bytes("b") } }],
  ["roleGrantPermission", { name: "s1", perm: { permType: 0, key: bytes("b"), rangeEnd: bytes("c") } }],
  ["roleGrantPermission", { name: "s2", perm: { permType: 1, key: bytes("b"), rangeEnd: bytes("ba") } }],
  ["roleGrantPermission", { name: "s2", perm: { permType: 2, key: bytes("c"), rangeEnd: bytes("\0") } }],
  ["roleGrantPermission", { name: "s2", perm: { permType: 2, key: bytes("ab"), rangeEnd: bytes("") } }],
  ["userGrantRole", { user: "al", role: "s1" }],
  ["userGrantRole", { user: "al", role: "s2" }],
  ["userGrantRole", { user: "bo", role: "s2" }],
  ["authEnable", {}],
];

const op = fc.oneof(
  range.map((keys) => ({ requestRange: keys })),
  fc.tuple(name, fc.boolean(), fc.constantFrom(0n, 7n)).map(([key, prevKv, lease]) => ({
    requestPut: { key: bytes(key), value: bytes("v"), prevKv, lease },
  })),
  fc.tuple(range, fc.boolean()).map(([keys, prevKv]) => ({ requestDeleteRange: { ...keys, prevKv } })),
);
const compare = range.map((keys) => ({ ...keys, target: 0, version: 0n }));
const txn = fc.record({
  compare: fc.array(compare, { maxLength: 2 }),
  success: fc.array(op, { maxLength: 2 }),
  failure: fc.array(op, { maxLength: 2 }),
});
const callers = fc.constantFrom("al", "bo", "root", undefined);

const dataRequests: fc.Arbitrary<Request> = fc.oneof(
  fc.tuple(range, callers).map(([keys, caller]): Request => ["range", keys, caller]),
  fc
    .tuple(range, callers, fc.boolean())
    .map(([keys, caller, prevKv]): Request => ["deleteRange", { ...keys, prevKv }, caller]),
  fc
    .tuple(name, callers, fc.boolean(), fc.constantFrom(0n, 7n))
    .map(([key, caller, prevKv, lease]): Request => [
      "put",
      { key: bytes(key), value: bytes("v"), prevKv, lease },
      caller,
    ]),
  fc.tuple(txn, callers).map(([request, caller]): Request => ["txn", request, caller]),
  fc.tuple(txn, callers).map(([inner, caller]): Request => ["txn", { success: [{ requestTxn: inner }] }, caller]),
  callers.map((caller): Request => ["leaseTimeToLive", { ID: 7n, keys: true }, caller]),
  callers.map((caller): Request => ["leaseList", {}, caller]),
  callers.map((caller): Request => ["userList", {}, caller]),
);

let folder: string;
const running: ServerProcess[] = [];

beforeEach(() => {
  folder = temporaryFolder();
});

afterEach(async () => {
  for (const server of running.splice(0)) await server.kill();
  removeFolder(folder);
});

interface Side {
  readonly server: ServerProcess;
  readonly client: GrpcClient;
  readonly tokens: Map<string, string>;
}

async function start(command: string, directory: string): Promise<Side> {
  const server = await ServerProcess.start({ command, dataDir: `${folder}/${directory}`, args });
  running.push(server);
  const connection = await platform.network.connect({ host: "127.0.0.1", port: server.port });
  const client = new GrpcClient(connection, { clock: platform.clock, authority: "127.0.0.1" });
  return { server, client, tokens: new Map() };
}

async function stop({ server, client }: Side): Promise<void> {
  client.close();
  await server.stop();
}

/** The response without the fields that differ between any two servers, or the error. */
async function responseTo({ client, tokens }: Side, [what, fields, caller]: Request): Promise<unknown> {
  const token = caller === undefined ? undefined : tokens.get(caller);
  const options = { timeoutMs: defaultTimeoutMs, ...(token === undefined ? {} : { metadata: { token } }) };
  try {
    const response = await call(client, methods[what] as Method<object, object>, fields, options);
    const { header, keys, ...rest } = response as { header?: { revision: bigint }; keys?: Uint8Array[] };
    // Upstream returns the keys of a lease in any order.
    const sorted = keys?.map((key) => Buffer.from(key).toString("hex")).sort();
    return { ...rest, keys: sorted, TTL: undefined, revision: header?.revision };
  } catch (error) {
    if (!(error instanceof GrpcError)) throw error;
    return { code: error.code, message: error.message };
  }
}

async function logIn(side: Side): Promise<void> {
  for (const id of ["root", "al", "bo"]) {
    const { token } = await call(side.client, methods.authenticate, { name: id, password: "pw" });
    side.tokens.set(id, token);
  }
}

/** The stored auth, role and user records, with the salted password hashes masked. */
function rows(directory: string): string[] {
  const db = BoltDb.open(platform.disk, `${folder}/${directory}/member/snap/db`, { readOnly: true });
  const tx = db.begin(false);
  const found: string[] = [];
  for (const bucket of ["auth", "authRoles", "authUsers"]) {
    const cursor = tx.bucket(bytes(bucket))!.cursor();
    for (let more = cursor.first(); more; more = cursor.next()) {
      const [key, row] = [cursor.key, cursor.value].map((part) => Buffer.from(part).toString("hex"));
      found.push(`${bucket} ${key} ${row.replace(/24326124303424(?!6161).{106}/, "(hash)")}`);
    }
  }
  tx.rollback();
  db.close();
  return found;
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(
  titleFor("3.6", "users and roles"),
  { timeout: 10 * defaultTimeoutMs },
  () => {
    test("the same requests produce the same users, roles, responses and keys", async () => {
      const upstream = await start(requireUpstreamEtcd("3.6").etcd, "upstream");
      const quorate = await start(program("etcd"), "quorate");
      const expectSame = async (request: Request): Promise<void> => {
        expect(await responseTo(quorate, request), JSON.stringify(request, printable)).toEqual(
          await responseTo(upstream, request),
        );
      };
      for (const request of await fc.sample(authChanges, { numRuns: 600, seed })) await expectSame(request);
      for (const request of setUp) await expectSame(request);
      for (const side of [upstream, quorate]) await logIn(side);
      await expectSame(["leaseGrant", { ID: 7n, TTL: 1000n }, "root"]);
      for (const request of await fc.sample(dataRequests, { numRuns: 1500, seed })) await expectSame(request);
      await expectSame(["hashKv", {}, "root"]);
      await stop(upstream);
      await stop(quorate);
      expect(rows("quorate")).toEqual(rows("upstream"));

      // Each server starts on the other's directory: passwords, permissions and the enabled flag are preserved.
      const [upstreamOnQuorateDir, quorateOnUpstreamDir] = [
        await start(requireUpstreamEtcd("3.6").etcd, "quorate"),
        await start(program("etcd"), "upstream"),
      ];
      for (const side of [upstreamOnQuorateDir, quorateOnUpstreamDir]) await logIn(side);
      for (const request of await fc.sample(dataRequests, { numRuns: 200, seed: seed + 1 })) {
        expect(await responseTo(quorateOnUpstreamDir, request), JSON.stringify(request, printable)).toEqual(
          await responseTo(upstreamOnQuorateDir, request),
        );
      }
    });

    test("permissions are enforced by every member of a mixed cluster", async () => {
      const { etcd } = requireUpstreamEtcd("3.6");
      for (const commands of [
        [undefined, etcd, undefined],
        [etcd, undefined, etcd],
      ]) {
        const cluster = await TestCluster.bootstrap(commands, args);
        try {
          await checkUsersInCluster(
            cluster,
            commands.map((command) => command === etcd),
          );
        } finally {
          await cluster.close();
        }
      }
    });
  },
);

function printable(_name: string, value: unknown): unknown {
  return typeof value === "bigint" ? String(value) : value;
}
