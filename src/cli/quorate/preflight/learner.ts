/** The checks of a learner. The quorum does not depend on it, but a change of the cluster version does. */
import { messageOf } from "../../../base/errors.ts";
import { methods } from "../../../client/methods.ts";
import { lagEntriesMax } from "../../../tools/diagnosis/checks/members.ts";
import type { Member, StatusResponse } from "../../../wire/gen/etcdserverpb/rpc.ts";
import type { Context } from "../../etcdctl/connect.ts";
import type { Finding } from "./finding.ts";

export interface LearnerCheck {
  /** From a voter: a learner rejects logins. */
  readonly token: string | undefined;
  readonly commitIndex: bigint;
  /** `--downgrade-to`; empty if not given. */
  readonly target: string;
}

export async function checkLearner(context: Context, learner: Member, check: LearnerCheck): Promise<Finding[]> {
  const { token, commitIndex, target } = check;
  const subject = `the learner ${learner.name}`;
  let status: StatusResponse;
  try {
    status = await statusOf(context, learner, token);
  } catch (error) {
    const text = `${subject} is not serving, and the cluster version cannot change while it is down: ${messageOf(error)}`;
    return [{ verdict: target === "" ? "warn" : "FAIL", text }];
  }
  const findings: Finding[] = [{ verdict: "ok", text: `${subject} is serving; version ${status.version}` }];
  const lag = commitIndex - status.raftAppliedIndex;
  if (status.leader === 0n) findings.push({ verdict: "warn", text: `${subject} has no leader` });
  if (lag > lagEntriesMax) findings.push({ verdict: "warn", text: `${subject} is ${lag} entries behind` });
  if (target !== "") {
    findings.push({
      verdict: "warn",
      text: `the downgrade completes only when ${subject} runs ${target} too, or is removed`,
    });
  }
  return findings;
}

async function statusOf(
  { connect, timeoutMs }: Context,
  { clientURLs }: Member,
  token: string | undefined,
): Promise<StatusResponse> {
  if (clientURLs.length === 0) throw new Error("it advertises no client URL");
  const client = await connect(clientURLs.slice(0, 1), undefined, { token });
  try {
    return await client.call(methods.status, {}, { timeoutMs });
  } finally {
    client.close();
  }
}
