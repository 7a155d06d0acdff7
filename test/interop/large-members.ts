/** Support for tests with upstream members that are too large to be scanned by default. */
import { closeSync, openSync, readFileSync, writeSync } from "node:fs";
import { join } from "node:path";
import { expect } from "vitest";
import { Metrics } from "../../src/base/metrics-reader.ts";
import { methods } from "../../src/client/methods.ts";
import { SMALL_DATABASE_BYTES_MAX } from "../../src/hashes/collector.ts";
import { put } from "../support/client.ts";
import { type ClusterMember, eventually } from "../support/cluster.ts";

export const unverified = "quorate_server_database_unverified";
export const deferred = "quorate_server_database_verification_deferred";

export async function metric({ endpoint }: Pick<ClusterMember, "endpoint">, name: string): Promise<number> {
  const value = new Metrics(await (await fetch(`${endpoint}/metrics`)).text()).value(name);
  expect(value, name).toBeDefined();
  return value!;
}

export function logged({ lines }: ClusterMember, text: string): string[] {
  return lines.filter((line) => line.includes(text));
}

/** Overwrites a value in place, as a faulty disk would. */
export function edit({ dataDir }: ClusterMember, from: string, to: string): void {
  const path = join(dataDir, "member/snap/db");
  const contents = readFileSync(path, "latin1");
  expect(contents.includes(from)).toBe(true);
  const file = openSync(path, "r+");
  for (let at = contents.indexOf(from); at >= 0; at = contents.indexOf(from, at + 1)) writeSync(file, to, at);
  closeSync(file);
}

export function enlarge(member: ClusterMember): Promise<void> {
  const value = new Uint8Array(1 << 20);
  return member.withClient(async (client) => {
    for (let bytes = 0; bytes <= SMALL_DATABASE_BYTES_MAX; bytes += value.length) await put(client, `${bytes}`, value);
  });
}

/** Compacts through the first member, and waits until all have finished. */
export async function compactAt(members: readonly ClusterMember[], revision: number): Promise<void> {
  await members[0].withClient((client) => client.call(methods.compact, { revision: BigInt(revision), physical: true }));
  const hasFinished = (member: ClusterMember): boolean =>
    logged(member, "finished scheduled compaction").some((line) => line.includes(`"compact-revision":${revision},`));
  await eventually("the compaction has finished", () => members.every(hasFinished));
}
