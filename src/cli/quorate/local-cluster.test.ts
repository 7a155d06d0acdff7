import { expect, test } from "vitest";
import { runInProcess } from "../../../test/support/command-line.ts";
import { findCommand } from "../shared/command.ts";
import { FlagSet } from "../shared/flags.ts";
import { memberFlags, optionsOf, type Options, planMembers } from "./local-cluster.ts";
import { program } from "./program.ts";

function parseLocalCluster(args: readonly string[]): Options {
  const flags = new FlagSet(findCommand(program.root, ["local-cluster"]).path[1].flags ?? []);
  flags.parse(args);
  return optionsOf(flags);
}

test("the default is three members, and every flag is parsed", () => {
  expect(parseLocalCluster([])).toEqual({ members: 3 });
  expect(parseLocalCluster(["--members", "5", "--base-port=100", "--data-dir=x"])).toEqual({
    members: 5,
    basePort: 100,
    dataDir: "x",
  });
  expect(parseLocalCluster(["--console", "--allow-writes"]).console).toEqual({ allowsWrites: true });
  expect(parseLocalCluster(["--console=true", "--allow-writes=false"]).console).toEqual({ allowsWrites: false });
});

test.each([
  ["--members=4", "--members must be 1, 3 or 5, not 4"],
  ["--base-port=x", 'invalid argument "x" for "--base-port" flag'],
  ["--base-port=0", "--base-port must be a port up to 65000, not 0"],
  ["--base-port=65001", "--base-port must be a port up to 65000, not 65001"],
  ["--member=3", "unknown flag: --member"],
  ["--data-dir", "flag needs an argument: --data-dir"],
  ["--allow-writes", "--allow-writes requires --console"],
  ["3", 'local-cluster takes no arguments, but got "3"'],
])("%s is rejected", async (argument, message) => {
  const { exit, stderr } = await runInProcess(program, ["local-cluster", argument]);
  expect(exit).toBe(128);
  expect(stderr.toString()).toContain(message);
});

test("every member gets the full initial cluster, and no port is used twice", () => {
  const members = planMembers(5, 2379, "/data");
  const ports = members.flatMap(({ endpoint, peerUrl }) => [endpoint, peerUrl]);
  expect(new Set(ports).size).toBe(10);
  expect(memberFlags(members[1], members.slice(0, 2))).toContain(
    "--initial-cluster=m1=http://127.0.0.1:2380,m2=http://127.0.0.1:2390",
  );
});
