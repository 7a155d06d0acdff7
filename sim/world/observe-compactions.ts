/** Records the compactions that members propose themselves, because they explain the "compacted" errors of clients. */
import { Proposals } from "../../src/server/consensus/proposals.ts";
import { CompactionRequest } from "../../src/wire/gen/etcdserverpb/rpc.ts";
import type { Operation } from "../history/history.ts";
import { type Undo, wrap } from "./wrap.ts";

const client = 903;

/** @returns a function that ends the observation. */
export function observeCompactions(operations: Operation[], now: () => number): Undo {
  const undos = (["propose", "proposeAsLeader"] as const).map((method) =>
    wrap(Proposals.prototype, method, function (this: Proposals, propose, ...args) {
      const [kind, bytes, callback] = args;
      const caller = args[method === "propose" ? 5 : 4];
      // A client's request has a caller, and the client records it.
      if (kind !== "compaction" || caller !== undefined) return propose.apply(this, args);
      const request = { kind: "compact", revision: Number(CompactionRequest.decode(bytes).revision) } as const;
      const operation = { client, request, call: now(), endpoint: "a member" };
      const position = operations.length;
      operations.push({ ...operation, return: null, outcome: { kind: "unknown", message: "no response" } });
      const record: typeof callback = (error, result) => {
        const outcome = { kind: "ok", result: { kind: "compact", revision: 0 } } as const;
        if (error === undefined) operations[position] = { ...operation, return: now(), outcome };
        callback(error, result);
      };
      args[2] = record;
      return propose.apply(this, args);
    }),
  );
  return () => undos.forEach((undo) => undo());
}
