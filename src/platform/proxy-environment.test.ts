import { expect, test } from "vitest";
import { proxyFor } from "./proxy-environment.ts";

test.each([
  ["", "etcd.test", true],
  ["", "localhost", false],
  ["", "127.8.0.1", false],
  ["", "::1", false],
  ["", "::ffff:127.0.0.1", false],
  ["*", "etcd.test", false],
  ["other, ETCD.test ", "etcd.TEST", false],
  ["etcd.test", "a.etcd.test", false],
  ["etcd.test", "myetcd.test", true],
  [".etcd.test", "etcd.test", true],
  ["*.etcd.test", "a.etcd.test", false],
  ["etcd.test:2379", "etcd.test", false],
  ["etcd.test:2380", "etcd.test", true],
  [":2379,,", "etcd.test", true],
  ["10.16.0.0/12", "10.31.0.1", false],
  ["10.16.0.0/12", "10.32.0.1", true],
  ["10.0.0.1/33", "10.0.0.1", true],
  ["0.1", "10.0.0.1", true],
  ["fd00::/8", "fd12::1", false],
  ["fd00:0::1", "fd00::1", false],
  ["[fd00::1]:2379", "fd00::1", false],
])("NO_PROXY=%s: %s is proxied: %s", (exclusions, host, isProxied) => {
  const proxy = proxyFor("https", { host, port: 2379 }, { HTTPS_PROXY: "proxy:3128", no_proxy: exclusions });
  expect(proxy?.origin).toBe(isProxied ? "http://proxy:3128" : undefined);
});

test.each([
  [{ HTTP_PROXY: "upper", http_proxy: "lower" }, "upper"],
  [{ HTTP_PROXY: "", http_proxy: "lower" }, "lower"],
  [{ HTTP_PROXY: "user:secret@10.0.0.1:8080" }, "10.0.0.1:8080"],
  [{ HTTPS_PROXY: "secure", ALL_PROXY: "all" }, undefined],
  [{ HTTP_PROXY: "not a URL" }, undefined],
  [{ HTTP_PROXY: "injected", REQUEST_METHOD: "GET" }, undefined],
])("%j selects %s for plain HTTP", (environment, host) => {
  expect(proxyFor("http", { host: "etcd.test", port: 2380 }, environment)?.host).toBe(host);
});
