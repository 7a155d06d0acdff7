/** Entry point of `quorate`, which provides the commands that etcd's tools lack. */
import { limitToolMemory } from "../../platform/node/heap.ts";
import { closeClients } from "../etcdctl/connect.ts";
import { runProgram } from "../shared/run-program.ts";
import { program } from "./program.ts";

export function main(): void {
  limitToolMemory();
  void runProgram(program, closeClients);
}
