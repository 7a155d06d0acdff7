import { request } from "node:http";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { type Change, startEtcd } from "./index.ts";

function waitForValue<T>(getValue: () => T | undefined): Promise<T> {
  return expect
    .poll(getValue, { timeout: 30_000, interval: 5 })
    .toBeDefined()
    .then(() => getValue() as T);
}

test("an in-memory etcd serves requests and closes at the end of its scope", async () => {
  let endpoint: string;
  {
    await using etcd = await startEtcd();
    ({ endpoint } = etcd);
    expect(await etcd.client.put("greeting", "hello")).toBe(2n);
    expect(await etcd.client.get("greeting")).toBe("hello");
    expect(await etcd.client.entry("greeting")).toMatchObject({ version: 1n, modRevision: 2n, lease: 0n });
    expect(await etcd.client.putIf("greeting", 1n, "late")).toBe(false);
    expect(await etcd.client.putIf("greeting", 2n, "again")).toBe(true);
    expect(await etcd.client.get("greeting", { revision: 2n })).toBe("hello");
    expect(await etcd.client.list("greet")).toHaveLength(1);
    expect(await etcd.client.list("")).toHaveLength(1);
    expect(await etcd.client.delete("greeting")).toBe(true);
    expect(await etcd.client.delete("greeting")).toBe(false);
  }
  await expect(health(endpoint)).rejects.toThrow(/ECONNREFUSED/);
});

test("/health is served on the client port", async () => {
  await using etcd = await startEtcd();
  expect(await health(etcd.endpoint)).toBe('{"health":"true","reason":""}');
});

test("acknowledged writes survive a crash and a stop, and the endpoint stays the same", async () => {
  await using etcd = await startEtcd();
  const { endpoint } = etcd;
  for (let round = 0; round < 5; round++) {
    await etcd.client.put(`key-${round}`, "kept");
    if (round % 2 === 0) etcd.crash();
    else await etcd.stop();
    expect(etcd.isRunning).toBe(false);
    await etcd.restart();
    expect(etcd.endpoint).toBe(endpoint);
    expect(await etcd.client.list("key-")).toHaveLength(round + 1);
  }
});

test("a watch resumes after a crash and delivers every change exactly once", async () => {
  await using etcd = await startEtcd();
  const changes: Change[] = [];
  const stop = etcd.client.watch("w/", (change) => changes.push(change), { prefix: true, fromRevision: 1n });
  await etcd.client.put("w/1", "a");
  await waitForValue(() => changes[0]);
  etcd.crash();
  await etcd.restart();
  await etcd.client.put("w/2", "b");
  await etcd.client.delete("w/1");
  await waitForValue(() => changes[2]);
  stop();
  expect(changes).toEqual([
    { type: "put", key: "w/1", value: "a", revision: 2n },
    { type: "put", key: "w/2", value: "b", revision: 3n },
    { type: "delete", key: "w/1", revision: 4n },
  ]);
});

test("data in a dataDir persists for the next start", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-testing-"));
  try {
    {
      await using etcd = await startEtcd({ dataDir: join(folder, "data") });
      await etcd.client.put("on", "disk");
      expect(() => etcd.crash()).toThrow(/real disk/);
    }
    await using etcd = await startEtcd({ dataDir: join(folder, "data") });
    expect(await etcd.client.get("on")).toBe("disk");
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("a dataDir that another etcd uses is rejected with an error that names it", async () => {
  const folder = mkdtempSync(join(tmpdir(), "quorate-testing-"));
  try {
    await using etcd = await startEtcd({ dataDir: folder });
    await expect(startEtcd({ dataDir: folder })).rejects.toThrow(
      `Cannot start an etcd in ${folder}: another etcd is using it`,
    );
    expect(await etcd.client.put("k", "v")).toBe(2n);
  } finally {
    rmSync(folder, { recursive: true });
  }
});

test("flags are passed to the member, and invalid flags are rejected with etcd's message", async () => {
  await using etcd = await startEtcd({ flags: ["--max-request-bytes=1024"] });
  await expect(etcd.client.put("big", "x".repeat(4096))).rejects.toThrow("etcdserver: request is too large");
  await expect(startEtcd({ flags: ["--no-such-flag"] })).rejects.toThrow(
    "flag provided but not defined: -no-such-flag",
  );
});

const instanceCount = fullOr(200, 30);

test(`one process can run ${instanceCount} instances, concurrently and in sequence`, async () => {
  const many = await Promise.all(Array.from({ length: 20 }, () => startEtcd()));
  await Promise.all(many.map(({ client }, position) => client.put("me", `${position}`)));
  expect(await Promise.all(many.map(({ client }) => client.get("me")))).toEqual(
    many.map((_, position) => `${position}`),
  );
  await Promise.all(many.map((etcd) => etcd[Symbol.asyncDispose]()));
  for (let round = 0; round < instanceCount - many.length; round++) {
    await using etcd = await startEtcd();
    await etcd.client.put("round", `${round}`);
  }
}, 240_000);

function health(endpoint: string): Promise<string> {
  return new Promise((resolve, reject) => {
    request(`${endpoint}/health`, (response) => {
      let body = "";
      response.setEncoding("utf8");
      response.on("data", (chunk: string) => (body += chunk));
      response.on("end", () => resolve(body));
    })
      .on("error", reject)
      .end();
  });
}
