/**
 * Requests with two errors are sent through the gateway to quorate and to upstream etcd; both must report the same
 * error. Every invalid transaction operation is paired with every other, and combined with users, credentials and
 * alarms.
 */
import { join } from "node:path";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

const base64 = (text: string): string => Buffer.from(text).toString("base64");
const range = (key: string, more = {}) => ({ requestRange: { key: base64(key), ...more } });
const put = (key: string, more = {}) => ({ requestPut: { key: base64(key), ...more } });
const nested = (...success: object[]) => ({ requestTxn: { success } });

/**
 * User al may read and write only `a/`. Lease 7 has a key outside that prefix, lease 99 does not exist, and revision 1
 * is compacted.
 */
const invalidOperations: Record<string, object> = {
  "a put without key": put(""),
  "a range without key": range(""),
  "an invalid sort order": range("a/1", { sortOrder: 9 }),
  "a value to be ignored": put("a/2", { ignoreValue: true, value: base64("x") }),
  "a lease to be ignored": put("a/3", { ignoreLease: true, lease: "99" }),
  "a missing key": put("a/4", { ignoreValue: true }),
  "a missing lease": put("a/5", { lease: "99" }),
  "a compacted revision": range("a/1", { revision: "1" }),
  "a future revision": range("a/1", { revision: "99999" }),
  "a forbidden key": put("z/1"),
  "a forbidden range": range("z/1"),
  "a forbidden lease": put("a/6", { lease: "7" }),
  "a large value": put("a/7", { value: base64("x".repeat(3_000)) }),
  "an empty operation": {},
  "a nested missing lease": nested(put("a/8", { lease: "99" })),
  "a nested compacted revision": nested(range("a/1", { revision: "1" })),
  "a nested forbidden range": nested(range("z/1")),
  "too many nested operations": nested(put("1"), put("2"), put("3"), put("4")),
};

/** The path and body of each request, by description. */
const requests = new Map<string, readonly [string, object]>([
  ["a put that is wrong in each field", ["kv/put", { ignoreValue: true, value: base64("x") }]],
  ["a put of a missing key with a missing lease", ["kv/put", { key: base64("a/9"), ignoreValue: true, lease: "99" }]],
  ["a forbidden, compacted range", ["kv/range", { key: base64("z"), revision: "1" }]],
  ["an existing lease ID with an excessive TTL", ["lease/grant", { ID: "7", TTL: "99999999999" }]],
  ["a member with a bad URL", ["cluster/member/add", { peerURLs: ["bad"] }]],
  ["an unknown member to remove", ["cluster/member/remove", { ID: "12" }]],
  ["a role for an unknown user", ["auth/user/grant", { user: "nobody", role: "none" }]],
  ["a user without name", ["auth/user/add", { password: "x" }]],
  ["an old compaction", ["kv/compaction", { revision: "1", physical: true }]],
]);
for (const [first, one] of Object.entries(invalidOperations)) {
  for (const [second, other] of Object.entries(invalidOperations)) {
    requests.set(`${first}, ${second}`, ["kv/txn", { success: [one, other] }]);
  }
  const compare = [{ key: base64("z/1"), target: "VERSION", version: "1" }];
  requests.set(`a forbidden compare, ${first}`, ["kv/txn", { compare, success: [one] }]);
}

async function call(
  server: ServerProcess,
  path: string,
  body: object,
  token?: string,
): Promise<Record<string, unknown>> {
  const headers = token === undefined ? {} : { Authorization: token };
  const response = await fetch(`${server.endpoint}/v3/${path}`, {
    method: "POST",
    body: JSON.stringify(body),
    headers,
  });
  return (await response.json()) as Record<string, unknown>;
}

async function outcomes(server: ServerProcess, token?: string): Promise<Record<string, string>> {
  const results: Record<string, string> = {};
  for (const [description, [path, body]] of requests) {
    const { code, message } = await call(server, path, body, token);
    results[description] = code === undefined ? "done" : `${code as number} ${message as string}`;
  }
  return results;
}

async function prepare(server: ServerProcess): Promise<void> {
  for (const key of ["a/1", "a/1", "a/1"]) await call(server, "kv/put", { key: base64(key) });
  await call(server, "lease/grant", { ID: "7", TTL: "10000" });
  await call(server, "kv/put", { key: base64("z/leased"), lease: "7" });
  await call(server, "kv/compaction", { revision: "3" });
  for (const [name, role] of [
    ["root", "root"],
    ["al", "some"],
  ]) {
    await call(server, "auth/user/add", { name, password: "p" });
    await call(server, "auth/role/add", { name: role });
    await call(server, "auth/user/grant", { user: name, role });
  }
  const perm = { permType: "READWRITE", key: base64("a/"), range_end: base64("a0") };
  await call(server, "auth/role/grant", { name: "some", perm });
}

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "requests with two errors"), () => {
  const folder = temporaryFolder();
  let servers: ServerProcess[] = [];
  const args = ["--max-txn-ops=4", "--max-request-bytes=2000", "--bcrypt-cost=4"];
  const both = <T>(action: (server: ServerProcess) => Promise<T>): Promise<T[]> => Promise.all(servers.map(action));

  beforeAll(async () => {
    servers = await Promise.all([
      ServerProcess.start({ command: requireUpstreamEtcd("3.6").etcd, dataDir: join(folder, "upstream"), args }),
      ServerProcess.start({ dataDir: join(folder, "quorate"), args }),
    ]);
    await both(prepare);
  });
  afterAll(async () => {
    await both((server) => server.kill());
    removeFolder(folder);
  });

  test("without authentication", async () => {
    const [upstream, quorate] = await both((server) => outcomes(server));
    expect(new Set(Object.values(upstream)).size).toBeGreaterThan(10);
    expect(quorate).toEqual(upstream);
  });

  test.each([undefined, "NOSPACE", "CORRUPT"])("with authentication, alarm %s", async (alarm) => {
    await both((server) => call(server, "auth/enable", {}));
    const tokenOf = async (server: ServerProcess, name: string): Promise<string> =>
      (await call(server, "auth/authenticate", { name, password: "p" }))["token"] as string;
    if (alarm !== undefined) {
      const raise = { action: "ACTIVATE", memberID: "12", alarm };
      await both(async (server) => call(server, "maintenance/alarm", raise, await tokenOf(server, "root")));
    }
    for (const name of ["al", "root"]) {
      const [upstream, quorate] = await both(async (server) => outcomes(server, await tokenOf(server, name)));
      expect(quorate).toEqual(upstream);
    }
    for (const token of [undefined, "nonsense.1"]) {
      const [upstream, quorate] = await both((server) => outcomes(server, token));
      expect(quorate).toEqual(upstream);
    }
  });
});
