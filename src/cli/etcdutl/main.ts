/** `etcdutl`. */
import { setVerify } from "../../base/assert.ts";
import { limitHeap, toolHeapBudget } from "../../platform/node/heap.ts";
import { runProgram } from "../shared/run-program.ts";
import { program } from "./program.ts";

setVerify(process.env["ETCD_VERIFY"]);
limitHeap(toolHeapBudget);
void runProgram(program, () => undefined);
