/** Runs both sides of each row of the migration page, each on its own copy of the same keys, and compares the outcomes. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { compileFunction } from "node:vm";
import { Etcd3 } from "etcd3";
import { afterAll, beforeAll, expect, test } from "vitest";
import { type Client, connect } from "../../src/client/api/index.ts";
import { defaultTimeoutMs, removeFolder, root, ServerProcess, temporaryFolder } from "../support/process.ts";
import { collect } from "./support.ts";

const page = readFileSync(join(root, "docs/reference/client-from-etcd3.md"), "utf8");
const table = page.slice(page.indexOf("## Calls"), page.indexOf("## Events"));
const rows = Array.from(table.matchAll(/^\| `(.+)` \| `(.+)` \|$/gm), ([, theirs, ours]) => [theirs, ours]).slice(1);

const folder = temporaryFolder();
let server: ServerProcess;
let client: Client;

beforeAll(async () => {
  server = await ServerProcess.start({ dataDir: join(folder, "data") });
  client = await connect({ endpoints: server.endpoint, timeoutMs: defaultTimeoutMs });
});

afterAll(async () => {
  await client.close();
  await server.kill();
  removeFolder(folder);
});

/** The result, unless it is a library's own response, and the keys afterwards. */
async function outcome(source: string, library: Client | Etcd3): Promise<unknown> {
  await client.delete({ prefix: "" });
  let revision = 0;
  for (const [key, value] of Object.entries({ b2: "3", a: "1", b1: "2" }))
    ({ revision } = await client.put(key, value));
  const run = compileFunction(`return (async () => ${source})()`, ["client", "collect", "revision"]);
  const result: unknown = await Reflect.apply(run, undefined, [library, collect, revision]);
  const entries = await collect(await client.list({ prefix: "" }));
  return {
    result: isRead(source) ? comparable(result) : undefined,
    keys: entries.map(({ key, value, version, lease }) => [key, value, version, lease !== 0n]),
    isCompacted: await client.get("a", { revision: revision - 1 }).then(
      () => false,
      () => true,
    ),
  };
}

function isRead(source: string): boolean {
  return !/^await (client\.(put|update|bytes\.update|delete|stm|lease|renewLease|kv|compact)\b|\()/.test(source);
}

function comparable(result: unknown): unknown {
  return result instanceof Uint8Array ? [...result] : (result ?? undefined);
}

test("every row of the table is found", () => {
  expect(rows).toHaveLength(table.split("\n| `").length - 2);
});

test.each(rows)("%s", async (theirs, ours) => {
  const etcd3 = new Etcd3({ hosts: server.endpoint });
  try {
    expect(await outcome(ours, client)).toEqual(await outcome(theirs, etcd3));
  } finally {
    etcd3.close();
  }
});

test("the two libraries share an election, but not a lock", async () => {
  const etcd3 = new Etcd3({ hosts: server.endpoint });
  try {
    const campaign = await etcd3.election("shared").campaign("theirs").wait();
    expect((await client.leader("election/shared"))?.value).toBe("theirs");
    await campaign.resign();
    await using leadership = await client.campaign("election/shared", "ours");
    expect(await etcd3.election("shared").leader()).toBe("ours");
    await (await etcd3.lock("election/shared").acquire()).release();
    expect(leadership.signal.aborted).toBe(false);
  } finally {
    etcd3.close();
  }
});
