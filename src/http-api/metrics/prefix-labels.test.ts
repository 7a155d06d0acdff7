import * as fc from "fast-check";
import { expect, test } from "vitest";
import { propose, put } from "../../../test/support/member.ts";
import { VirtualCluster } from "../../../test/support/virtual-cluster.ts";
import { CompactionRequest, DeleteRangeRequest } from "../../wire/gen/etcdserverpb/rpc.ts";
import { withoutPrefixLabels } from "./prefix-labels.ts";
import { registerPrefixQuotaMetrics } from "./prefix-quota-metrics.ts";
import { MetricsRegistry } from "./registry.ts";
import { registerUsageMetrics } from "./usage-metrics.ts";

const limits = { keys: 100, liveBytes: Infinity, historyBytes: Infinity };
const quotas = [{ name: "all", prefix: Buffer.from("/"), isPerChild: true, isEnforced: true, limits }];

/** Runs `check` with the metrics after the keys are written, and after they are deleted and compacted. */
async function withMetrics(keys: readonly string[], check: (registry: MetricsRegistry) => void): Promise<void> {
  const cluster = await VirtualCluster.bootstrap(1);
  const [{ member }] = cluster.members;
  const registry = new MetricsRegistry();
  registerUsageMetrics(registry, member);
  registerPrefixQuotaMetrics(registry, member);
  for (const [at, key] of keys.entries()) await cluster.run(put(member, key, "v".repeat(100 * at ** 2)));
  member.prefixQuotas.configure({ quotas, fingerprint: "" });
  await cluster.run(member.spaceUsage.measure());
  await cluster.scheduler.runFor(10);
  check(registry);
  const all = { key: Uint8Array.of(0), rangeEnd: Uint8Array.of(0), prevKv: false };
  await cluster.run(propose(member, "deleteRange", DeleteRangeRequest.encode(all).finish()));
  await cluster.run(put(member, "~", ""));
  const compaction = { revision: BigInt(member.store.currentRevision), physical: true };
  await cluster.run(propose(member, "compaction", CompactionRequest.encode(compaction).finish()));
  await cluster.scheduler.runFor(500);
  check(registry);
}

const samplesOf = (text: string): string[] => text.split("\n").filter((line) => !line.startsWith("#"));

test("no label is a whole key, and prefixes are shown only on request", async () => {
  const key = fc.string({ unit: fc.constantFrom("a", "b", "/", "/", ":", "1"), minLength: 1, maxLength: 5 });
  let shown = 0;
  const property = fc.property(fc.array(key, { minLength: 1, maxLength: 6 }), (keys) =>
    withMetrics(keys, (registry) => {
      const text = registry.text(undefined, { showsPrefixes: true });
      const labels = Array.from(text.matchAll(/prefix="([^"]*)"/g), ([, label]) => label);
      shown += labels.length;
      expect(labels.filter((label) => keys.includes(label))).toEqual([]);
      expect(registry.text()).not.toContain('prefix="');
      expect(samplesOf(withoutPrefixLabels(text))).toEqual(samplesOf(registry.text()));
    }),
  );
  await fc.assert(property, { numRuns: 60 });
  expect(shown).toBeGreaterThan(20);
});
