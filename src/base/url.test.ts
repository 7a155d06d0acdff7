import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { Url } from "./url.ts";

/**
 * The results of Go's `url.Parse`, one per line: `[text, String(), Hostname(), Port()]` or `[text, error]`. Recorded
 * with Go 1.26 and `urlstrictcolons=0`, the setting that etcd 3.6 is built with.
 */
const go = readFileSync(new URL("testdata/urls.jsonl", import.meta.url), "utf8")
  .trim()
  .split("\n")
  .map((line) => JSON.parse(line) as string[]);

test.each(go)("%j is parsed as in Go", (text, ...expected) => {
  if (expected.length === 1) {
    expect(() => Url.parse(text)).toThrow(expect.objectContaining({ message: expected[0] }));
    return;
  }
  const url = Url.parse(text);
  expect([url.toString(), url.hostname, url.port]).toEqual(expected);
});

test("origin omits the password, and authority omits the zone", () => {
  const url = Url.parse("http://root:s3cret@[fe80::1%25eth0]:2379/v3?a=b");
  expect(url.origin).toBe("http://[fe80::1%25eth0]:2379");
  expect(url.authority).toBe("[fe80::1]:2379");
});

test("withPath and withHost replace only their parts", () => {
  const url = Url.parse("https://a:1/v2/keys/x?y#z");
  expect(url.withPath("/b%2fc", "?d=e").toString()).toBe("https://a:1/b%2fc?d=e");
  expect(url.withHost("[::1]:2").toString()).toBe("https://[::1]:2/v2/keys/x?y#z");
});
