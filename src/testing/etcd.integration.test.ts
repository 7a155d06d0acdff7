import { request } from "node:http";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, test } from "vitest";
import { fullOr } from "../../test/support/counts.ts";
import { startEtcd } from "./index.ts";

test("an in-memory etcd serves requests and closes at the end of its scope", async () => {
  let endpoint: string;
  {
    await using etcd = await startEtcd();
    ({ endpoint } = etcd);
    expect(await etcd.client.put("greeting", "hello")).toEqual({ revision: 2 });
    expect(await etcd.client.get("greeting")).toMatchObject({ value: "hello" });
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
    expect(await etcd.client.count({ prefix: "key-" })).toBe(round + 1);
  }
});

test("a watch resumes after a crash and delivers every change exactly once", async () => {
  await using etcd = await startEtcd();
  const watch = await etcd.client.watch({ prefix: "w/" });
  await etcd.client.put("w/1", "a");
  const changes = [(await watch.next()).value];
  etcd.crash();
  await etcd.restart();
  await etcd.client.put("w/2", "b");
  await etcd.client.delete("w/1");
  changes.push((await watch.next()).value, (await watch.next()).value);
  expect(changes).toMatchObject([
    { type: "put", key: "w/1", value: "a", modRevision: 2 },
    { type: "put", key: "w/2", value: "b", modRevision: 3 },
    { type: "delete", key: "w/1", modRevision: 4 },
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
    expect(await etcd.client.get("on")).toMatchObject({ value: "disk" });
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
    expect(await etcd.client.put("k", "v")).toEqual({ revision: 2 });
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
  expect(await Promise.all(many.map(({ client }) => client.get("me")))).toMatchObject(
    many.map((_, position) => ({ value: `${position}` })),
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
