import * as fc from "fast-check";
import { expect, test, vi } from "vitest";
import { fullOr } from "../../../test/support/counts.ts";
import { runToCompletion } from "../../base/steps.ts";
import { KeyIndex } from "../index/key-index.ts";
import { describeUsage, summarizeReport } from "../../server/usage/summary.ts";
import { kubernetesRule } from "../../server/usage/main-prefix.ts";
import { Growth } from "../../server/usage/growth.ts";
import { largestPrefixes } from "./largest-prefixes.ts";

const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));

function indexOf(entries: Iterable<readonly [key: string, size: number]>): KeyIndex {
  const index = new KeyIndex();
  let main = 2;
  for (const [key, size] of entries) index.put(index.find(bytes(key)), bytes(key), main++, 0, false, size);
  return index;
}

function listed(index: KeyIndex): string[] {
  return runToCompletion(largestPrefixes(index)).prefixes.map(
    ({ prefix, keys, liveBytes, historyBytes }) =>
      `${Buffer.from(prefix).toString("latin1")} keys=${keys} live=${liveBytes} history=${historyBytes}`,
  );
}

test("the listed prefixes are the most specific ones that account for the data", () => {
  const entries: [string, number][] = [["compact_rev_key", 10]];
  for (let node = 0; node < 790; node++) entries.push([`/registry/minions/node-${node}`, 100]);
  for (let pod = 0; pod < 100; pod++) entries.push([`/registry/pods/namespace-${pod}/web`, 100]);
  for (let pod = 0; pod < 100; pod++) entries.push([`/registry/events/default/${pod}`, 100]);
  entries.push(["/registry/events/default/7", 50]);
  expect(listed(indexOf(entries))).toMatchInlineSnapshot(`
    [
      "/registry/minions/ keys=790 live=79000 history=0",
      "/registry/events/default/ keys=100 live=9950 history=100",
      "/registry/pods/ keys=100 live=10000 history=0",
    ]
  `);
});

test("a parent of many equal prefixes is listed, and so is a key that is most of its folder", () => {
  const entries: [string, number][] = [["/registry/configmaps/default/huge", 30_000]];
  for (let pod = 0; pod < 500; pod++) entries.push([`/registry/pods/namespace-${pod % 50}/${pod}`, 1_000]);
  const names = listed(indexOf(entries)).map((line) => line.split(" ")[0]);
  expect(names).toHaveLength(52);
  expect(names.slice(0, 3)).toEqual([
    "/registry/pods/",
    "/registry/configmaps/default/huge",
    "/registry/pods/namespace-0/",
  ]);
});

test("keys are split at the separator that most of them contain, or else after their leading letters", () => {
  const prefixesOf = (key: (number: number) => string): string[] =>
    listed(indexOf(Array.from({ length: 300 }, (_, number) => [key(number), 10]))).map((line) => line.split(" ")[0]);
  expect(prefixesOf((number) => `${number % 2 === 0 ? "user" : "session"}:${number}:x`)).toEqual(["session:", "user:"]);
  expect(prefixesOf((number) => `${number % 2 === 0 ? "user" : "session"}${number}`)).toEqual(["session", "user"]);
  const binary = String.fromCharCode(3);
  expect(prefixesOf((number) => binary + String.fromCharCode(1 + (number >> 4), 1 + (number & 15)))).toEqual([binary]);
  expect(prefixesOf((number) => "/".repeat(2_000) + number)).toEqual(["/".repeat(16)]);
});

test("the summary in a NOSPACE error gives the prefix, its growth rate and the time until full", () => {
  const growth = new Growth();
  const entries: [string, number][] = [];
  for (let minute = 0; minute < 3; minute++) {
    for (let node = 0; node < 80; node++) entries.push([`/registry/minions/${minute}-${node}`, 100_000]);
    for (let other = 0; other < 20; other++) entries.push([`/registry/pods/${minute}-${other}`, 100_000]);
    growth.record(minute * 60_000, runToCompletion(largestPrefixes(indexOf(entries), kubernetesRule)));
  }
  const report = runToCompletion(largestPrefixes(indexOf(entries), kubernetesRule));
  const summary = summarizeReport(report, growth, { usedBytes: 30e6, limitBytes: 430e6 });
  expect(describeUsage(summary)).toBe("80 % is /registry/minions/, growing 8.0 MB a minute, full in 40 minutes");
  const minutesLeftWith = (usedBytes: number) =>
    summarizeReport(report, growth, { usedBytes, limitBytes: usedBytes + 300e6 }).minutesLeft;
  expect(minutesLeftWith(45e6), "rows fill two thirds of their pages").toBeCloseTo(20, 0);
  expect(minutesLeftWith(300e6), "a compaction has not yet freed its pages").toBeCloseTo(15, 0);
});

/** With this many keys, most chunks hold less than this share and are added by their totals alone. */
const minShare = 0.06;
const manyKeys = 12_000;

interface Folder {
  bytes: number;
  keys: number;
  listedBytes: number;
  largestListed: number;
  largestKey: readonly [name: string, bytes: number];
}

/** The reference model: applies the listing rule directly to a map of all prefixes. */
function largestByMap(entries: ReadonlyMap<string, number>): string[] {
  const folders = new Map<string, Folder>();
  const minBytes = minShare * [...entries.values()].reduce((sum, size) => sum + size, 0);
  for (const [key, size] of entries) {
    const names = ["", ...Array.from(key.matchAll(/\//g), ({ index }) => key.slice(0, index + 1))];
    for (const name of names) {
      const folder = folders.get(name) ?? { bytes: 0, keys: 0, listedBytes: 0, largestListed: 0, largestKey: ["", 0] };
      folder.bytes += size;
      folder.keys++;
      if (name === names.at(-1) && size > folder.largestKey[1]) folder.largestKey = [key, size];
      folders.set(name, folder);
    }
  }
  const found: string[] = [];
  for (const [name, folder] of [...folders].sort(([a], [b]) => b.length - a.length)) {
    const { bytes: size, keys, largestKey } = folder;
    const list = (to: Folder | undefined, bytesListed: number, largest: number): void => {
      if (to === undefined) return;
      to.listedBytes += bytesListed;
      to.largestListed = Math.max(to.largestListed, largest);
    };
    if (largestKey[1] >= minBytes && largestKey[1] * 2 > size) {
      found.push(`${largestKey[1]} ${largestKey[0]}`);
      list(folder, largestKey[1], largestKey[1]);
    }
    const isListed = size >= minBytes && ((size - folder.listedBytes) * 2 >= size || folder.largestListed * 5 < size);
    if (isListed) found.push(`${size} ${name} ${keys}`);
    if (name === "") break;
    const parent = folders.get(name.replace(/[^/]*\/$/, ""));
    if (isListed) list(parent, size, size);
    else list(parent, folder.listedBytes, folder.largestListed);
  }
  return found.sort();
}

test("the walk matches the reference model for folders of every size", async () => {
  const shape = fc.record({
    tops: fc.integer({ min: 1, max: 300 }),
    folders: fc.constantFrom(1, 7, 90, 1_000, manyKeys),
    skew: fc.integer({ min: 1, max: 6 }),
    heavy: fc.constantFrom(0, 3),
    seed: fc.integer({ min: 1, max: 2 ** 31 }),
  });
  await fc.assert(
    fc.property(shape, ({ tops, folders, skew, heavy, seed }) => {
      let state = seed;
      const draw = (): number => (state = (Math.imul(state, 1664525) + 1013904223) >>> 0) / 2 ** 32;
      const entries = new Map<string, number>();
      for (let number = 0; number < manyKeys; number++) {
        const top = Math.floor(draw() ** skew * tops);
        const key = `/${top}/${Math.floor(draw() ** skew * folders)}/${draw() < 0.1 ? "deep/" : ""}${number}`;
        entries.set(key, 50 + Math.floor(draw() * 1_000));
      }
      for (let number = 0; number < heavy; number++) entries.set(`/0/heavy-${number}`, 900_000);
      const index = new KeyIndex();
      index.beginLoad();
      [...entries].forEach(([key, size], at) => index.load(bytes(key), at + 2, 0, false, at + 2, 1, false, size));
      runToCompletion(index.endLoad());
      const found = runToCompletion(largestPrefixes(index, undefined, minShare)).prefixes.map(
        ({ prefix, isKey, keys, liveBytes }) =>
          `${liveBytes} ${Buffer.from(prefix).toString("latin1")}${isKey ? "" : ` ${keys}`}`,
      );
      expect(found.sort()).toEqual(largestByMap(entries));
    }),
    { numRuns: fullOr(5, 2) },
  );
});

test("the scan reads only the beginning of long keys", () => {
  const index = indexOf(Array.from({ length: 200 }, (_, at) => [`/k/${"x".repeat(5_000)}${at}`, 100] as const));
  const keyOf = index.key.bind(index);
  let reads = 0;
  const counting: ProxyHandler<Uint8Array> = {
    get(key, name) {
      reads++;
      const value: unknown = Reflect.get(key, name);
      return typeof value === "function" ? value.bind(key) : value;
    },
  };
  vi.spyOn(index, "key").mockImplementation((slot) => new Proxy(keyOf(slot), counting));
  expect(listed(index)).toEqual(["/k/ keys=200 live=20000 history=0"]);
  expect(reads).toBeLessThan(200 * 2_000);
});
