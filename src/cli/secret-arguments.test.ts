/** Every spelling of a secret is redacted from the command line of every program. */
import { expect, test } from "vitest";
import { flags as memberFlags } from "../embed/settings/flags.ts";
import { program as proxies } from "./etcd/proxies/program.ts";
import { program as etcdctl } from "./etcdctl/program.ts";
import { program as etcdutl } from "./etcdutl/program.ts";
import { program as quorate } from "./quorate/program.ts";
import type { Command } from "./shared/command.ts";
import { redactCommandLine } from "./shared/redact-command-line.ts";

const redact = (args: readonly string[]): string[] => redactCommandLine(etcdctl.root, args, () => "*");

function textFlagsOf({ flags = [], sharedFlags = [], commands = [] }: Command): string[] {
  const own = [...flags, ...sharedFlags].filter(({ type }) => type !== "bool").map(({ name }) => name);
  return [...own, ...commands.flatMap(textFlagsOf)];
}

test("a flag whose name suggests a secret is redacted, or known to hold none", () => {
  const names = [
    ...Object.keys(memberFlags),
    ...[proxies, etcdctl, etcdutl, quorate].flatMap(({ root }) => textFlagsOf(root)),
  ];
  const suspects = [...new Set(names)].filter((name) => /pass|token|secret|user|credential|access-key/.test(name));
  const spellings = (name: string): string[][] =>
    ["--", "-"].flatMap((dashes) => [[`${dashes}${name}=a:SECRET`], [dashes + name, "a:SECRET"]]);
  const shown = suspects.filter((name) => spellings(name).some((args) => redact(args).join().includes("SECRET")));
  expect(shown.sort()).toEqual(["auth-token", "auth-token-ttl", "initial-cluster-token"]);
});

test.each([
  ["--user root:a:b=c get k:v", "--user root:* get k:v"],
  ["--user=root --password=a:b get k", "--user=root --password=* get k"],
  ["--password --user get a:b", "--password * get a:b"],
  ["--password --password=a get k", "--password * get k"],
  ["user add app:a:b", "user add app:*"],
  [
    "--endpoints h:1 u a --interactive app:a --endpoints h:2",
    "--endpoints h:1 u a --interactive app:* --endpoints h:2",
  ],
  ["user add -- -app:a", "user add -- -app:*"],
  ["user add --no-password app", "user add --no-password app"],
  ["role add system:app", "role add system:app"],
  ["make-mirror https://a:b@c@h:1", "make-mirror https://*@h:1"],
  ["--endpoints=a:b@h:1,http://c:d@h:2,h:3", "--endpoints=*@h:1,http://*@h:2,h:3"],
  ["--endpoints a:b@h:1 put me@example.com v", "--endpoints *@h:1 put me@example.com v"],
  ['member add m --peer-urls=http://a:"\n\u00a0@h:1', "member add m --peer-urls=http://*@h:1"],
])("etcdctl %j is listed as %j", (given, listed) => {
  expect(redact(given.split(" ")).join(" ")).toBe(listed);
});
