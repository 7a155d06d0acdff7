import { expect, test } from "vitest";
import { runToCompletion } from "../../base/steps.ts";
import { KeyIndex } from "../../mvcc/index/key-index.ts";
import { kubernetesRule } from "./main-prefix.ts";
import { Growth } from "./growth.ts";
import { largestPrefixes } from "../../mvcc/usage/largest-prefixes.ts";
import { describeUsage, summarizeReport } from "./summary.ts";

function summaryOf(sizes: Record<string, number>): string {
  const index = new KeyIndex();
  let revision = 2;
  for (const [folder, count] of Object.entries(sizes)) {
    for (let number = 0; number < count; number++) {
      const key = Buffer.from(`${folder}/${number}`);
      index.put(index.find(key), key, revision++, 0, false, 100);
    }
  }
  const report = runToCompletion(largestPrefixes(index, kubernetesRule));
  return describeUsage(summarizeReport(report, new Growth(), { usedBytes: 0, limitBytes: Infinity }));
}

function even(count: number, folder: (index: number) => string, keys: number): Record<string, number> {
  return Object.fromEntries(Array.from({ length: count }, (_, index) => [folder(index), keys]));
}

test.each(["/registry", "/kubernetes.io", "/tenant/registry"])(
  "the summary names the largest of many resources, not %s/",
  (root) => {
    const sizes = { ...even(17, (index) => `${root}/kind${index}`, 5), [`${root}/clusterroles`]: 15 };
    expect(summaryOf(sizes)).toBe(`15 % is ${root}/clusterroles/`);
  },
);

test("a resource is named although each of its namespaces is smaller than another resource", () => {
  expect(summaryOf({ "/registry/pods/a": 30, "/registry/pods/b": 30, "/registry/minions": 40 })).toBe(
    "60 % is /registry/pods/",
  );
});

test("an API group is not a resource", () => {
  const sizes = { ...even(9, (index) => `/registry/example.com/kind${index}`, 9), "/registry/example.com/widgets": 19 };
  expect(summaryOf(sizes)).toBe("19 % is /registry/example.com/widgets/");
});

test("Services and Endpoints are two resources", () => {
  const sizes = { "/registry/services/specs": 30, "/registry/services/endpoints": 30, "/registry/minions": 40 };
  expect(summaryOf(sizes)).toBe("40 % is /registry/minions/");
});

test("the summary names a namespace that dominates its resource, or another application's larger prefix", () => {
  expect(summaryOf({ "/registry/pods/a": 78, "/registry/pods/b": 2, "/registry/minions": 20 })).toBe(
    "78 % is /registry/pods/a/",
  );
  expect(summaryOf({ "/registry/pods/a": 30, "/calico/ipam": 70 })).toBe("70 % is /calico/ipam/");
});

test("the summary is empty if no resource has 1% of the data", () => {
  expect(summaryOf(even(200, (index) => `/registry/kind${index}`, 2))).toBe("");
});
