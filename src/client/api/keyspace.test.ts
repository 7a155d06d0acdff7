/** Every string in a result encodes to the stored bytes, and reading any other key or value throws. */
import { isUtf8 } from "node:buffer";
import { inspect } from "node:util";
import * as fc from "fast-check";
import { expect, onTestFinished, test } from "vitest";
import { collect } from "../../../test/client/support.ts";
import { startFront } from "../../../test/support/retiring-front.ts";
import { ServiceMember } from "../../../test/support/service-member.ts";
import { asText } from "./keyspace.ts";
import { openClient } from "./open-client.ts";
import type { Client, Entry } from "./types.ts";

const valid = ["61", "00", "c3a9", "efbbbf", "efbfbd", "f09f9880"];
/** Stray, truncated, overlong, a surrogate, out of range, and a truncated sequence that is as long as its replacement. */
const invalid = ["ff", "80", "c3", "c080", "eda080", "f4908080", "f09f98"];
const rejection = /is not valid UTF-8; read it with client\.bytes$/;

test("bytes are decoded if and only if they are UTF-8, and then without a change", async () => {
  await fc.assert(
    fc.property(fc.array(fc.constantFrom(...valid, ...valid, ...invalid), { maxLength: 5 }), (parts) => {
      const bytes = Buffer.from(parts.join(""), "hex");
      const text = asText(bytes);
      expect(text === undefined ? undefined : Buffer.from(text)).toEqual(isUtf8(bytes) ? bytes : undefined);
    }),
    { numRuns: 1000 },
  );
});

async function withClient(use: (client: Client) => Promise<void>): Promise<void> {
  const running = await ServiceMember.start();
  onTestFinished(() => running.run(running.member.stop()));
  const { channel } = await startFront(running, { streamsMax: 1000 });
  const client = await running.run(openClient(running.platform, { endpoints: [...channel.endpoints] }));
  await running.run(use(client).finally(() => client.close()));
}

/** Stores the pair under a prefix, and returns it from every method that has entries in its result. */
async function everyEntry(root: Client, key: Buffer, value: Buffer): Promise<Entry[]> {
  const client = root.namespace("ns/");
  await client.put(key, value);
  await using watch = await client.watch(key, { previous: true });
  const { previous } = await client.put(key, value, { previous: true, ttlSeconds: 60 });
  const [event] = await collect(watch, 1);
  const entries = [previous, event, event.previous, await client.get(key)];
  entries.push(...(await collect(await client.list({ prefix: "" }))));
  const updated = await client.update(key, (entry) => (entries.push(entry), value));
  const { results } = await client.txn({
    success: [{ get: key }, { put: key, value, previous: true }],
  });
  entries.push(updated, ...results.flatMap((result) => result.entries));
  entries.push(...(await client.txn({ success: [{ delete: key, previous: true }] })).results[0].entries);
  await client.put(key, value);
  entries.push(...((await client.delete(key, { previous: true })).previous ?? []));
  expect(entries.filter((entry) => entry !== undefined)).toHaveLength(11);
  return entries as Entry[];
}

test.each(valid)("the text %s is returned unchanged, in plain objects", (hex) =>
  withClient(async (client) => {
    const bytes = Buffer.from(`${hex}2e`, "hex");
    for (const entry of await everyEntry(client, bytes, bytes)) {
      expect([Buffer.from(entry.key), Buffer.from(entry.value)]).toEqual([bytes, bytes]);
      expect(inspect(entry)).toBe(inspect(structuredClone(entry)));
    }
  }),
);

test.each(invalid.flatMap((hex) => (["key", "value"] as const).map((field) => ({ hex, field }))))(
  "only the use of a $field with the bytes $hex throws",
  ({ hex, field }) =>
    withClient(async (client) => {
      const pair = { key: Buffer.from("text"), value: Buffer.from("text"), [field]: Buffer.from(hex, "hex") };
      for (const entry of await everyEntry(client, pair.key, pair.value)) {
        expect(() => entry[field]).toThrow(rejection);
        expect(() => ({ ...entry })).toThrow(TypeError);
        expect(() => JSON.stringify(entry, ["key", "value"])).toThrow(rejection);
        expect(entry[field === "key" ? "value" : "key"]).toBe("text");
        expect(inspect(entry)).toContain(`version: ${entry.version}`);
      }
    }),
);

test("a lease's key and a leader's value throw when they are used, and the error names the key", () =>
  withClient(async (root) => {
    const client = root.namespace("ns/");
    const lease = await client.grantLease(60);
    for (const key of ["a", Uint8Array.of(0xff)]) await client.put(key, "", { lease });
    const { keys = [] } = (await client.getLease(lease, { keys: true })) ?? {};
    expect([keys.length, keys[0]]).toEqual([2, "a"]);
    expect(() => [...keys]).toThrow('the key "\\xff" is not valid UTF-8');

    const { key } = await client.campaign("vote", Uint8Array.of(0xff));
    for (const leader of [await client.leader("vote"), ...(await collect(client.observe("vote"), 1))]) {
      expect(() => leader?.value).toThrow(`the value of the key "${key}" is not valid UTF-8`);
    }
  }));

test("an update that uses a binary value writes nothing", () =>
  withClient(async (client) => {
    await client.put("k", Uint8Array.of(0xff));
    await expect(client.update("k", (entry) => `${entry?.value}`)).rejects.toThrow(rejection);
    expect(await client.bytes.get("k")).toMatchObject({ value: Uint8Array.of(0xff), version: 1 });
  }));

test.each(["user", "password"])("a lone surrogate in auth.%s is rejected instead of replaced", async (field) => {
  const running = await ServiceMember.start();
  onTestFinished(() => running.run(running.member.stop()));
  const auth = { user: "a", password: "b", [field]: "\ud800" };
  const connected = openClient(running.platform, { endpoints: "10.0.0.1:1", auth });
  await expect(running.run(connected)).rejects.toThrow(`auth.${field} contains a lone surrogate`);
});
