/**
 * `quorate preflight`: the checks before an upgrade, a downgrade, a restore drill or a defragmentation. Each is one line, and
 * the exit code is 1 if a line starts with `FAIL`. The other findings of `quorate doctor` follow as warnings.
 */
import { messageOf } from "../../../base/errors.ts";
import { printableText } from "../../../base/printable-text.ts";
import { ClientError } from "../../../client/client-error.ts";
import { methods } from "../../../client/methods.ts";
import type { Client } from "../../../client/tools/client.ts";
import { defaultBackupAgeMs } from "../../../tools/diagnosis/checks/backups.ts";
import { lagEntriesMax } from "../../../tools/diagnosis/checks/members.ts";
import { quotaShareMax } from "../../../tools/diagnosis/checks/space.ts";
import { diagnose } from "../../../tools/diagnosis/diagnose.ts";
import type { CheckName, Diagnosis } from "../../../tools/diagnosis/types.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { dataDirProblems, hasStalledDisk } from "../../../wire/data-dir-problems.ts";
import { reasons } from "../../../wire/errors.ts";
import {
  AlarmRequest_AlarmAction,
  AlarmType,
  DowngradeRequest_DowngradeAction,
  type Member,
  type StatusResponse,
} from "../../../wire/gen/etcdserverpb/rpc.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import { type Command, type Invocation, takesNoArguments } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { hex } from "../../shared/go-number.ts";
import { currentRevision } from "../backup/named-cluster.ts";
import { backupDirectoryFlags, readBackups } from "../doctor/backup-directory.ts";
import { observeTwice, ownCertificates } from "../doctor/examine.ts";
import { openInspector } from "../inspector.ts";
import { wantsJson } from "../output-format.ts";
import { scanUpstreamFlag } from "../scan-flag.ts";
import { checkDirectory, checkReported } from "./backup.ts";
import type { Finding } from "./finding.ts";
import { checkLearner } from "./learner.ts";
import { checkPatchRelease } from "./patch-release.ts";
import { checkSameData } from "./same-data.ts";
import { checkV2Api } from "./v2-api.ts";

interface Membership {
  /** One client URL of each voter, or the given endpoints if the member list is not available. */
  readonly endpoints: readonly string[];
  /** The learners that have started. */
  readonly learners: readonly Member[];
  readonly token: string | undefined;
  readonly found: readonly Finding[];
}

interface EndpointStatus {
  readonly endpoint: string;
  readonly status: StatusResponse;
}

/** The `quorate doctor` checks that preflight reports itself, with a stricter verdict. */
const ownChecks = new Set<CheckName>([
  "quorum",
  "unreachable-member",
  "alarm",
  "learner",
  "versions",
  "inconsistent-data",
]);

export const preflightCommand: Command = {
  name: "preflight",
  summary: "Checks the cluster and its backup before an upgrade, a downgrade or other maintenance",
  description:
    "Checks that every voter serves, follows the same leader and has caught up, that their hashes are equal, that no alarm is raised, and that " +
    "a recent backup has passed a test restore and the latest one is not bad. It downloads the newest base or snapshot in --dir, and otherwise relies on the members' own backups. If the voters' current data cannot be compared, that is a warning, or a failure with --scan-upstream. " +
    "A learner that is down, lags or differs is a warning, and so is an upstream member that serves the v2 API or lacks patch releases. " +
    "Prints one line for each check, then the other findings of doctor as warnings.",
  example:
    "quorate preflight --dir /var/backups/etcd --scan-upstream\nquorate preflight --dir /var/backups/etcd --downgrade-to 3.5",
  exitCodes: {
    0: "No check failed; there may be warnings.",
    1: "A check failed: do not proceed.",
    2: "Authentication failed, or this node's certificates cannot be read.",
  },
  ignoresOtherFormats: true,
  checkArguments: takesNoArguments,
  showsProgress: "always",
  flags: [
    ...backupDirectoryFlags,
    {
      name: "max-backup-age",
      type: "duration",
      initial: defaultBackupAgeMs,
      usage: "maximum age of the newest tested backup",
    },
    {
      name: "downgrade-to",
      type: "string",
      initial: "",
      usage: "check whether the cluster can be downgraded to version X.Y",
    },
    scanUpstreamFlag,
  ],
  run,
};

async function run(invocation: Invocation): Promise<void> {
  const { flags, terminal } = invocation;
  const context = await openContext(invocation);
  const isJson = wantsJson(flags);
  const findings: Finding[] = [];
  const target = flags.text("downgrade-to");
  const { endpoints, learners, token, found: membership } = await checkMembership(context);
  findings.push(...membership);
  const members: EndpointStatus[] = [];
  for (const endpoint of endpoints) {
    const { facts, finding } = await checkMember(context, endpoint);
    if (facts !== undefined) members.push(facts);
    findings.push(finding);
    if (facts !== undefined) findings.push(...(await checkV2Api(context, endpoint, facts.status.version)));
  }
  if (members.length > 0) findings.push(...compareMembers(members));
  const commitIndex = highestIndexOf(members);
  for (const learner of learners)
    findings.push(...(await checkLearner(context, learner, { token, commitIndex, target })));
  const log = new ConsoleLogger(terminal.error, "preflight/command.ts");
  const age = flags.duration("max-backup-age");
  const header = members.at(0)?.status.header;
  const cluster = {
    clusterId: header && hex(header.clusterId),
    revision: header && Number(header.revision),
    rereadRevision: () => currentRevision(context),
  };
  const directory = flags.text("dir") === "" ? undefined : await readBackups(new NodeDisk(log), flags, cluster);
  const downgrade = target === "" ? [] : [await checkDowngrade(context, endpoints, target)];
  const examined =
    members.length > 0 ? await examineMembers(context, age, flags.bool(scanUpstreamFlag.name)) : undefined;
  const nowMs = new NodeClock().now();
  const backup = directory ? checkDirectory(directory, nowMs, age) : checkReported(examined?.backups ?? [], nowMs, age);
  findings.push(...backup, ...downgrade, ...(examined?.findings ?? []));
  if (isJson) terminal.output.write(`${JSON.stringify(findings)}\n`);
  else
    for (const { verdict, text } of findings) terminal.output.write(`${verdict.padEnd(4)}  ${printableText(text)}\n`);
  const failed = findings.filter(({ verdict }) => verdict === "FAIL").length;
  if (failed > 0) throw new CommandFailure(ExitCode.Error, `${failed} check(s) failed: do not proceed`);
}

/** Checks the member list and the alarms. */
async function checkMembership({ connect, endpoints: given, timeoutMs }: Context): Promise<Membership> {
  const client = await connect();
  try {
    const { members } = await client.call(methods.memberList, { linearizable: true }, { timeoutMs });
    const found = await checkAlarms(client, timeoutMs);
    for (const { name, ID } of members) {
      if (name === "") found.push({ verdict: "FAIL", text: `member ${hex(ID)} was added and has never started` });
    }
    const voters = members.filter(({ isLearner }) => !isLearner);
    if (voters.length < 3) {
      const count = `${voters.length} ${voters.length < members.length ? "voting " : ""}member(s)`;
      found.push({ verdict: "warn", text: `${count}: the cluster loses quorum while one is down` });
    }
    return {
      endpoints: voters.flatMap(({ clientURLs }) => clientURLs.slice(0, 1)),
      learners: members.filter(({ isLearner, name }) => isLearner && name !== ""),
      token: client.token,
      found,
    };
  } catch (error) {
    const unknown = { learners: [], token: undefined };
    if (error instanceof ClientError && error.description === reasons.notSupportedForLearner.message) {
      const text = "the endpoint is a learner, which cannot list the members: pass a voter in --endpoints";
      return { ...unknown, endpoints: [], found: [{ verdict: "FAIL", text }] };
    }
    const text = `the cluster does not respond: ${messageOf(error)}`;
    return { ...unknown, endpoints: given, found: [{ verdict: "FAIL", text }] };
  } finally {
    client.close();
  }
}

/** A member with a stalled disk may list the members, but no alarms. */
async function checkAlarms(client: Client, timeoutMs: number): Promise<Finding[]> {
  try {
    const { alarms } = await client.call(methods.alarm, { action: AlarmRequest_AlarmAction.GET }, { timeoutMs });
    if (alarms.length === 0) return [{ verdict: "ok", text: "no alarms" }];
    return alarms.map(({ memberID, alarm }) => ({
      verdict: "FAIL",
      text: `member ${hex(memberID)} has raised the alarm ${alarm === AlarmType.NOSPACE ? "NOSPACE" : "CORRUPT"}`,
    }));
  } catch (error) {
    return [{ verdict: "FAIL", text: `the alarms cannot be listed: ${messageOf(error)}` }];
  }
}

async function checkMember(
  { connect, timeoutMs }: Context,
  endpoint: string,
): Promise<{ facts?: EndpointStatus; finding: Finding }> {
  const client = await connect([endpoint]);
  try {
    await client.call(methods.range, { key: Buffer.from("health") }, { timeoutMs });
    const status = await client.call(methods.status, {}, { timeoutMs });
    const { version, storageVersion } = status;
    const text = `${endpoint} is serving; version ${version}, storage ${storageVersion === "" ? "before 3.6" : storageVersion}`;
    return { facts: { endpoint, status }, finding: { verdict: "ok", text } };
  } catch (error) {
    return { finding: { verdict: "FAIL", text: `${endpoint} is not serving: ${messageOf(error)}` } };
  } finally {
    client.close();
  }
}

function compareMembers(members: readonly EndpointStatus[]): Finding[] {
  const findings: Finding[] = [];
  const leaders = new Set(members.map(({ status }) => status.leader));
  findings.push(
    leaders.size === 1 && !leaders.has(0n)
      ? { verdict: "ok", text: `all members follow the leader ${hex([...leaders][0])}` }
      : { verdict: "FAIL", text: "the members do not agree on a leader" },
  );
  const versions = new Set(members.map(({ status }) => status.version));
  if (versions.size > 1) {
    findings.push({
      verdict: "warn",
      text: `versions are mixed (${[...versions].join(", ")}): an upgrade or downgrade is in progress`,
    });
  }
  const highestIndex = highestIndexOf(members);
  for (const { endpoint, status } of members) {
    const lag = highestIndex - status.raftAppliedIndex;
    if (lag > lagEntriesMax) findings.push({ verdict: "FAIL", text: `${endpoint} is ${lag} entries behind` });
    if (hasStalledDisk(status)) findings.push({ verdict: "FAIL", text: `${endpoint}: ${dataDirProblems.stalled}` });
    const share = status.dbSizeQuota > 0n ? Number(status.dbSize) / Number(status.dbSizeQuota) : 0;
    if (share > quotaShareMax) {
      findings.push({ verdict: "warn", text: `${endpoint} uses ${Math.round(share * 100)} % of its quota` });
    }
  }
  const { downgradeInfo } = members[0].status;
  if (downgradeInfo?.enabled === true) {
    findings.push({ verdict: "warn", text: `a downgrade to ${downgradeInfo.targetVersion} is enabled` });
  }
  return findings;
}

function highestIndexOf(members: readonly EndpointStatus[]): bigint {
  return members.reduce((most, { status }) => (status.raftIndex > most ? status.raftIndex : most), 0n);
}

/** The checks that need the observations of `quorate doctor`, followed by its other findings as warnings. */
async function examineMembers(
  context: Context,
  maxBackupAgeMs: number,
  scansUpstream: boolean,
): Promise<Pick<Diagnosis, "backups"> & { readonly findings: Finding[] }> {
  const inspector = openInspector(context);
  try {
    const observation = await observeTwice(inspector, {});
    const consistency = await inspector.compare(observation, { scansUpstream });
    const options = { consistency, maxBackupAgeMs, ownCertificates: await ownCertificates(context) };
    const diagnosis = diagnose(observation, options);
    const findings = [
      ...checkSameData({ observation, consistency, diagnosis, isRequired: scansUpstream }),
      ...diagnosis.members.flatMap(checkPatchRelease),
      ...diagnosis.findings
        .filter(({ check, severity }) => severity !== "info" && !ownChecks.has(check))
        .map(({ summary }): Finding => ({ verdict: "warn", text: `${summary} (see quorate doctor)` })),
    ];
    return { findings, backups: diagnosis.backups };
  } finally {
    inspector.close();
  }
}

async function checkDowngrade(
  { connect, timeoutMs }: Context,
  voters: readonly string[],
  version: string,
): Promise<Finding> {
  const client = await connect(voters.length > 0 ? voters : undefined);
  try {
    const action = DowngradeRequest_DowngradeAction.VALIDATE;
    const response = await client.call(methods.downgrade, { action, version }, { timeoutMs });
    return { verdict: "ok", text: `the cluster, at ${response.version}, can be downgraded to ${version}` };
  } catch (error) {
    return { verdict: "FAIL", text: `the cluster cannot be downgraded to ${version}: ${messageOf(error)}` };
  } finally {
    client.close();
  }
}
