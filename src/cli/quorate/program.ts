/** The command tree of `quorate`, with the connection flags and variables of etcdctl. */
import { globalFlags } from "../etcdctl/global-flags.ts";
import type { Program } from "../shared/command.ts";
import { apiVersion, etcdVersion } from "../shared/version.ts";
import { backupCommand } from "./backup/command.ts";
import { changesCommand } from "./changes/command.ts";
import { completionCommand } from "./command-line/completion-command.ts";
import { execute } from "./command-line/execute.ts";
import { createHelpCommand } from "./command-line/help.ts";
import { detectConnection } from "./connection/detect.ts";
import { createExplainer } from "./connection/explain.ts";
import { consoleCommand } from "./console/command.ts";
import { defragCommand } from "./defrag/command.ts";
import { disarmCommand } from "./disarm/command.ts";
import { doctorCommand } from "./doctor/command.ts";
import { getCommand } from "./get/command.ts";
import { historyCommand } from "./history/command.ts";
import { createLocalClusterCommand } from "./local-cluster.ts";
import { memberCommand } from "./member/command.ts";
import { preflightCommand } from "./preflight/command.ts";
import { recoverCommand } from "./recover/command.ts";
import { restoreCommand } from "./restore/command.ts";
import { revertCommand } from "./revert/command.ts";
import { spaceCommand } from "./space/command.ts";
import { topCommand } from "./top/command.ts";
import { undeleteCommand } from "./undelete/command.ts";
import { versionCommand } from "./version.ts";

export const program: Program = {
  root: {
    name: "quorate",
    summary: "Operations tools for quorate, a reimplementation of etcd in TypeScript.",
    description: `Other programs, each with its own --help:
  etcd       runs a member
  etcdctl    sends requests to members
  etcdutl    operates on a member's files offline`,
    example: "sudo quorate doctor\nsource <(quorate completion bash)",
    sharedFlags: globalFlags,
    commands: [
      backupCommand,
      changesCommand,
      completionCommand,
      consoleCommand,
      defragCommand,
      disarmCommand,
      doctorCommand,
      getCommand,
      createHelpCommand(() => program.root),
      historyCommand,
      createLocalClusterCommand(() => program),
      memberCommand,
      preflightCommand,
      recoverCommand,
      restoreCommand,
      revertCommand,
      spaceCommand,
      topCommand,
      undeleteCommand,
      versionCommand,
    ],
  },
  version: etcdVersion,
  apiVersion,
  style: "plain",
  escapesOutput: true,
  execute,
  connectionSupport: { detect: (invocation) => detectConnection(invocation, "/"), explainer: createExplainer },
};
