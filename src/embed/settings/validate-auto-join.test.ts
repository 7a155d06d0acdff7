import { expect, test } from "vitest";
import { mute } from "../../platform/quiet-logger.ts";
import { parseArguments } from "./parse.ts";
import { resolveSettings } from "./settings.ts";

const list = "--initial-cluster=a=http://a:2380,b=http://b:2380";
const member = ["--quorate-auto-join", "--name=a", "--data-dir=/data", "--initial-advertise-peer-urls=http://a:2380"];
const from = (url: string): string[] => ["--quorate-auto-join-restore", `--quorate-auto-join-restore-url=${url}`];
const secure = "--listen-peer-urls=https://0.0.0.0:2380";

function resolve(args: readonly string[]): void {
  resolveSettings(parseArguments(args), { environment: {}, log: mute, readFile: () => "" });
}

test.each([
  [["--quorate-auto-join-restore"], "has no effect without --quorate-auto-join"],
  [[...member, list, "--quorate-auto-join-timeline=1"], "has no effect without --quorate-auto-join-restore"],
  [[...member, list, "--quorate-auto-join-identity-file=/k"], "has no effect without --quorate-auto-join-restore"],
  [[...member, list, "--quorate-auto-join-restore"], "needs a repository"],
  [[...member, list, "--quorate-auto-join-restore-url=/b"], "has no effect without --quorate-auto-join-restore"],
  [[...member, list, ...from("https://store/b")], /^--quorate-auto-join-restore-url: .* is not a repository/],
  [[...member, list, ...from("/data/member/b")], "--quorate-auto-join-restore-url is in the data directory"],
  [[...member, list, ...from("s3://b/a/"), "--quorate-backup-url=s3://b/a"], "--quorate-backup-url would write"],
  [
    [...member, list, ...from("file:///b/"), "--quorate-backup-dir=/b", "--quorate-backup-schedule=@daily"],
    "--quorate-backup-dir would write",
  ],
  [["--quorate-auto-join-dns-name=peers"], "has no effect without --quorate-auto-join"],
  [[...member, list, "--quorate-auto-join-dns-name=peers:2380"], "must be one DNS name"],
  [[...member, list, "--quorate-auto-join-dns-name=10.0.0.1"], "must be one DNS name"],
  [[...member, `${list},c=unix://c:2380`, "--quorate-auto-join-dns-name=peers"], "Unix sockets"],
  [member, "needs --initial-cluster"],
  [[...member, "--discovery-srv=example.org"], "excludes discovery"],
  [[...member, "--initial-cluster=a"], "--initial-cluster: URL scheme"],
  [[...member, "--initial-cluster=,"], "lists no member"],
  [[...member, `${list},c=http://b:2380`], "duplicate url"],
  [[...member, list, "--name=b"], "needs the same name and spelling"],
  [[...member, list, "--name=c"], "needs the same name and spelling"],
  [[...member, list, "--force-new-cluster"], "for a single start"],
  [[...member, list, secure, "--peer-auto-tls"], "must verify the peers"],
  [[...member, list, secure, "--peer-cert-file=/c", "--peer-key-file=/k"], "must verify the peers"],
  [[...member, list, `${secure},http://0.0.0.0:2381`], "TLS on all of --listen-peer-urls"],
  [[...member, list, "--wal-dir=/data"], "neither contains"],
  [[...member, list, "--wal-dir=/data/member/log"], "neither contains"],
])("%j is rejected", (args, message) => {
  expect(() => resolve(args)).toThrow(message);
});

test.each([
  [["--name=c", "--initial-advertise-peer-urls=http://c:2380"]],
  [["--wal-dir=/data/member/wal/"]],
  [["--wal-dir=/data/wal"]],
  [[...from("s3://b/a"), "--quorate-backup-s3-region=eu-west-1"]],
  [[...from("s3://b/a"), "--quorate-backup-url=s3://b/a2"]],
  [["--quorate-auto-join-dns-name=db-peers.default.svc.cluster.local."]],
  [[secure, "--peer-cert-file=/c", "--peer-key-file=/k", "--peer-trusted-ca-file=/ca"]],
])("%j is accepted", (args) => {
  expect(() => resolve([...member, list, ...args])).not.toThrow();
});
