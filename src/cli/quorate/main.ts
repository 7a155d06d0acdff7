/** Entry point of `quorate`, which provides the commands that etcd's tools lack. */
import { messageOf } from "../../base/errors.ts";
import { quorateVersion, versionText } from "../../embed/version.ts";
import { limitToolMemory } from "../../platform/node/heap.ts";
import { showAsProgram } from "../../platform/node/program-name.ts";
import { closeClients } from "../etcdctl/connect.ts";
import { HelpRequested } from "../shared/flags.ts";
import { restoreHangupDisposition } from "../shared/hangup.ts";
import { runProgram } from "../shared/run-program.ts";
import { writeStandard } from "../shared/standard-streams.ts";
import { localClusterHelp, parseLocalCluster, runLocalCluster } from "./local-cluster.ts";
import { program } from "./program.ts";

const help = `quorate: etcd, reimplemented in TypeScript.

Usage:
  quorate backup           save, verify, list and encrypt backups
  quorate console          serve a web console for health, keys, load and space
  quorate defrag           defragment the members that match a rule
  quorate doctor           check the cluster's health, with evidence and remedies
  quorate get              show a value from a cluster or a snapshot, Kubernetes objects as YAML
  quorate history          list the versions of a key, with diffs
  quorate member           replace or add a member without risking quorum loss
  quorate preflight        check cluster and backup before an upgrade, downgrade or other maintenance
  quorate recover          create a new cluster from the surviving disks after quorum loss
  quorate restore          restore a member from a backup, to a time, a revision or the latest state
  quorate space            show database usage by prefix and the time until the quota is reached
  quorate top              show the load by client, method and key prefix
  quorate undelete         restore deleted keys or a Kubernetes namespace
  quorate local-cluster    run a test cluster on this machine
  quorate --version        print the version
  quorate --help           print this help

Other programs, each with its own --help:
  etcd       run a member
  etcdctl    send requests to members
  etcdutl    operate on a member's files offline
`;

const helpWords = ["--help", "-help", "-h", "help"];

async function main(word: string, rest: readonly string[]): Promise<void> {
  if (word === "local-cluster" && rest.length === 1 && helpWords.includes(rest[0])) {
    writeStandard(1, localClusterHelp);
  } else if (word === "local-cluster") {
    await localCluster(rest);
  } else if (program.root.commands?.some(({ name }) => name === word) || (word.startsWith("-") && rest.length > 0)) {
    limitToolMemory();
    // Flags may precede the command, as with etcdctl.
    await runProgram(program, closeClients);
  } else if (rest.length === 0 && ["--version", "-version", "version"].includes(word)) {
    writeStandard(1, `quorate Version: ${quorateVersion}\n${versionText("etcd")}\n`);
  } else if (rest.length === 0 && helpWords.includes(word)) {
    writeStandard(1, help);
  } else {
    writeStandard(2, `quorate: unknown command ${JSON.stringify(word)}; "quorate --help" lists the commands\n`);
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
    if (error instanceof HelpRequested) return writeStandard(1, localClusterHelp);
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
