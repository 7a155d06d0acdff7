/** Deliberately slow clients, endless bodies and login floods against running members, over real sockets. */
import { connect } from "node:net";
import { request } from "node:http";
import { readFileSync } from "node:fs";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { methods } from "../../src/client/methods.ts";
import { ManualClock } from "../support/manual-clock.ts";
import { connectionPair } from "../support/memory-connection.ts";
import { connect as connectClient, put, withClient } from "../support/client.ts";
import { defaultTimeoutMs, removeFolder, ServerProcess, temporaryFolder } from "../support/process.ts";
import { Http1Connection } from "../../src/http1/server-connection.ts";

const options = { timeoutMs: defaultTimeoutMs };

describe("the peer port", () => {
  let folder: string;
  let server: ServerProcess;

  beforeAll(async () => {
    folder = temporaryFolder();
    server = await ServerProcess.start({ dataDir: `${folder}/data` });
  });

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  /** Posts chunks until the member closes the connection. */
  function postEndlessly(path: string, method: string): Promise<{ status: number; sentBytes: number }> {
    return new Promise((resolve) => {
      let status = 0;
      let sentBytes = 0;
      let isOver = false;
      const chunk = Buffer.alloc(64 << 10, 1);
      const sent = request(`${server.peerUrl}${path}`, {
        method,
        agent: false,
        headers: { "transfer-encoding": "chunked" },
      });
      const writeMore = (): void => {
        while (!isOver) {
          sentBytes += chunk.length;
          if (!sent.write(chunk)) return void sent.once("drain", writeMore);
        }
      };
      sent.on("response", (response) => {
        status = response.statusCode ?? 0;
        response.resume();
      });
      sent.on("error", () => undefined); // the member may close the connection during a write
      sent.on("close", () => {
        isOver = true;
        resolve({ status, sentBytes });
      });
      writeMore();
    });
  }

  test.each([
    ["POST", "/leases"],
    ["POST", "/leases/internal"],
    ["GET", "/members/hashkv"],
  ])("%s %s: an endless body is rejected after 64 KiB (PR 22132)", async (method, path) => {
    const { status, sentBytes } = await postEndlessly(path, method);
    // A TCP reset may overtake the response.
    expect([413, 0]).toContain(status);
    expect(sentBytes).toBeLessThan(16 << 20);
    await withClient(server.endpoint, (client) => put(client, "a", "served"));
  });

  test("an endless Raft message or snapshot from a non-member is rejected before it is read", async () => {
    for (const path of ["/raft", "/raft/snapshot", "/raft/probing"]) {
      const { sentBytes } = await postEndlessly(path, "POST");
      expect(sentBytes).toBeLessThan(64 << 20);
    }
    const kilobytes = /VmHWM:\s+(\d+) kB/.exec(readFileSync(`/proc/${server.pid}/status`, "utf8"))?.[1];
    expect(Number(kilobytes) / 1024).toBeLessThan(400);
  });

  test(
    "a client that sends nothing, or stops inside the request headers, is disconnected",
    async () => {
      const port = Number(new URL(server.peerUrl).port);
      const closed = ["", "GET /version HTTP/1.1\r\nHost: x\r\n"].map((partialRequest) => {
        const socket = connect(port, "127.0.0.1", () => socket.write(partialRequest));
        socket.on("error", () => undefined);
        return new Promise((resolve) => socket.on("close", resolve));
      });
      await Promise.all(closed);
    },
    2 * defaultTimeoutMs,
  );
});

test("request headers that arrive one byte per second on the peer port time out (in virtual time)", async () => {
  const clock = new ManualClock();
  const [near, far] = connectionPair(clock);
  let isClosed = false;
  const httpConnection = new Http1Connection({
    connection: far,
    clock,
    handler: () => undefined,
    closed: () => (isClosed = true),
  });
  httpConnection.receive(Buffer.from("GET /version HTTP/1.1\r\nX: "));
  for (let second = 0; second < 60 && !isClosed; second++) {
    near.write(Buffer.from("x"));
    await clock.advanceAsync(1000);
  }
  expect(isClosed).toBe(true);
});

describe("passwords", () => {
  let folder: string;
  let server: ServerProcess;

  beforeAll(async () => {
    folder = temporaryFolder();
    server = await ServerProcess.start({ dataDir: `${folder}/data`, args: ["--bcrypt-cost=9"] });
    await withClient(server.endpoint, async (client) => {
      await client.call(methods.userAdd, { name: "root", password: "root" }, options);
      await client.call(methods.userGrantRole, { user: "root", role: "root" }, options);
      await client.call(methods.authEnable, {}, options);
    });
  });

  afterAll(async () => {
    await server.stop();
    removeFolder(folder);
  });

  test("an unknown user takes as long as a wrong password", async () => {
    await withClient(server.endpoint, async (client) => {
      const timeLogin = async (name: string): Promise<number> => {
        const startMs = performance.now();
        await expect(client.call(methods.authenticate, { name, password: "guess" }, options)).rejects.toThrow(
          "etcdserver: authentication failed, invalid user ID or password",
        );
        return performance.now() - startMs;
      };
      const known: number[] = [];
      const unknown: number[] = [];
      for (let n = 0; n < 9; n++) {
        known.push(await timeLogin("root"));
        unknown.push(await timeLogin(`nobody${n}`));
      }
      const median = (samples: number[]): number => samples.sort((a, b) => a - b)[4];
      expect(median(unknown)).toBeGreaterThan(median(known) / 3);
    });
  });

  test("a flood of logins waits and does not block other clients", async () => {
    const attacker = connectClient(server.endpoint);
    const owner = connectClient(server.endpoint, { user: "root", password: "root" });
    await put(owner, "a", "before");
    let rejectedCount = 0;
    const texts = new Map<string, number>();
    for (let n = 0; n < 3000; n++) {
      void attacker.call(methods.authenticate, { name: "root", password: `guess${n}` }, options).then(
        () => undefined,
        (error: unknown) => {
          rejectedCount++;
          const text = (error as Error).message;
          texts.set(text, (texts.get(text) ?? 0) + 1);
        },
      );
    }
    await expect.poll(() => rejectedCount, { timeout: defaultTimeoutMs }).toBeGreaterThan(0);
    // Hashing the whole queue takes many seconds.
    let puts = 0;
    while (puts < 100) {
      await put(owner, "a", `${puts}`);
      puts++;
    }
    expect(rejectedCount).toBeLessThan(3000);
    expect(texts.has("etcdserver: too many requests")).toBe(false);
    attacker.close();
    owner.close();
  });
});
