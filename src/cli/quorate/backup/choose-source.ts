/** Chooses the member that `backup save` reads, if it is given several endpoints. */
import { messageOf } from "../../../base/errors.ts";
import { printableText } from "../../../base/printable-text.ts";
import { methods } from "../../../client/methods.ts";
import { formatId } from "../../../membership/member.ts";
import { alarmsIn } from "../../../tools/diagnosis/alarms.ts";
import { printableEndpoint } from "../../../tools/diagnosis/text.ts";
import { hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import type { StatusResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { Context } from "../../etcdctl/connect.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { Sink } from "../../shared/terminal.ts";
import { CorruptSourceError } from "./peer-comparison.ts";

interface Candidate {
  readonly endpoint: string;
  readonly status: StatusResponse;
  /** It has served a linearizable read, so it has every committed write. */
  readonly isCurrent: boolean;
}

/**
 * Saves the fittest member, or the next one if its peers show that it is corrupt.
 *
 * @throws {Error} if no endpoint is a voter that responds, or the endpoints belong to several clusters.
 */
export async function saveFittest<T>(
  context: Context,
  notes: Sink,
  save: (endpoint: string) => Promise<T>,
): Promise<T> {
  if (context.endpoints.length === 1) return save(context.endpoints[0]);
  const sources = await rankSources(context, notes);
  for (let at = 0; ; at++) {
    notes.write(`Backing up ${printableEndpoint(sources[at])}\n`);
    try {
      return await save(sources[at]);
    } catch (error) {
      if (!(error instanceof CorruptSourceError) || at === sources.length - 1) throw error;
      notes.write(`Warning: ${printableText(error.message)}\n`);
    }
  }
}

async function rankSources(context: Context, notes: Sink): Promise<string[]> {
  const endpoints = [...new Set(context.endpoints)];
  const results = await Promise.allSettled(endpoints.map((endpoint) => probe(context, endpoint)));
  const candidates = results.flatMap((result) => (result.status === "fulfilled" ? result.value : []));
  const failures = results.flatMap((result, at) =>
    result.status === "rejected"
      ? `${printableEndpoint(endpoints[at])}: ${printableText(messageOf(result.reason))}`
      : [],
  );
  if (candidates.length === 0) {
    const reason: unknown = results.find((result) => result.status === "rejected")?.reason;
    const exitCode = reason instanceof CommandFailure ? reason.exitCode : ExitCode.Error;
    throw new CommandFailure(exitCode, ["no endpoint can be backed up", ...failures].join("\n"));
  }
  const clusterIds = new Set(candidates.map(({ status }) => formatId(status.header?.clusterId ?? 0n)));
  if (clusterIds.size > 1) throw new Error(`the endpoints belong to different clusters: ${[...clusterIds].join(", ")}`);
  for (const failure of failures) notes.write(`Skipping ${failure}\n`);
  return candidates.sort(byFitness).map(({ endpoint }) => endpoint);
}

async function probe({ connect, timeoutMs }: Context, endpoint: string): Promise<Candidate> {
  const client = await connect([endpoint]);
  try {
    const status = await client.call(methods.status, {}, { timeoutMs });
    if (status.isLearner) throw new Error("it is a learner");
    const read = client.call(methods.memberList, { linearizable: true }, { timeoutMs });
    return {
      endpoint,
      status,
      isCurrent: await read.then(
        () => true,
        () => false,
      ),
    };
  } finally {
    client.close();
  }
}

/** Without a quorum, the member that has applied the most comes first. */
function byFitness(a: Candidate, b: Candidate): number {
  const lacks = (has: (candidate: Candidate) => boolean): number => Number(has(b)) - Number(has(a));
  return (
    lacks(({ status }) => !isNamedCorrupt(status)) ||
    lacks(({ status }) => !hasStalledDisk(status)) ||
    lacks(({ isCurrent }) => isCurrent) ||
    (a.isCurrent ? 0 : Number(b.status.raftAppliedIndex - a.status.raftAppliedIndex)) ||
    lacks(({ status }) => status.leader !== status.header?.memberId)
  );
}

function isNamedCorrupt(status: StatusResponse): boolean {
  const id = formatId(status.header?.memberId ?? 0n);
  return alarmsIn(status).some(({ type, memberId }) => type === "CORRUPT" && memberId === id);
}
