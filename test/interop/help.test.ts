/** Compares the help of every command with that of upstream etcdctl and etcdutl. */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, test } from "vitest";
import { newerHelp } from "../etcdctl-transcripts/normalize.ts";
import { program, runSync } from "../support/process.ts";
import { upstreamEtcd, requireUpstreamEtcd, titleFor } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.6") === undefined)(titleFor("3.6", "help"), () => {
  test.each(["etcdctl", "etcdutl"] as const)("the help of every %s command matches upstream", (name) => {
    const path = join(import.meta.dirname, "../fixtures/commands", `${name}.json`);
    const table = JSON.parse(readFileSync(path, "utf8")) as object;
    for (const command of Object.keys(table)) {
      if (command.startsWith("completion ") || command === "options") continue;
      const args = [...command.split(" ").filter((word) => word !== ""), "--help"];
      const quorate = runSync(program(name), args);
      expect({ ...quorate, stdout: quorate.stdout.replace(newerHelp, "") }, command).toEqual(
        runSync(requireUpstreamEtcd("3.6")[name], args),
      );
    }
  });
});
