import { expect, test } from "vitest";
import { isRevisionProbe, KeyPrefixes } from "./key-prefixes.ts";

const bytes = (text: string): Uint8Array => Buffer.from(text, "latin1");

test.each([
  ["/registry/pods/default/web", "/registry/pods/"],
  ["/registry/pods/", "/registry/pods/"],
  [
    "/registry/apiextensions.k8s.io/customresourcedefinitions/a.b",
    "/registry/apiextensions.k8s.io/customresourcedefinitions/",
  ],
  ["/registry/example.com/widgets", "/registry/example.com/widgets"],
  ["/registry/services/endpoints/default/web", "/registry/services/endpoints/"],
  ["/users/1042/name", "/users/"],
  ["/config/key", "/config/"],
  ["app/locks/a/b", "app/locks/"],
  ["session:17:data", "session:"],
  ["lock42", "lock"],
  ["compact_rev_key", "compact_rev_key"],
  ["\xff\x00\x01", "\xff"],
  ["", ""],
  [`/a/${"b".repeat(1 << 20)}/c`, "/a/"],
])("a key is counted under its prefix (%#)", (key, prefix) => {
  expect(new KeyPrefixes().of(bytes(key)).key).toBe(prefix);
});

test("prefixes that share a cache slot stay apart", () => {
  const prefixes = new KeyPrefixes();
  for (let index = 0; index < 5_000; index++) expect(prefixes.of(bytes(`/${index}/key`)).key).toBe(`/${index}/`);
});

test("only the key of a Kubernetes resource itself is a revision probe", () => {
  const isProbe = (key: string): boolean => isRevisionProbe(bytes(key), new KeyPrefixes().of(bytes(key)));
  const keys = [
    "/registry/pods",
    "/registry/pods/",
    "/registry/example.com/widgets",
    "/registry/minions/a",
    "/registry/health",
    "/a/",
  ];
  expect(keys.filter(isProbe)).toEqual(keys.slice(0, 3));
});
