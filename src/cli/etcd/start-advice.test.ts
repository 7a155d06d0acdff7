import { expect, test } from "vitest";
import { adviceOnStart } from "./start-advice.ts";

test.each([
  [`couldn't find local name "default" in the initial cluster configuration`, "--name"],
  ["--initial-cluster has a=http://a:1 but missing from --initial-advertise-peer-urls=http://b:1 (x)", "--initial-adv"],
  ["failed to resolve http://a:1 to match --initial-cluster=a=http://a:1 (no such host)", "--initial-advertise"],
  ["initial cluster a=http://a:1,b=http://a:1 has duplicate url", "a unique peer URL"],
  ["cannot fetch cluster info from peer urls: could not retrieve", "--initial-cluster-state new"],
  ["error validating peerURLs {}: member count is unequal", "member add"],
  ["listen tcp 127.0.0.1:2379: bind: address already in use", "stop the process"],
  ["listen tcp 10.0.0.1:2379: bind: cannot assign requested address", "0.0.0.0"],
  [
    "TLS key/cert (--cert-file, --key-file) must be provided for client url https://a:1 with HTTPS scheme",
    "--auto-tls",
  ],
  ["cannot access data directory: mkdir /proc/none: no such file or directory", "create the directory"],
  ["8e9e05c52164694d found data inconsistency with peers", "endpoint hashkv"],
  ["error setting up initial cluster: error querying DNS SRV records for _etcd-server lookup", "SRV records"],
])("%s", (reason, advice) => {
  expect(adviceOnStart(reason)).toContain(advice);
});

test("a self-explanatory error has no advice", () => {
  expect(adviceOnStart("open /etc/etcd/server.crt: no such file or directory")).toBeUndefined();
});
