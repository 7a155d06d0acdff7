/** Entry point of `quorate`, which provides the commands that etcd's tools lack. */
import { paceDisk } from "../../platform/node/disk-pacing.ts";
import { limitToolMemory } from "../../platform/node/heap.ts";
import { closeClients } from "../etcdctl/connect.ts";
import { exitWithParent } from "../shared/parent-exit.ts";
import { runProgram } from "../shared/run-program.ts";
import { program } from "./program.ts";

export function main(): void {
  limitToolMemory();
  // Set by a member for its backup tool, which would otherwise keep writing to the member's directories.
  if (process.env["QUORATE_EXIT_WITH_PARENT"] === "1") {
    exitWithParent();
    // The tool shares the member's disk, and deletes only its own scratch files.
    paceDisk();
  }
  void runProgram(program, closeClients);
}
