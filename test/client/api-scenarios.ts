/** The part of the scenarios that covers expiring keys, namespaces, sorting, previous values, updates and maintenance. */
import { expect, test } from "vitest";
import { type Client, CompactedError, type Entry, type ListOptions } from "../../src/client/api/index.ts";
import { eventually } from "../support/eventually.ts";
import { collect } from "./support.ts";

interface Setup {
  readonly client: Client;
  readonly connectAnother: () => Promise<Client>;
}

const pairs = (entries: readonly (Entry | undefined)[] = []): string =>
  entries.map((entry) => (entry === undefined ? "none" : `${entry.key}=${entry.value}`)).join(" ");

export function describeApi(setup: () => Setup): void {
  test("an expiring key outlives its client, and then expires", async () => {
    const { client, connectAnother } = setup();
    await using watch = await client.watch({ prefix: "expiring/" }, { only: "delete" });
    const other = await connectAnother();
    const { lease = 0n } = await other.put("expiring/long", "v", { ttlSeconds: 600 });
    const granted = await other.grantLease(600);
    await other.put("expiring/granted", "v", { lease: granted });
    await other.put("expiring/short", "v", { ttlSeconds: 2 });
    await other.close();

    const info = await client.getLease(lease, { keys: true });
    expect(info).toMatchObject({ id: lease, ttlSeconds: 600, keys: ["expiring/long"] });
    expect(info?.remainingSeconds).toBeGreaterThan(400);
    expect((await watch.next()).value).toMatchObject({ type: "delete", key: "expiring/short" });
    expect(await client.count({ prefix: "expiring/" })).toBe(2);

    expect(await client.renewLease(granted)).toBe(true);
    await client.revokeLease(granted);
    await client.revokeLease(granted);
    expect((await watch.next()).value?.key).toBe("expiring/granted");
    expect(await client.getLease(granted)).toBeUndefined();
    expect(await client.renewLease(granted)).toBe(false);
  });

  test("a namespace neither sees nor changes the keys around it", async () => {
    const { client } = setup();
    const lease = await client.grantLease(600);
    for (const key of ["ns.", "ns/", "ns0"]) await client.put(key, "outside", { lease });
    const view = client.namespace("n").namespace("s/");
    await using watch = await view.watch({ start: "" }, { previous: true });
    await view.put("a", "1", { lease });
    const { results } = await view.txn({
      compare: [{ key: "a", value: "1" }],
      success: [{ put: "a", value: "2", lease, previous: true }, { put: "b", value: "3" }, { get: { start: "b" } }],
    });
    expect(results.map(({ entries }) => pairs(entries))).toEqual(["a=1", "", "b=3"]);
    expect((await collect(watch, 2)).map((event) => pairs([event, event.previous]))).toEqual(["a=1 none", "a=2 a=1"]);
    expect(pairs(await collect(await view.list({ prefix: "" }, { pageSize: 1 })))).toBe("a=2 b=3");
    expect(await view.count({ prefix: Uint8Array.of(0xff) })).toBe(0);
    expect((await view.bytes.get("b"))?.key).toEqual(Uint8Array.of(0x62));
    expect((await view.getLease(lease, { keys: true }))?.keys).toEqual(["a"]);

    {
      await using leadership = await view.campaign("vote", "first");
      await leadership.proclaim("second");
      expect(pairs([await view.leader("vote")])).toBe(`${leadership.key}=second`);
      expect((await view.txn({ compare: [leadership.guard] })).succeeded).toBe(true);
      for (const other of [client, client.namespace("other/")]) {
        expect((await other.txn({ compare: [leadership.guard] })).succeeded).toBe(true);
      }
      expect(await client.tryLock("ns/vote")).toBeUndefined();
    }
    expect(pairs((await view.delete({ prefix: "" }, { previous: true })).previous)).toBe("a=2 b=3");
    expect(await client.count({ prefix: "ns" })).toBe(3);
  });

  test("limits and sorts a list", async () => {
    const view = setup().client.namespace("sorted/");
    for (const [key, value] of ["c1", "a3", "d0", "b2", "c4"]) await view.put(key, value);
    const keys = async (options: ListOptions): Promise<string> => {
      const list = await view.list({ prefix: "" }, options);
      return `${list.count} ${(await collect(list)).map(({ key }) => key).join("")}`;
    };
    expect(await keys({ limit: 3, pageSize: 2 })).toBe("3 abc");
    expect(await keys({ limit: 9, order: "descending", pageSize: 1 })).toBe("4 dcba");
    expect(await keys({ limit: 3, order: "descending", pageSize: 2 })).toBe("3 dcb");
    expect(await keys({ sortBy: "value", keysOnly: true, pageSize: 1 })).toBe("4 dbac");
    expect(await keys({ sortBy: "createRevision", limit: 1 })).toBe("1 c");
    expect(await keys({ sortBy: "modRevision", order: "descending", limit: 2 })).toBe("2 cb");
    expect(await keys({ sortBy: "version", order: "descending", limit: 1 })).toBe("1 c");
  });

  test("returns previous entries only on request", async () => {
    const { client } = setup();
    expect(await client.put("previous", "1", { previous: true })).not.toHaveProperty("previous");
    expect(await client.put("previous", "2")).not.toHaveProperty("previous");
    expect((await client.put("previous", "3", { previous: true })).previous).toMatchObject({ value: "2", version: 2 });
    const { results } = await client.txn({ success: [{ delete: "previous", previous: true }] });
    expect(results).toMatchObject([{ deleted: 1, entries: [{ value: "3" }] }]);
    expect(await client.delete("previous", { previous: true })).toMatchObject({ deleted: 0, previous: [] });
  });

  test("concurrent updates lose nothing, and keep the key's lease", async () => {
    const view = setup().client.namespace("update/");
    const { lease } = await view.put("from", "20", { ttlSeconds: 600 });
    const move = (): Promise<unknown> =>
      view.update(["from", "to"], ([from, to]) => [`${Number(from?.value) - 1}`, `${Number(to?.value ?? 0) + 1}`]);
    await Promise.all(Array.from({ length: 8 }, move));
    expect(await view.update(["from", "to", "missing"], () => undefined)).toMatchObject([
      { value: "12", version: 9, lease },
      { value: "8", lease: 0n },
      undefined,
    ]);
    expect(await view.update("from", () => "0", { lease: 0n })).toMatchObject({ value: "0", lease: 0n });
    expect(await view.update("to", () => null)).toBeUndefined();
    await expect(view.update("from", () => Promise.reject(new Error("no")))).rejects.toThrow("no");
    expect(pairs(await collect(await view.list({ prefix: "" })))).toBe("from=0");
  });

  test("reports the status, and compacts", async () => {
    const { client } = setup();
    const { revision } = await client.put("compacted", "1");
    await client.put("compacted", "2");
    const status = await client.status();
    expect(status).toMatchObject({ revision: revision + 1, leaderId: status.memberId, isLearner: false, errors: [] });
    expect(status.version).toMatch(/^3\./);
    await client.compact(revision + 1, { physical: true });
    await expect(client.get("compacted", { revision })).rejects.toBeInstanceOf(CompactedError);
    await expect(client.compact(revision)).rejects.toBeInstanceOf(CompactedError);
  });

  test("closing the client in a lock's abort listener releases all of its locks", async () => {
    const { client, connectAnother } = setup();
    for (const trigger of ["release", "close"]) {
      const other = await connectAnother();
      const locks = [
        await other.lock("listener/a", { ttlSeconds: 600 }),
        await other.lock("listener/b", { ttlSeconds: 600 }),
      ];
      for (const { signal } of locks) signal.addEventListener("abort", () => void other.close());
      await (trigger === "release" ? locks[0].release() : other.close());
      await other.close();
      await eventually("the locks are released", async () => (await client.count({ prefix: "listener/" })) === 0);
    }
  });
}
