import { expect, test } from "vitest";
import { classifyPut } from "./write-class.ts";

const field = (number: number, content: string): string =>
  String.fromCodePoint(number * 8 + 2, content.length) + content;
const protobuf = (metadata: string): string =>
  `k8s\0${field(1, "type")}${field(2, field(1, field(1, "name") + metadata))}`;
const [active, terminating] = [protobuf(field(8, "time")), protobuf(field(8, "time") + field(9, "time"))];
const json = (metadata: object): string => JSON.stringify({ apiVersion: "example.com/v1", metadata });
const large = "v".repeat(100_000);
const encrypted = `k8s:enc:aescbc:v1:key:${large}`;
const lease = "/registry/leases/kube-system/kube-scheduler";

test.each([
  { what: "a new object", value: active, expected: "ordinary" },
  { what: "an Event", value: active, leaseId: 7n, expected: "ordinary" },
  { what: "a lock key", value: "", leaseId: 7n, expected: "acquisition" },
  { what: "a new Lease", key: lease, value: active, expected: "acquisition" },
  { what: "a large value under a Lease's key", key: lease, value: large, expected: "ordinary" },
  { what: "a Lease renewal", key: lease, value: active, growth: 1, expected: "election" },
  { what: "the first compaction key", key: "compact_rev_key", value: "0", expected: "acquisition" },
  {
    what: "an object in a namespace named leases",
    key: "/registry/pods/leases/a",
    value: active,
    expected: "ordinary",
  },
  { what: "a small update", value: "holder=b", growth: 0, expected: "renewal" },
  { what: "an update of an object", value: active, growth: 5, expected: "update" },
  { what: "an update of a custom resource", value: json({}), growth: 5, expected: "update" },
  { what: "a deletion mark", value: terminating, growth: 6, expected: "deletion" },
  {
    what: "conditions of a terminating object",
    value: json({ deletionTimestamp: "t", large }),
    growth: 2_000,
    expected: "deletion",
  },
  {
    what: "new data in a terminating object",
    value: json({ deletionTimestamp: "t", large }),
    growth: 50_000,
    expected: "ordinary",
  },
  { what: "an encrypted update", value: encrypted, growth: 0, expected: "deletion" },
  { what: "a rewrite in an unknown format", value: large, growth: 0, expected: "update" },
  { what: "a shrinking value in an unknown format", value: large, growth: -20, expected: "deletion" },
  { what: "a growing value in an unknown format", value: large, growth: 300, expected: "ordinary" },
  { what: "a truncated object", value: terminating.slice(0, -3), expected: "ordinary" },
])("$what is $expected", ({ key = "key", value, leaseId = 0n, growth, expected }) => {
  const put = {
    key: Buffer.from(key),
    value: Buffer.from(value),
    lease: leaseId,
    prevKv: false,
    ignoreValue: false,
    ignoreLease: false,
  };
  expect(classifyPut(put, growth === undefined ? undefined : value.length - growth)).toBe(expected);
});
