import { expect, onTestFinished, test } from "vitest";
import { testPlatform } from "../../test/support/member.ts";
import { PeerClient } from "./client.ts";
import { PeerServer } from "./server.ts";
import { registerWaiterHandler, waiterPath, type WaiterOutcome, type WaiterRequest } from "./waiter-handler.ts";

const platform = testPlatform();
const timeoutMs = 10_000;
const waiter = {
  key: Buffer.from([0xff, 0]),
  createRevision: 5,
  index: 9,
  caller: { username: "ann", revision: 3 },
  isRecent: false,
};
const valid = { key: "YQ==", createRevision: 5, index: 9, username: "", authRevision: 0 };

async function serve(hasRoute: boolean): Promise<{ url: string; client: PeerClient; decided: WaiterRequest[] }> {
  const server = new PeerServer(platform);
  const decided: WaiterRequest[] = [];
  const decide = (request: WaiterRequest): Promise<WaiterOutcome> =>
    Promise.resolve(decided.push(request) === 1 ? "again" : "done");
  if (hasRoute) registerWaiterHandler(server, { clusterId: 0xabcn, bodyBytesMax: 1000, decide });
  const listener = await platform.network.listen({ host: "127.0.0.1", port: 0 }, (each) =>
    server.handleConnection(each),
  );
  const client = new PeerClient({ platform, dialTimeoutMs: timeoutMs });
  onTestFinished(async () => {
    client.close();
    server.close();
    await listener.close();
  });
  return { url: `http://127.0.0.1:${(listener.address as { port: number }).port}`, client, decided };
}

test("a request and its outcome arrive unchanged", async () => {
  const { url, client, decided } = await serve(true);
  expect(await client.deleteWaiter(url, 0xabcn, waiter, timeoutMs)).toBe("again");
  const recent = { ...waiter, isRecent: true };
  expect(await client.deleteWaiter(url, 0xabcn, recent, timeoutMs)).toBe("done");
  expect(decided).toEqual([waiter, recent]);
});

test("a peer without the route is recognized", async () => {
  const { url, client } = await serve(false);
  expect(await client.deleteWaiter(url, 0xabcn, waiter, timeoutMs)).toBe("unsupported");
});

test.each([
  ["another cluster's ID", "abd", JSON.stringify(valid), 412],
  ["no JSON", "abc", "{", 400],
  ["an empty key", "abc", JSON.stringify({ ...valid, key: "" }), 400],
  ["a negative index", "abc", JSON.stringify({ ...valid, index: -1 }), 400],
  ["no create revision", "abc", JSON.stringify({ ...valid, createRevision: undefined }), 400],
  ["a large body", "abc", JSON.stringify({ ...valid, username: "a".repeat(1000) }), 413],
])("a request with %s is rejected", async (_, clusterId, body, status) => {
  const { url, decided } = await serve(true);
  const response = await fetch(url + waiterPath, { method: "POST", headers: { "X-Etcd-Cluster-Id": clusterId }, body });
  expect([response.status, decided]).toEqual([status, []]);
});
