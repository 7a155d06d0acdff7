/** The behavior of `quorate/client` that must hold for every server: quorate in the integration suite, upstream etcd in the interop suite. */
import { type ChildProcess, spawn } from "node:child_process";
import { once } from "node:events";
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import {
  type Client,
  CompactedError,
  connect,
  LeaseLostError,
  UnknownOutcomeError,
} from "../../src/client/api/index.ts";
import { methods } from "../../src/client/methods.ts";
import { withClient } from "../support/client.ts";
import { TestCluster } from "../support/cluster.ts";
import { eventually } from "../support/eventually.ts";
import { defaultTimeoutMs as timeoutMs } from "../support/process.ts";
import { describeApi } from "./api-scenarios.ts";
import { direct, type Front, type StartFront } from "./fronts.ts";
import { aborted, collect, enableAuth } from "./support.ts";

export interface Programs {
  readonly etcd: string;
  readonly etcdctl: string;
}

/** A small request limit makes members fragment watch responses early. */
const flags = ["--max-request-bytes=262144", "--bcrypt-cost=4"];

/** @param startFront - by default the client connects to the members. */
export function describeScenarios(programs: () => Programs, startFront: StartFront = direct): void {
  describe("one member", () => {
    let cluster: TestCluster;
    let front: Front;
    /** Bypasses the front. */
    let endpoint: string;
    let client: Client;

    beforeAll(async () => {
      cluster = await TestCluster.bootstrap([programs().etcd], flags);
      endpoint = cluster.members[0].endpoint;
      front = await startFront(cluster);
      client = await connect({ endpoints: front.endpoints, timeoutMs });
    });

    afterAll(async () => {
      await client.close();
      await front[Symbol.asyncDispose]();
      await cluster.close();
    });

    const compact = (revision: number): Promise<unknown> =>
      withClient(endpoint, (raw) => raw.call(methods.compact, { revision: BigInt(revision), physical: true }));
    const contenders = (name: string, count: number): Promise<unknown> =>
      eventually(
        `${name} has ${count} contenders`,
        async () => (await client.list({ prefix: `${name}/` })).count === count,
      );

    test("reads and writes text and bytes", async () => {
      const { revision } = await client.put("grüße", "\uFEFF😀");
      const entry = { createRevision: revision, modRevision: revision, version: 1, lease: 0n };
      expect(await client.get("grüße")).toEqual({ ...entry, key: "grüße", value: "\uFEFF😀" });
      await client.put("grüße", "");
      expect(await client.get("grüße", { serializable: true })).toMatchObject({ value: "", version: 2 });
      expect(await client.get("grüße", { revision })).toMatchObject({ version: 1 });
      expect(await client.delete("grüße")).toEqual({ revision: revision + 2, deleted: 1 });
      expect(await client.get("grüße")).toBeUndefined();

      const keys = [Uint8Array.of(0xfe, 0xff), Uint8Array.of(0xff), Uint8Array.of(0xff, 0), Uint8Array.of(0xff, 0xff)];
      for (const key of keys) await client.put(key, key);
      const list = await client.bytes.list({ prefix: Uint8Array.of(0xff) }, { pageSize: 1 });
      expect((await collect(list)).map(({ value }) => value)).toEqual(keys.slice(1));
      // Paging must not depend on the decoded keys.
      expect(await collect(await client.list({ start: keys[0] }, { pageSize: 1 }))).toHaveLength(4);
      expect((await client.delete({ start: keys[0], end: keys[3] })).deleted).toBe(3);
      expect((await client.delete({ prefix: "" })).deleted).toBe(1);
    });

    test("runs the branch of a transaction that the comparisons select", async () => {
      await using lease = await client.lease(60);
      const { revision } = await client.put("txn/a", "1", { lease });
      const result = await client.txn({
        compare: [
          { key: "txn/a", value: "1" },
          { key: "txn/a", version: 0, is: ">" },
          { key: "txn/a", modRevision: revision + 1, is: "<" },
          { key: "txn/a", lease },
          { key: "txn/a", lease: 0n, is: "!=" },
          { key: "txn/b", createRevision: 0 },
        ],
        success: [{ put: "txn/b", value: "2" }, { get: { prefix: "txn/" } }, { delete: "txn/a" }],
      });
      expect(result).toMatchObject({
        succeeded: true,
        revision: revision + 1,
        results: [{ entries: [] }, { entries: [{ value: "1", lease: lease.id }, { value: "2" }] }, { deleted: 1 }],
      });
      expect(await client.txn({ compare: [{ key: "txn/b", version: 0 }], failure: [{ get: "txn/b" }] })).toMatchObject({
        succeeded: false,
        results: [{ entries: [{ value: "2" }] }],
      });
    });

    test("reports rejected writes as not applied", async () => {
      const rejections = [
        [client.put("k", "v", { lease: 1n }), "NotFound"],
        [client.put("k", new Uint8Array(300_000)), "InvalidArgument"],
        [client.put("k", new Uint8Array(5_000_000)), "ResourceExhausted"],
      ] as const;
      await Promise.all(
        rejections.map(([put, code]) => expect(put).rejects.toMatchObject({ name: "EtcdError", code })),
      );
    });

    test("lists at one revision, and reports its compaction", async () => {
      const keys = Array.from({ length: 100 }, (_, index) => `list/${1000 + index}`);
      const { revision } = await client.txn({ success: keys.map((key) => ({ put: key, value: "old" })) });
      const list = await client.list({ prefix: "list/" }, { pageSize: 7 });
      expect(list).toMatchObject({ revision, count: 100 });
      await client.delete({ start: "list/1050", end: "list0" });
      const { revision: later } = await client.put("list/1020", "new");
      expect((await collect(list)).map(({ key, value }) => key + value)).toEqual(keys.map((key) => `${key}old`));
      const earlier = await client.list({ prefix: "list/" }, { revision, keysOnly: true });
      expect(earlier.revision).toBe(revision);
      expect((await collect(earlier)).map(({ key, value }) => key + value)).toEqual(keys);

      await compact(later);
      await expect(collect(list)).rejects.toBeInstanceOf(CompactedError);
      const watch = await client.watch({ prefix: "list/" }, { fromRevision: revision });
      await expect(watch.next()).rejects.toMatchObject({ name: "CompactedError", compactRevision: later });
    });

    test("watches from now, with previous entries and fragmented responses", async () => {
      const keys = Array.from({ length: 10 }, (_, index) => `watch/${index}`);
      for (const key of keys) await client.put(key, key.repeat(30_000));
      await using watch = await client.watch({ prefix: "watch/" }, { previous: true });
      const { revision } = await client.delete({ prefix: "watch/" });
      await client.put("watch/0", "again");
      const events = await collect(watch, 11);
      expect(
        events.map(({ type, key, modRevision, previous }) => [type, key, modRevision, previous?.value.length]),
      ).toEqual([
        ...keys.map((key) => ["delete", key, revision, 210_000]),
        ["put", "watch/0", revision + 1, undefined],
      ]);
    });

    test("an unread watch blocks neither requests nor other watches, and loses nothing", async () => {
      await using unread = await client.watch("slow");
      await using other = await client.watch("slow");
      const value = new Uint8Array(200_000);
      for (let version = 1; version <= 40; version++) {
        await client.put("slow", value);
        expect((await other.next()).value?.version).toBe(version);
      }
      expect((await collect(unread, 40)).map(({ version }) => version)).toEqual(
        Array.from({ length: 40 }, (_, at) => at + 1),
      );
    });

    test("renews a lease, and notices its revocation by another client", async () => {
      await using lease = await client.lease(6);
      await client.put("leased", "v", { lease });
      await withClient(endpoint, (raw) => raw.call(methods.leaseRevoke, { ID: lease.id }));
      expect(await aborted(lease.signal)).toBeInstanceOf(LeaseLostError);
      expect(await client.get("leased")).toBeUndefined();
      await lease.revoke();
    });

    test("grants a lock in order of arrival, with increasing tokens", async () => {
      const first = await client.lock("queue");
      const controller = new AbortController();
      const impatient = client.lock("queue", { signal: controller.signal });
      await contenders("queue", 2);
      const third = client.lock("queue");
      await contenders("queue", 3);
      controller.abort(new Error("enough"));
      await expect(impatient).rejects.toThrow("enough");
      await contenders("queue", 2);
      expect(await client.tryLock("queue")).toBeUndefined();
      expect((await client.txn({ compare: [first.guard] })).succeeded).toBe(true);

      await client.delete(first.key);
      expect(await aborted(first.signal)).toBeInstanceOf(LeaseLostError);
      await using next = await third;
      expect(next.token).toBeGreaterThan(first.token);
      expect((await client.txn({ compare: [first.guard] })).succeeded).toBe(false);
      await first.release();
      expect(next.signal.aborted).toBe(false);
    });

    test("excludes etcdctl lock, in both directions", async () => {
      const held = await client.lock("shared");
      await using tool = new Etcdctl(programs().etcdctl, endpoint, "lock", "shared");
      await contenders("shared", 2);
      expect(tool.output).toBe("");
      await held.release();
      await eventually("etcdctl holds the lock", () => tool.output.startsWith("shared/"));
      expect(await client.tryLock("shared")).toBeUndefined();
      const waiting = client.lock("shared");
      await contenders("shared", 2);
      await tool.stop();
      await (await waiting).release();
    });

    test("takes part in an election with etcdctl elect", async () => {
      const states = client.observe("vote")[Symbol.asyncIterator]();
      expect(await states.next()).toEqual({ done: false, value: undefined });
      await using rival = new Etcdctl(programs().etcdctl, endpoint, "elect", "vote", "tool");
      expect((await states.next()).value).toMatchObject({ value: "tool" });
      await eventually("etcdctl leads", () => rival.output.includes("tool"));
      const campaign = client.campaign("vote", "library");
      await contenders("vote", 2);
      expect((await client.leader("vote"))?.value).toBe("tool");
      await rival.stop();
      const leadership = await campaign;
      expect((await states.next()).value).toMatchObject({ key: leadership.key, value: "library" });

      await using listener = new Etcdctl(programs().etcdctl, endpoint, "elect", "--listen", "vote");
      await eventually("etcdctl sees the leader", () => listener.output === `${leadership.key}\nlibrary\n`);
      await leadership.proclaim("ready");
      await eventually("etcdctl sees the new value", () => listener.output.endsWith("\nready\n"));
      await leadership.release();
      await expect(leadership.proclaim("late")).rejects.toBeInstanceOf(LeaseLostError);
      expect(await client.leader("vote")).toBeUndefined();
    });

    test("closing releases locks and ends watches", async () => {
      const other = await connect({ endpoints: front.endpoints, timeoutMs });
      const lock = await other.lock("closing");
      const next = (await other.watch("nothing")).next();
      const waiting = other.lock("closing").catch((error: unknown) => error);
      await contenders("closing", 2);
      await other.close();
      expect(lock.signal.aborted).toBe(true);
      expect((await next).done).toBe(true);
      expect(await waiting).toMatchObject({ message: "the client is closed" });
      await expect(other.put("k", "v")).rejects.toMatchObject({ name: "EtcdError", code: "Canceled" });
      await contenders("closing", 0);
    });

    describeApi(() => ({ client, connectAnother: () => connect({ endpoints: front.endpoints, timeoutMs }) }));

    // Last, because it leaves authentication enabled.
    test("authenticates, and replaces an invalidated token", async () => {
      const auth = { user: "app", password: "secret" };
      await using early = await connect({ endpoints: front.endpoints, auth, timeoutMs });
      await withClient(endpoint, (raw) => enableAuth(raw, "app/"));
      const { revision } = await early.put("app/k", "1");
      const invalidate = (): Promise<unknown> =>
        withClient(endpoint, (raw) => raw.call(methods.userChangePassword, { name: "app", password: "secret" }), {
          user: "root",
          password: "secret",
        });
      await invalidate();
      await Promise.all([early.put("app/k", "2"), early.put("app/k", "2")]);
      await invalidate();
      const events = await collect(await early.watch("app/k", { fromRevision: revision }), 3);
      expect(events.map(({ version }) => version)).toEqual([1, 2, 3]);
      await invalidate();
      await (await early.lock("app/lock")).release();

      const denied = { name: "EtcdError", code: "PermissionDenied" };
      await expect(early.put("other", "v")).rejects.toMatchObject(denied);
      await expect((await early.watch("other", { fromRevision: revision })).next()).rejects.toMatchObject(denied);
      await expect(client.get("app/k")).rejects.toThrow("user name is empty");
      await expect(
        connect({ endpoints: front.endpoints, auth: { ...auth, password: "wrong" }, timeoutMs }),
      ).rejects.toThrow("authentication failed");
    });
  });

  test("with the leader killed, writes apply at most once, watches miss nothing and a lock stays held", async () => {
    const { etcd } = programs();
    const cluster = await TestCluster.bootstrap([etcd, etcd, etcd]);
    try {
      const leader = await cluster.leader();
      await using front = await startFront(cluster);
      // The followers are paused until the client has connected, so it selects the leader.
      const followers = cluster.members.filter((member) => member !== leader);
      for (const { process } of followers) process?.signal("SIGSTOP");
      const connecting = connect({ endpoints: front.endpoints, timeoutMs });
      await using client = await connecting.finally(() =>
        followers.forEach(({ process }) => process?.signal("SIGCONT")),
      );
      await using lock = await client.lock("held", { ttlSeconds: 60 });
      await using busy = await client.watch({ prefix: "load/" });
      await using quiet = await client.watch("quiet");

      const acknowledged: string[] = [];
      const unknown: string[] = [];
      let killed: Promise<void> | undefined;
      const write = async (writer: number): Promise<void> => {
        for (let index = 0; index < 40; index++) {
          const key = `load/${writer}/${index}`;
          try {
            // A write that a follower forwards to the dead leader gets no response for 7 seconds.
            await client.put(key, "v", { timeoutMs: 2000 });
            if (acknowledged.push(key) === 50) killed = leader.kill();
          } catch (error) {
            if (error instanceof UnknownOutcomeError) unknown.push(key);
            else expect(error).toMatchObject({ code: "DeadlineExceeded" });
          }
        }
      };
      await Promise.all([0, 1, 2, 3].map(write));
      expect(killed).toBeDefined();
      await killed;
      await cluster.leader();
      const { revision } = await client.put("quiet", "first");
      expect((await quiet.next()).value).toMatchObject({ value: "first", modRevision: revision });

      const stored = await collect(await client.list({ prefix: "load/" }));
      expect(stored.filter(({ version }) => version !== 1)).toEqual([]);
      expect(stored.map(({ key }) => key).filter((key) => !unknown.includes(key))).toEqual(acknowledged.sort());
      const history = stored.sort((a, b) => a.modRevision - b.modRevision).map((entry) => ({ ...entry, type: "put" }));
      expect(await collect(busy, stored.length)).toEqual(history);
      expect(lock.signal.aborted).toBe(false);
      expect((await client.txn({ compare: [lock.guard] })).succeeded).toBe(true);
    } finally {
      await cluster.close();
    }
  });
}

/** A long-running etcdctl command. */
class Etcdctl implements AsyncDisposable {
  output = "";
  readonly #child: ChildProcess;
  readonly #closed: Promise<unknown>;

  constructor(program: string, endpoint: string, ...args: string[]) {
    const env = { PATH: process.env["PATH"] };
    this.#child = spawn(program, [`--endpoints=${endpoint}`, ...args], { env, stdio: ["ignore", "pipe", "ignore"] });
    this.#child.stdout?.on("data", (chunk: Buffer) => (this.output += chunk.toString()));
    this.#closed = once(this.#child, "close");
  }

  async stop(signal: NodeJS.Signals = "SIGINT"): Promise<void> {
    this.#child.kill(signal);
    await this.#closed;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.stop("SIGKILL");
  }
}
