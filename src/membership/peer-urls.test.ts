import { expect, test } from "vitest";
import { checkUrls, formatUrlsMap, parseUrlsMap } from "./peer-urls.ts";

test("a member may appear in the initial cluster with several URLs", () => {
  const members = parseUrlsMap("a=http://a:2,b=http://b:1,,a=http://a:1");
  expect(members).toEqual([
    { name: "a", peerUrls: ["http://a:1", "http://a:2"] },
    { name: "b", peerUrls: ["http://b:1"] },
  ]);
  expect(formatUrlsMap(members)).toBe("a=http://a:1,a=http://a:2,b=http://b:1");
});

test("URLs are normalized like Go's net/url, so that quorate and etcd members compare equal strings", () => {
  const urls = ["HTTP://etcd.1:2380", " https://[fe80::1%25eth0]:2380 ", "http://node-2.7:1"];
  expect(checkUrls(urls)).toEqual(["http://etcd.1:2380", "http://node-2.7:1", "https://[fe80::1%25eth0]:2380"]);
});

test("duplicate URLs are preserved", () => {
  expect(parseUrlsMap("a=http://a:1,a=http://a:1")[0].peerUrls).toHaveLength(2);
});

test.each([
  ["a=", "URL scheme must be http, https, unix, or unixs: "],
  ["a", "URL scheme must be http, https, unix, or unixs: "],
  ["a=10.0.0.1:2380", 'parse "10.0.0.1:2380": first path segment in URL cannot contain colon'],
  ["a=localhost:2380", "URL scheme must be http, https, unix, or unixs: localhost:2380"],
  ["a=http://a", 'URL address does not have the form "host:port": http://a'],
  ["a=http://a:1/x", "URL must not contain a path: http://a:1/x"],
])("the initial cluster %j is rejected", (text, reason) => {
  expect(() => parseUrlsMap(text)).toThrow(reason);
});

test("white space around a URL is trimmed by Go's rules, because an update proposes the text unchanged", () => {
  expect(checkUrls(["\u0085\u00a0http://a:1\u3000\n"])).toEqual(["http://a:1"]);
  expect(() => checkUrls(["http://a:1\ufeff"])).toThrow("invalid port");
  expect(() => checkUrls(["\ufeffhttp://a:1"])).toThrow("first path segment");
});
