/** Entry point of `etcdctl`. */
import { runProgram } from "../shared/run-program.ts";
import { closeClients } from "./connect.ts";
import { program } from "./program.ts";

export function main(): void {
  void runProgram(program, closeClients);
}
