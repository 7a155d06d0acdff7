/** `etcdutl`. */
import { setVerify } from "../../base/assert.ts";
import { limitToolMemory } from "../../platform/node/heap.ts";
import { runProgram } from "../shared/run-program.ts";
import { program } from "./program.ts";

export function main(): void {
  setVerify(process.env["ETCD_VERIFY"]);
  limitToolMemory();
  void runProgram(program, () => undefined);
}
