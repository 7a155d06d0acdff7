/** A member's status, and compaction. */
import { encodeFields } from "../message-stream.ts";
import { methods } from "../methods.ts";
import { checkOptions, flagOf, integerOf, optionNames } from "./arguments.ts";
import { repeatableRpc } from "./request.ts";
import type { Transport } from "./transport.ts";
import type { CallOptions, CompactOptions, Status } from "./types.ts";

const compactOptions = optionNames("physical");

export async function status(transport: Transport, options: CallOptions): Promise<Status> {
  checkOptions(options);
  const response = await transport.call({ ...repeatableRpc(methods.status, {}), mode: "serializable" }, options);
  const { header, version, isLearner, errors } = response;
  return {
    version,
    clusterId: header?.clusterId ?? 0n,
    memberId: header?.memberId ?? 0n,
    leaderId: response.leader,
    revision: Number(header?.revision ?? 0n),
    raftTerm: Number(response.raftTerm),
    raftIndex: Number(response.raftIndex),
    dbSize: Number(response.dbSize),
    dbSizeInUse: Number(response.dbSizeInUse),
    isLearner,
    errors,
  };
}

export async function compact(transport: Transport, revision: number, options: CompactOptions): Promise<void> {
  checkOptions(options, compactOptions);
  const { path, request } = methods.compact;
  const physical = flagOf(options.physical, "physical");
  const body = encodeFields(request, { revision: BigInt(integerOf(revision, "revision", 1)), physical });
  await transport.call({ path, body, isRepeatable: false, decode: () => undefined }, options);
}
