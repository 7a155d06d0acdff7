/** `quorate get`, `history` and `undelete` against upstream etcd. */
import { describe } from "vitest";
import { externalProgram } from "../support/process.ts";
import { undeleteCases } from "../support/undelete-cases.ts";

describe.each(["etcd35", "etcd36", "etcd37"])("%s", (name) => {
  undeleteCases(() => {
    const command = externalProgram(name);
    if (command === undefined) throw new Error(`${name} is missing: run node scripts/fetch-peers.ts`);
    return command;
  });
});
