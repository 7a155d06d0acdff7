/** Seeded histories: `changes` equals the difference of two restores, and `revert` leads back to the first of them. */
import { join } from "node:path";
import { expect, test } from "vitest";
import { program } from "../../src/cli/quorate/program.ts";
import { methods } from "../../src/client/methods.ts";
import { SeededRandom } from "../../src/platform/virtual/index.ts";
import { TxnRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import { bytes, put } from "../support/client.ts";
import { runInProcess } from "../support/command-line.ts";
import { fullOr } from "../support/counts.ts";
import { type ChangesJson, Member, type RevertJson } from "./member.ts";

type State = Map<string, { readonly text: string; readonly createRevision: number; readonly modRevision: number }>;

const firstSeed = Number(process.env["QUORATE_SEED"] ?? 1);
const seeds = Array.from({ length: Number(process.env["QUORATE_RUNS"] ?? fullOr(4, 2)) }, (_, at) => firstSeed + at);

/** Few keys and values, so that keys are often deleted and recreated, changed back, and rewritten as they are. */
async function writeRandomly({ client }: Member, random: SeededRandom, count: number): Promise<void> {
  const key = (): string => `/app/${"abc"[random.below(3)]}/${random.below(12)}`;
  const value = (): string => `value ${random.below(3)}`;
  for (let step = 0; step < count; step++) {
    const choice = random.below(20);
    if (choice < 10) await put(client, key(), value());
    else if (choice < 14) await client.call(methods.deleteRange, { key: bytes(key()) });
    else if (choice < 15) {
      const start = key();
      await client.call(methods.deleteRange, { key: bytes(start), rangeEnd: bytes(`${start.slice(0, 7)}9`) });
    } else if (choice < 18) {
      const success = [...new Set([key(), key(), key()])].map((each) =>
        random.below(3) === 0
          ? { requestDeleteRange: { key: bytes(each) } }
          : { requestPut: { key: bytes(each), value: bytes(value()) } },
      );
      await client.call(methods.txn, TxnRequest.fromPartial({ success }));
    } else await put(client, "/other", value());
  }
}

async function stateOf(member: Member, ...source: string[]): Promise<State> {
  type Pair = { key: string; text: string; createRevision: number; modRevision: number };
  const { kvs } = await member.json<{ kvs: Pair[] }>(0, "get", "--prefix", "--limit=0", "/app/", ...source);
  return new Map(kvs.map((pair) => [pair.key, pair]));
}

async function restore({ folder, repository }: Member, revision: number): Promise<string> {
  const directory = join(folder, `restored-${revision}-${performance.now()}`);
  const flags = [`--from=${repository}`, `--to-revision=${revision}`, `--data-dir=${directory}`];
  const { exit, stderr } = await runInProcess(program, ["restore", ...flags]);
  expect(exit, stderr.toString()).toBe(0);
  return join(directory, "member/snap/db");
}

function differenceOf(earlier: State, later: State): Record<string, string> {
  const entries = [...new Set([...earlier.keys(), ...later.keys()])].flatMap((key) => {
    const [before, after] = [earlier.get(key), later.get(key)];
    if (before === undefined || after === undefined) return [[key, before === undefined ? "created" : "deleted"]];
    if (before.createRevision !== after.createRevision) return [[key, "recreated"]];
    return before.text === after.text ? [] : [[key, "changed"]];
  });
  return Object.fromEntries(entries) as Record<string, string>;
}

/** Two restores cannot show the other types. */
function netOf({ changes }: ChangesJson): Record<string, string> {
  const net = changes.filter(({ type }) => type !== "transient" && type !== "changed-back");
  expect(new Set(changes.map(({ key }) => key)).size).toBe(changes.length);
  return Object.fromEntries(net.map(({ key, type }) => [key, type]));
}

const textsOf = (state: State): Record<string, string> =>
  Object.fromEntries(state.entries().map(([key, { text }]) => [key, text]));

test.each(seeds)("random history %i", async (seed) => {
  const random = new SeededRandom(seed);
  const hasGap = seed % 2 === 0;
  // Saved snapshots lack the revisions that were compacted between them.
  await using member = await Member.start(!hasGap, ...(hasGap ? [] : ["--quorate-backup-base-interval=1s"]));
  const from = `--from=${member.repository}`;
  const points: number[] = [];
  for (let round = 0; round < 6; round++) {
    if (hasGap && round === 3) await writeRandomly(member, random, 40);
    if (round === 3 || (!hasGap && random.below(2) === 0)) await member.compact();
    await writeRandomly(member, random, 10 + random.below(40));
    points.push(await (hasGap ? member.mark() : member.backUp()));
    if (hasGap) expect(await member.quorate("backup", "save", `--dir=${member.repository}`)).toMatchObject({ exit: 0 });
  }

  const windows = [
    [random.below(3), 3 + random.below(2)],
    [random.below(2), 2],
    [3, 5],
  ];
  for (const [first, last] of windows) {
    const window = [`--since=${points[first]}`, `--until=${points[last]}`];
    const files = [await restore(member, points[first]), await restore(member, points[last])];
    const snapshots = files.map((file) => `--snapshot=${file}`);
    const [earlier, later] = [await stateOf(member, snapshots[0]), await stateOf(member, snapshots[1])];
    const isAcrossGap = hasGap && first <= 2 && last > 2;
    const listed = await member.json<ChangesJson>(isAcrossGap ? 3 : 0, "changes", "/app/", from, ...window);
    const expected = differenceOf(earlier, later);
    expect(Object.keys(expected)).not.toEqual([]);
    expect(netOf(listed)).toEqual(expected);
    expect(listed.gaps).toHaveLength(Number(isAcrossGap));
    expect(netOf(await member.json<ChangesJson>(0, "changes", "/app/", ...snapshots))).toEqual(expected);
    const timed = listed.changes.find(({ time }) => time !== null);
    expect(timed === undefined).toBe(hasGap);
    if (timed !== undefined) {
      const moment = [`--since=${timed.time}`, `--until=${timed.time}`];
      const { changes } = await member.json<ChangesJson>(0, "changes", "/app/", "--all", from, ...moment);
      expect(changes.flatMap(({ writes }) => writes.map(({ revision }) => revision))).toContain(timed.revision);
    }
    for (const { key, type, revision } of listed.changes)
      if (type === "created") expect(revision).toBeLessThanOrEqual(later.get(key)!.modRevision);
    if (first !== windows[0][0] || last !== windows[0][1]) continue;

    const present = await stateOf(member);
    const revert = ["revert", "/app/", "--yes", from, ...window];
    const { stdout, exit } = await member.quorate(...revert, "-w", "json");
    const { skipped } = JSON.parse(stdout) as RevertJson;
    expect(exit).toBe(isAcrossGap || skipped.length > 0 ? 3 : 0);
    const reverted = await stateOf(member);
    const rest = await member.json<ChangesJson>(
      0,
      "changes",
      "/app/",
      "--all",
      from,
      `--since=${points[last]}`,
      `--until=${points[5]}`,
    );
    const writtenLater = new Set(rest.changes.map(({ key }) => key));
    for (const key of new Set([...earlier.keys(), ...later.keys(), ...present.keys()])) {
      const isChanged = earlier.get(key)?.text !== later.get(key)?.text;
      if (isChanged && !writtenLater.has(key)) expect(reverted.get(key)?.text, key).toBe(earlier.get(key)?.text);
      else expect(reverted.get(key), key).toEqual(present.get(key));
      const isLeftOver = isChanged && reverted.get(key)?.text !== earlier.get(key)?.text;
      expect(
        skipped.some((each) => each.key === key),
        key,
      ).toBe(isLeftOver);
    }
    await member.json(isAcrossGap ? 3 : 0, ...revert, "--overwrite");
    const forced = textsOf(await stateOf(member));
    for (const key of Object.keys(expected))
      if (earlier.get(key)?.text !== later.get(key)?.text) expect(forced[key], key).toBe(earlier.get(key)?.text);
  }
});
