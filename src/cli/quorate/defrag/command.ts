/**
 * `quorate defrag`: defragments the members that match a rule, one at a time and the leader last. Its flags and output
 * follow the etcd-defrag tool. It does not start while any member is unhealthy.
 */
import { messageOf } from "../../../base/errors.ts";
import { formatDuration } from "../../../base/duration.ts";
import { methods } from "../../../client/methods.ts";
import { clusterFlag } from "../../etcdctl/commands/endpoint.ts";
import { type Context, openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { hex } from "../../shared/go-number.ts";
import { confirmOnTerminal, yesFlag } from "../confirm.ts";
import { disarm } from "./disarm.ts";
import { checkHealth, isLeader, isLocalhost, type MemberStatus, type Print, statusOf } from "./members.ts";
import { parseRule, type Rule } from "./rule.ts";

export const defragCommand: Command = {
  name: "defrag",
  summary: "Defragments the members that match a rule, the leader last",
  description:
    "Checks the health of all members, then defragments one at a time. No data or history is lost, except with " +
    "--compaction, which asks first on a terminal.",
  example: "quorate defrag --cluster --dry-run\nquorate defrag --cluster --defrag-rule 'dbSizeFree > 200*1024*1024'",
  exitCodes: {
    1: "A member is unhealthy or could not be defragmented, or the compaction was not confirmed.",
    2: "Authentication failed.",
  },
  ignoresOtherFormats: true,
  sharedFlags: [clusterFlag],
  showsProgress: "always",
  flags: [
    yesFlag,
    {
      name: "defrag-rule",
      type: "string",
      initial: "",
      usage:
        "defragment a member only if this expression is true, such as 'dbQuotaUsage > 0.8 || dbSizeFree > " +
        "200*1024*1024'; variables: dbSize, dbSizeInUse, dbSizeFree, dbQuota, dbQuotaUsage",
    },
    { name: "dry-run", type: "bool", initial: false, usage: "print the planned steps without performing them" },
    {
      name: "etcd-storage-quota-bytes",
      type: "integer",
      initial: 2n ** 31n,
      usage: "quota of members that do not report one (before etcd 3.6)",
    },
    { name: "continue-on-error", type: "bool", initial: true, usage: "continue with the next member if one fails" },
    {
      name: "compaction",
      type: "bool",
      initial: false,
      usage:
        "compact to the current revision first; do not use with Kubernetes, whose API server runs its own compaction",
    },
    {
      name: "wait-between-defrags",
      type: "duration",
      initial: 0,
      usage: "pause between members",
    },
    { name: "exclude-localhost", type: "bool", initial: false, usage: "skip localhost and loopback addresses" },
    {
      name: "skip-healthcheck-cluster-endpoints",
      type: "bool",
      initial: false,
      usage: "check the health of only the given endpoints, not of all members",
    },
    {
      name: "move-leader",
      type: "bool",
      initial: false,
      usage: "transfer leadership before defragmenting the leader",
    },
    {
      name: "auto-disalarm",
      type: "bool",
      initial: false,
      usage: "disarm NOSPACE alarms at the end if every member is below the threshold",
    },
    {
      name: "disalarm-threshold",
      type: "string",
      initial: "0.9",
      usage: "fraction of the quota below which alarms are disarmed",
    },
  ],
  run,
};

/** The output of `-w json`. */
interface Report {
  readonly isDryRun: boolean;
  compactedRevision?: number;
  /** In a dry run: the revision before which `--compaction` would discard the history. */
  plannedCompactionRevision?: number;
  /** In a dry run with `--auto-disalarm`. */
  isDisarmPlanned?: boolean;
  /** In the order of processing. */
  readonly members: MemberResult[];
  error?: string;
}

interface MemberResult {
  readonly endpoint: string;
  readonly result: "defragmented" | "skipped" | "planned" | "failed";
  readonly sizeBefore?: number;
  readonly sizeAfter?: number;
  /** In a dry run with `--move-leader`, for the leader. */
  readonly isTransferPlanned?: boolean;
  readonly error?: string;
}

async function run(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("defrag takes no arguments");
  const isJson =
    (flags.changed("write-out") ? flags.text("write-out") : terminal.environment["ETCDCTL_WRITE_OUT"]) === "json";
  const print: Print = (line) => {
    (isJson ? terminal.error : terminal.output).write(`${line}\n`);
    terminal.flush();
  };
  const report: Report = { isDryRun: flags.bool("dry-run"), members: [] };
  try {
    await defragment(invocation, report, print);
  } catch (error) {
    if (error instanceof CommandFailure && error.exitCode === ExitCode.BadArguments) throw error;
    report.error = messageOf(error);
    if (isJson) terminal.output.write(`${JSON.stringify(report)}\n`);
    throw error;
  }
  if (isJson) terminal.output.write(`${JSON.stringify(report)}\n`);
}

async function defragment(invocation: Invocation, report: Report, print: Print): Promise<void> {
  const { flags } = invocation;
  print("Validating configuration.");
  const rule = ruleOf(flags.text("defrag-rule"), print);
  const threshold = Number(flags.text("disalarm-threshold"));
  if (!(threshold > 0 && threshold <= 1)) {
    throw new CommandFailure(ExitCode.BadArguments, `--disalarm-threshold must be above 0 and at most 1`);
  }
  const context = await openContext(invocation);
  print("Performing health check.");
  const excludeLocalhost = flags.bool("exclude-localhost");
  await checkHealth(context, { onlyGiven: flags.bool("skip-healthcheck-cluster-endpoints"), excludeLocalhost }, print);
  const quota = Number(flags.integer("etcd-storage-quota-bytes"));
  print("Getting members status");
  const members: MemberStatus[] = [];
  for (const endpoint of context.endpoints) {
    if (excludeLocalhost && isLocalhost(endpoint)) continue;
    const member = await statusOf(context, endpoint, quota, print);
    if (!member.isLearner) members.push(member);
  }
  // The leader goes last: if it blocks and loses leadership, its successor has already been defragmented.
  const ordered = [...members.filter((member) => !isLeader(member)), ...members.filter(isLeader)];
  const endpoints = ordered.map(({ endpoint }) => endpoint);
  if (flags.bool("compaction")) {
    const revision = await compact(invocation, context, print);
    report[report.isDryRun ? "plannedCompactionRevision" : "compactedRevision"] = revision;
  }
  print(`${endpoints.length} endpoint(s) need to be defragmented: [${endpoints.join(" ")}]`);
  report.members.push(...(await defragmentAll({ flags, context, endpoints, rule, quota, print })));
  const failures = report.members.filter(({ result }) => result === "failed").length;
  if (flags.bool("auto-disalarm") && report.isDryRun) {
    print("[Dry run] Disarming NOSPACE alarms if every member is below the threshold");
    report.isDisarmPlanned = true;
  } else if (flags.bool("auto-disalarm")) {
    await disarm(context, { endpoints: context.endpoints, quota, threshold }, print);
  }
  if (failures > 0) throw new CommandFailure(ExitCode.Error, `${failures} endpoint(s) failed to be defragmented.`);
  print("The defragmentation is successful.");
}

function ruleOf(text: string, print: Print): Rule | undefined {
  if (text === "") {
    print("No defragmentation rule provided");
    return undefined;
  }
  try {
    const rule = parseRule(text);
    print(`Validating the defragmentation rule: ${text} ... valid`);
    return rule;
  } catch (cause) {
    print(`Validating the defragmentation rule: ${text} ... invalid`);
    throw new CommandFailure(ExitCode.BadArguments, messageOf(cause), { cause });
  }
}

async function compact(invocation: Invocation, { connect, timeoutMs }: Context, print: Print): Promise<number> {
  const client = await connect();
  const { header } = await request(client.call(methods.range, { key: Buffer.from("health") }, { timeoutMs }));
  const revision = header?.revision ?? 0n;
  if (invocation.flags.bool("dry-run")) {
    print(`[Dry run] Running compaction until revision: ${revision}, which discards the history that undelete needs`);
    client.close();
    return Number(revision);
  }
  await confirmOnTerminal(
    invocation,
    `This discards the history before revision ${revision}, which undelete needs, and then defragments.\nContinue?`,
  );
  print(`Running compaction until revision: ${revision}`);
  const compaction = client.call(methods.compact, { revision, physical: true }).catch((error: unknown) => {
    if (!messageOf(error).includes("required revision has been compacted")) throw error;
    print("The history has already been compacted");
  });
  await request(compaction);
  client.close();
  return Number(revision);
}

interface Work {
  readonly flags: FlagSet;
  readonly context: Context;
  readonly endpoints: readonly string[];
  readonly rule: Rule | undefined;
  readonly quota: number;
  readonly print: Print;
}

async function defragmentAll(work: Work): Promise<MemberResult[]> {
  const { flags, endpoints, print } = work;
  const results: MemberResult[] = [];
  for (const endpoint of endpoints) {
    if (results.at(-1)?.result === "defragmented") await pause(flags);
    try {
      results.push(await defragmentOne(work, endpoint));
    } catch (error) {
      results.push({ endpoint, result: "failed", error: messageOf(error) });
      print(`Failed to defragment etcd member[${endpoint}]. (${messageOf(error)})`);
      if (!flags.bool("continue-on-error")) break;
    }
  }
  return results;
}

/** @throws {Error} */
async function defragmentOne({ flags, context, rule, quota, print }: Work, endpoint: string): Promise<MemberResult> {
  // Fetch the status again, because the previous member may have taken long.
  const member = await statusOf(context, endpoint, quota, print);
  const sizeBefore = member.variables.dbSize;
  if (rule !== undefined && !rule(member.variables)) {
    print(`Evaluation result is false, so skipping endpoint: ${endpoint}`);
    return { endpoint, result: "skipped", sizeBefore };
  }
  const movesLeader = flags.bool("move-leader") && isLeader(member);
  if (flags.bool("dry-run")) {
    if (movesLeader) print(`[Dry run] Transferring the leadership from ${hex(member.memberId)}`);
    print(`[Dry run] Defragmenting endpoint: ${endpoint}`);
    return { endpoint, result: "planned", sizeBefore, ...(movesLeader && { isTransferPlanned: true }) };
  }
  if (movesLeader) await transferLeadership(context, member, print);
  print(`Defragmenting endpoint: ${endpoint}`);
  const client = await context.connect([endpoint]);
  try {
    const { clock } = client.channel;
    const start = clock.monotonic();
    // No timeout, because a large database can take long.
    await client.call(methods.defragment, {});
    print(`Finished defragmenting etcd member[${endpoint}]. took ${formatDuration(clock.monotonic() - start)}`);
  } finally {
    client.close();
  }
  const { variables } = await statusOf(context, endpoint, quota, print);
  return { endpoint, result: "defragmented", sizeBefore, sizeAfter: variables.dbSize };
}

/** Transfers leadership to any other voter; all of them have been processed by now. */
async function transferLeadership({ connect, timeoutMs }: Context, leader: MemberStatus, print: Print): Promise<void> {
  const client = await connect([leader.endpoint]);
  try {
    const { members } = await client.call(methods.memberList, { linearizable: true }, { timeoutMs });
    const next = members.find(({ ID, isLearner }) => ID !== leader.memberId && !isLearner);
    if (next === undefined) {
      print("Skip moving leader as there is only one member in the cluster");
      return;
    }
    print(`Transferring the leadership from ${hex(leader.memberId)} to ${hex(next.ID)}`);
    await client.call(methods.moveLeader, { targetID: next.ID }, { timeoutMs });
  } finally {
    client.close();
  }
}

async function pause(flags: FlagSet): Promise<void> {
  const pauseMs = flags.duration("wait-between-defrags");
  if (pauseMs > 0) await new Promise((resolve) => void setTimeout(resolve, pauseMs));
}
