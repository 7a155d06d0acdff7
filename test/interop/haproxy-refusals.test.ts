/** HAProxy in HTTP/2 mode sends REFUSED_STREAM for a write that the member has applied, if it loses the member before the response. */
import { once } from "node:events";
import * as net from "node:net";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { type Client, connect } from "../../src/client/api/index.ts";
import { type Front, http2Balancer } from "../client/fronts.ts";
import { eventually, TestCluster } from "../support/cluster.ts";
import { ConsoleProcess } from "../support/console-process.ts";
import { defaultTimeoutMs as timeoutMs, externalProgram, program, runAsync } from "../support/process.ts";

const haproxy = externalProgram("haproxy");

describe.skipIf(haproxy === undefined)("when HAProxy in HTTP/2 mode loses a response", () => {
  let cluster: TestCluster;
  let front: Front;
  let direct: Client;
  let proxied: Client;
  /** The response to the next request that contains this text is lost. */
  let trigger: string | undefined;
  let cut: (() => void) | undefined;

  const relay = net.createServer((near) => {
    const far = net.connect(cluster.members[0].ports.client, "127.0.0.1");
    near.pipe(far).pipe(near);
    near.on("data", (chunk: Buffer) => {
      if (trigger === undefined || !chunk.includes(trigger)) return;
      trigger = undefined;
      far.unpipe(near);
      cut = () => near.destroy();
    });
    for (const socket of [near, far]) {
      socket.on("error", () => undefined).on("close", () => (near.destroy(), far.destroy()));
    }
  });

  beforeAll(async () => {
    cluster = await TestCluster.bootstrap([undefined]);
    await once(relay.listen(0, "127.0.0.1"), "listening");
    front = await http2Balancer(haproxy ?? "", cluster.folder, (relay.address() as net.AddressInfo).port);
    direct = await connect({ endpoints: cluster.members[0].endpoint, timeoutMs });
    proxied = await connect({ endpoints: front.endpoints, timeoutMs });
  });

  afterAll(async () => {
    await Promise.all([direct.close(), proxied.close(), front[Symbol.asyncDispose]()]);
    relay.close();
    await cluster.close();
  });

  /** Cuts HAProxy's connection after the member has applied the request that contains `text`. */
  async function loseResponse<T>(text: string, send: () => Promise<T>): Promise<{ result: unknown; writes: number }> {
    const revision = async (): Promise<number> => (await direct.status()).revision;
    // HAProxy refuses only on a connection that it reuses.
    await proxied.get("other");
    const before = await revision();
    [trigger, cut] = [text, undefined];
    const outcome = send().catch((error: unknown) => error);
    await eventually("the write is applied", async () => (await revision()) > before);
    cut!();
    return { result: await outcome, writes: (await revision()) - before };
  }

  test.each<[string, (key: string) => Promise<unknown>]>([
    ["put", (key) => proxied.put(key, "v")],
    ["delete", (key) => proxied.delete(key)],
    ["txn", (key) => proxied.txn({ success: [{ put: key, value: "v" }] })],
    ["update", (key) => proxied.update("counter", () => key)],
  ])("quorate/client reports an unknown outcome of %s, which is applied once", async (name, write) => {
    const key = `key-of-${name}`;
    await direct.put(key, "old");
    expect(await loseResponse(key, () => write(key))).toMatchObject({
      result: { name: "UnknownOutcomeError", message: expect.stringContaining("REFUSED_STREAM") as unknown },
      writes: 1,
    });
  });

  test("quorate/client repeats a request that is safe to repeat", async () => {
    const { result, writes } = await loseResponse("key-of-lock", () => proxied.lock("key-of-lock"));
    expect([result instanceof Error, writes]).toEqual([false, 1]);
  });

  test("the console reports an unknown outcome, not a conflict", async () => {
    await using served = await ConsoleProcess.start(front.endpoints, ["--allow-writes"]);
    const write = { key: "edited", modRevision: 0, type: "put", encoding: "text", text: "console-value" } as const;
    const { result } = await loseResponse(write.text, () => served.call("write", write));
    expect(String(result)).toMatch(/outcome-unknown.*REFUSED_STREAM/);
  });

  test("etcdctl repeats the write, as upstream's does", async () => {
    const args = [`--endpoints=${front.endpoints[0]}`, "--command-timeout=60s", "put", "key-of-etcdctl", "v"];
    const outcome = await loseResponse("key-of-etcdctl", () => runAsync(program("etcdctl"), args));
    expect(outcome).toMatchObject({ result: { stdout: "OK\n" }, writes: 2 });
  });
});
