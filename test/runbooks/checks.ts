/** The states that runbooks wait for and assert. */
import { expect } from "vitest";
import type { ServerProcess } from "../support/process.ts";
import type { Machine } from "./machine.ts";
import { fillerKey, retry } from "./member-api.ts";

/** How long a wrong reaction to another machine is given to appear: several elections and peer reconnections. */
const observationMs = 6_000;

/** The keys that every runbook's cluster starts with. */
export const seedKeys = { plain: "seed", leased: "seed with a lease" };

/** Waits until `/health` succeeds. @throws as soon as a member has exited. */
export async function healthy(...members: Machine[]): Promise<void> {
  const exited = (): string[] => members.filter(({ isRunning }) => !isRunning).map(({ name }) => name);
  for (const { name, api } of members)
    await retry(`${name} is healthy`, () => exited().length > 0 || api.request("/health"));
  expect(exited(), "members that have exited").toEqual([]);
}

/** Waits until a machine that may never become healthy responds to peers, or has exited. */
export async function booted(machine: Machine): Promise<void> {
  const { name, api, ports } = machine;
  await retry(`${name} has booted`, () => !machine.isRunning || api.request("/members", undefined, ports.peer));
}

/** Waits for a log line and returns it. @throws as soon as the output ends without it. */
export async function logged({ lines, child }: ServerProcess, text: string): Promise<string> {
  const find = (): string | undefined => lines.find((line) => line.includes(text));
  await retry(`"${text}" is logged`, () => find() !== undefined || child.stderr?.readableEnded === true);
  const line = find();
  if (line === undefined) throw new Error(`the process exited without logging "${text}": ${lines.at(-1)}`);
  return line;
}

export async function exitCode(process: ServerProcess): Promise<number | null> {
  await retry(`${process.command} exits`, () => process.hasExited);
  return process.exit();
}

/** Repeats `check` for the observation period. Its first failure fails the runbook. */
export async function observe(check: () => unknown): Promise<void> {
  const end = performance.now() + observationMs;
  while (performance.now() < end) {
    await new Promise((resolve) => setTimeout(resolve, 300));
    await check();
  }
}

/** No member exits, has an alarm or stops accepting writes during the observation period. */
export function expectUndisturbed(...members: Machine[]): Promise<void> {
  return observe(() => expectWritable(members));
}

async function expectWritable(members: readonly Machine[]): Promise<void> {
  await healthy(...members);
  for (const { api } of members) await api.put(fillerKey);
  expect(await members[0].api.alarms()).toEqual([]);
}

/** The members accept writes, agree, and hold exactly the seed keys and `keys`, apart from an API server's keys. */
export async function expectServing(members: readonly Machine[], keys: readonly string[] = []): Promise<void> {
  await expectWritable(members);
  const revision = await members[0].api.revision();
  const [first, ...others] = await Promise.all(members.map(({ api }) => api.contents(revision)));
  for (const other of others) expect(other).toEqual(first);
  const written = first.filter(
    ({ key }) => key !== fillerKey && key !== "compact_rev_key" && !key.startsWith("/registry/"),
  );
  const expected = [...Object.values(seedKeys), ...keys].sort();
  expect(written.map(({ key, value }) => [key, value])).toEqual(expected.map((key) => [key, `value of ${key}`]));
}

/** Like {@link expectServing}. In addition, the membership consists of exactly these members, as voters. */
export async function expectCluster(members: readonly Machine[], keys: readonly string[] = []): Promise<void> {
  await expectServing(members, keys);
  for (const { name, api } of members) {
    const listed = (await api.members()).map((each) => (each.isLearner ? "learner" : String(each.clientURLs?.[0])));
    expect(listed.sort(), `the member list of ${name}`).toEqual(members.map(({ clientUrl }) => clientUrl).sort());
  }
}
