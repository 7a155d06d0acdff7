/** The commands of `quorate` that talk to a cluster, with the connection flags and variables of etcdctl. */
import { globalFlags } from "../etcdctl/global-flags.ts";
import type { Program } from "../shared/command.ts";
import { apiVersion, etcdVersion } from "../shared/version.ts";
import { backupCommand } from "./backup/command.ts";
import { consoleCommand } from "./console/command.ts";
import { defragCommand } from "./defrag/command.ts";
import { doctorCommand } from "./doctor/command.ts";
import { getCommand } from "./get/command.ts";
import { historyCommand } from "./history/command.ts";
import { memberCommand } from "./member/command.ts";
import { preflightCommand } from "./preflight/command.ts";
import { recoverCommand } from "./recover/command.ts";
import { restoreCommand } from "./restore/command.ts";
import { spaceCommand } from "./space/command.ts";
import { topCommand } from "./top/command.ts";
import { undeleteCommand } from "./undelete/command.ts";

export const program: Program = {
  root: {
    name: "quorate",
    summary: "Operations tools for quorate, a reimplementation of etcd in TypeScript.",
    sharedFlags: globalFlags,
    commands: [
      backupCommand,
      consoleCommand,
      defragCommand,
      doctorCommand,
      getCommand,
      historyCommand,
      memberCommand,
      preflightCommand,
      recoverCommand,
      restoreCommand,
      spaceCommand,
      topCommand,
      undeleteCommand,
    ],
  },
  version: etcdVersion,
  apiVersion,
  style: "plain",
};
