/** `quorate`: the command of our own, beside those that carry etcd's names. */
import { messageOf } from "../../base/errors.ts";
import { quorateVersion, versionText } from "../../embed/version.ts";
import { bufferCollector, limitHeap, toolHeapBudget } from "../../platform/node/heap.ts";
import { showAsProgram } from "../../platform/node/program-name.ts";
import { closeClients } from "../etcdctl/connect.ts";
import { restoreHangupDisposition } from "../shared/hangup.ts";
import { runProgram } from "../shared/run-program.ts";
import { writeStandard } from "../shared/standard-streams.ts";
import { localClusterHelp, parseLocalCluster, runLocalCluster } from "./local-cluster.ts";
import { program } from "./program.ts";

const help = `quorate: etcd, re-made in TypeScript.

Usage:
  quorate backup           save, verify, list and encrypt backups
  quorate defrag           defragment members where a rule says so
  quorate member           replace a dead member, or one that shall go, and add members
  quorate preflight        check cluster and backup before an upgrade, downgrade or other maintenance
  quorate recover          make a new cluster from what is left of one that has lost its majority
  quorate space            show what fills the database, and how long there is room
  quorate local-cluster    run a cluster on this machine, for trying things out
  quorate --version        print the version
  quorate --help           print this help

The programs, each with a --help of its own:
  etcd       run a member
  etcdctl    talk to members
  etcdutl    work on a member's files
`;

const bufferCheckMs = 10;
const helpWords = ["--help", "-help", "-h", "help"];

async function main(word: string, rest: readonly string[]): Promise<void> {
  if (word === "local-cluster" && rest.length === 1 && helpWords.includes(rest[0])) {
    writeStandard(1, localClusterHelp);
  } else if (word === "local-cluster") {
    await localCluster(rest);
  } else if (program.root.commands?.some(({ name }) => name === word) || (word.startsWith("-") && rest.length > 0)) {
    limitHeap(toolHeapBudget);
    setInterval(bufferCollector(toolHeapBudget.garbageBytes / 2), bufferCheckMs).unref();
    // Flags may stand before the command, as with etcdctl.
    await runProgram(program, closeClients);
  } else if (rest.length === 0 && ["--version", "-version", "version"].includes(word)) {
    writeStandard(1, `quorate Version: ${quorateVersion}\n${versionText("etcd")}\n`);
  } else if (rest.length === 0 && helpWords.includes(word)) {
    writeStandard(1, help);
  } else {
    writeStandard(2, `quorate: unknown command ${JSON.stringify(word)}; "quorate --help" lists what there is\n`);
    process.exitCode = 2;
  }
}

async function localCluster(args: readonly string[]): Promise<void> {
  restoreHangupDisposition();
  showAsProgram();
  let options;
  try {
    options = parseLocalCluster(args);
  } catch (error) {
    writeStandard(2, `quorate: ${messageOf(error)}\n\n${localClusterHelp}`);
    process.exitCode = 2;
    return;
  }
  try {
    await runLocalCluster(options);
  } catch (error) {
    writeStandard(2, `quorate: ${messageOf(error)}\n`);
    process.exitCode = 1;
  }
}

const [word = "--help", ...rest] = process.argv.slice(2);
void main(word, rest);
