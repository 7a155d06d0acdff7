/** `get`, `space` and `history` on a backup. */
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { expect, test } from "vitest";
import { put } from "../support/client.ts";
import { moment, startContinuous, startPastMember } from "../support/past-member.ts";
import { program } from "../support/process.ts";

const iso = (timeMs: number): string => new Date(timeMs).toISOString();

test("get, space and history read the past, and a time after the end needs an idle cluster", async () => {
  const { client, kill, repository, play, backedUp, quorate } = await startContinuous();
  const from = `--from=${repository}`;
  const object = (data: string, ...managers: string[]): string => {
    const managedFields = managers.map((manager) => ({ manager, operation: "Update", time: "2026-01-01T00:00:00Z" }));
    return JSON.stringify({
      apiVersion: "v1",
      kind: "ConfigMap",
      metadata: { name: "a", managedFields },
      data: { data },
    });
  };
  await put(client, "/registry/configmaps/shop/a", object("1", "helm"));
  await put(client, "/registry/configmaps/shop/a", object("2", "helm", "kubectl-edit"));
  await play(`a=old events/1=${"x".repeat(9000)} events/2=${"x".repeat(9000)}`);
  const earlier = iso(await moment());
  await play(`a=new -events/1 -events/2 events/3=${"x".repeat(8000)} events/4=${"x".repeat(8000)}`);
  await play(`${[1, 2, 3].map((name) => `logs/${name}=${"x".repeat(2000)}`).join(" ")} compact o=1`);
  await backedUp();
  const idle = iso(await moment());
  const get = async (...args: string[]): Promise<string> => {
    const { stdout, stderr } = await quorate("get", "/c/a", from, ...args);
    return stdout.split("\n").at(1) ?? stderr;
  };
  const space = async (...args: string[]) => JSON.parse((await quorate("space", from, "-w", "json", ...args)).stdout);

  expect(await get(`--time=${idle}`)).toBe("new");
  expect((await quorate("history", "/registry/configmaps/shop/a", from)).stdout).toMatch(
    /^revision 3: modified.*\nat \S+Z by kubectl-edit$[^]*^revision 2: created.*\nat \S+Z by helm$/m,
  );
  const [{ keys, live, history }] = JSON.parse((await quorate("space", "-w", "json")).stdout);
  await kill();
  expect([await get(), await get("--rev=4"), await get(`--time=${earlier}`)]).toEqual(["new", "old", "old"]);
  expect(await get(`--time=${idle}`, "--command-timeout=100ms")).toContain("no cluster confirms");
  expect(await space()).toMatchObject([{ keys, live, history }]);
  const [before] = await space(`--time=${earlier}`);
  expect(before).toMatchObject({ revision: 6, keys: 4 });
  expect(await space(`--since=${earlier}`)).toMatchObject({
    sinceRevision: 6,
    growth: { keys: keys - 4, live: live - before.live, prefixes: [{ prefix: "/c/logs/", keys: 3 }] },
  });
  expect((await quorate("space", from, "--since=6")).stdout).toMatch(/^\/c\/logs\/ +\+6\.\d kB/m);
  expect((await quorate("space", "--since=6")).stderr).toContain("--since needs --from");
});

test("a time among writes that were uploaded later is refused, and a restart of an idle member is no gap", async () => {
  const { repository, play, backedUp, restart, quorate } = await startContinuous();
  const get = (timeMs: number) => quorate("get", "/c/a", `--from=${repository}`, `--time=${iso(timeMs)}`);
  await play("a=1");
  await backedUp();
  const idle = await moment();
  await restart();
  await play("a=2");
  await backedUp();
  await restart([]);
  await play("a=3");
  const unknown = await moment();
  await play("a=4");
  await restart();
  await backedUp();
  expect((await get(idle)).stdout).toMatch(/^1$/m);
  expect(await get(unknown)).toMatchObject({ exit: 1, stderr: expect.stringContaining("does not cover") });
});

test("with snapshots alone, a time is covered only if nothing was written between it and a snapshot", async () => {
  const { repository, play, quorate } = await startPastMember();
  const get = async (timeMs: number): Promise<string> => {
    const { stdout, stderr } = await quorate("get", "/c/a", `--from=${repository}`, `--time=${iso(timeMs)}`);
    return stdout.split("\n").at(1) ?? stderr;
  };
  await play("a=1 save a=2");
  const between = await moment();
  await play("a=3 save");
  const after = await moment();
  expect(await get(between)).toMatch(/does not cover.*the next backup has revision 4/);
  expect(await get(after)).toBe("3");
  await play("a=4");
  expect(await get(after)).toMatch(/does not cover.*reached revision 5/);
});

test("no file with the backup's data has a name, so none is left after SIGKILL", async () => {
  const { folder, repository, play } = await startPastMember();
  await play(`a=${"x".repeat(1_000_000)} save`);
  const directory = join(folder, "tmp");
  mkdirSync(directory);
  const child = spawn(program("quorate"), ["get", "/c/a", `--from=${repository}`], {
    env: { ...process.env, TMPDIR: directory },
  });
  // The command waits for its output to be read, with the database open.
  await once(child.stdout, "readable");
  child.kill("SIGKILL");
  expect(await once(child, "exit")).toEqual([null, "SIGKILL"]);
  expect(readdirSync(directory)).toEqual([]);
});
