/** Steps that several checks suggest, and the rules that keep one finding's remedy from making another problem worse. */
import { alarmsOf } from "../alarms.ts";
import { downloadCommand, kubectl, kubectlMachine, podBackupDirectory, relocated } from "../chart-pods.ts";
import {
  addressOf,
  hasFullVolume,
  isLeader,
  isRunning,
  type Observation,
  type ObservedMember,
  peerAddressOf,
  volumeFreeBytesOf,
} from "../observation.ts";
import { asTable, connected } from "../shell.ts";
import { controlsOf, supervisorOf } from "../supervisor.ts";
import { shellQuote } from "../../../base/shell-quote.ts";
import { size } from "../text.ts";
import type { Finding, Risk, Step } from "../types.ts";

/** What a check returns. */
export type Draft = Omit<Finding, "commands">;

export const thisMachine = "this machine";
/** Relative to the user's working directory. */
export const defaultBackupDirectory = "quorate-backups";
/** The space that a copy of the database must leave on a member's volume: two WAL segments. */
export const walReserveBytes: number = 128 << 20;

export function hostOf(member: ObservedMember): string {
  const address = peerAddressOf(member)?.host;
  return address === undefined ? member.name : `${member.name} (${address})`;
}

/** A step that only reads. */
export function inspect(host: string, action: string, ...commands: readonly (string | undefined)[]): Step {
  return change("none", host, action, "Changes nothing.", ...commands);
}

/** Without commands, the operator performs the step by hand. */
export function change(
  risk: Risk,
  host: string,
  action: string,
  consequence: string,
  ...commands: readonly (string | undefined)[]
): Step {
  return { action, risk, consequence, host, commands: commands.filter((command) => command !== undefined) };
}

/** From the least destructive step on. */
export function byRisk(steps: readonly Step[]): Step[] {
  const risks = ["none", "low", "disruptive", "destructive"] as const;
  return risks.flatMap((risk) => steps.filter((step) => step.risk === risk));
}

export function statusStep(observation: Observation, action: string): Step {
  return inspect(thisMachine, action, connected(observation, asTable("etcdctl endpoint status --cluster")));
}

export function logStep(member: ObservedMember, observation: Observation): Step {
  const { log } = controlsOf(supervisorOf(member, observation));
  return inspect(hostOf(member), "Read the end of the member's server log.", log);
}

export function startStep(member: ObservedMember, observation: Observation): Step {
  const supervisor = supervisorOf(member, observation);
  if (supervisor.kind === "chart") {
    const action = "Find out why its pod does not run, and correct that. If the pod does not exist, raise replicas.";
    return change("low", hostOf(member), action, "The member then starts automatically.", controlsOf(supervisor).start);
  }
  // Only an initial member has a name before its first start.
  if (member.endpoint === undefined && member.name === member.id) return joinStep(member, observation);
  const action =
    supervisor.kind === "kubeadm"
      ? "Make sure that the kubelet runs and that /etc/kubernetes/manifests/etcd.yaml exists."
      : "Start the member with its usual flags and data directory.";
  const consequence = "It keeps its data and catches up with its peers.";
  return change("low", hostOf(member), action, consequence, controlsOf(supervisor).start);
}

/** With default flags, a member that was added but has no data would bootstrap a cluster of its own. */
function joinStep(member: ObservedMember, { members }: Observation): Step {
  const peers = members.filter(isRunning).flatMap(({ peerUrls }) => peerUrls.slice(0, 1));
  const [join, own] = [peers, member.peerUrls].map((urls) => shellQuote(urls.join(",")));
  const action =
    "Unless it is already starting, start it with its own --name, an empty data directory, the voters' TLS and quota flags, " +
    `and --join=${join} --initial-advertise-peer-urls=${own} in place of --initial-cluster. ` +
    "Upstream etcd has no --join: list all members in --initial-cluster, and set --initial-cluster-state=existing.";
  return change("low", hostOf(member), action, "It joins this cluster and receives the data from the leader.");
}

export function stopConsequence({ isLearner }: ObservedMember): string {
  return `Its clients must reconnect, and ${isLearner ? "the quorum is not affected" : "it does not vote meanwhile"}. It keeps its data.`;
}

const restartAction = "Restart the member";

/** @param condition - completes the sentence "Restart the member". */
export function restartStep(member: ObservedMember, observation: Observation, condition: string): Step {
  const supervisor = supervisorOf(member, observation);
  const { restart, restartPod } = controlsOf(supervisor);
  const isShared = supervisor.kind === "distribution" && restartPod === undefined;
  const service = isShared ? " The node's API server restarts too." : "";
  const consequence = `${stopConsequence(member)}${service}`;
  return change("disruptive", hostOf(member), `${restartAction} ${condition}.`, consequence, restartPod ?? restart);
}

export function reconfigureStep(observation: Observation, setting: string, consequence: string): Step {
  const { members } = observation;
  const voter = members.find(({ isLearner }) => !isLearner) ?? members[0];
  const { configuration } = controlsOf(supervisorOf(voter, observation));
  const action = `Set ${setting} in ${configuration}, and restart one member at a time.`;
  return change("disruptive", "every member", action, consequence);
}

/** Runs `command` with the process ID of the member, which it finds by a port, also in a container on the host network. */
export function withProcessId(member: ObservedMember, command: string): string | undefined {
  const port = (peerAddressOf(member) ?? addressOf(member.endpoint))?.port;
  if (port === undefined) return undefined;
  return `ss -Hltnp 'sport = :${port}' | grep -o 'pid=[0-9]*' | cut -d= -f2 | xargs -r ${command}`;
}

/** The command only prints the plan, so pasting a whole remedy never removes a voter. */
export function replaceStep(member: ObservedMember, observation: Observation, condition: string): Step {
  const { id, name, peerUrls } = member;
  const isPlain = /^\w[\w.-]*$/.test(name);
  const replacement = shellQuote(peerUrls.map((url) => `${isPlain ? name : id}=${url}`).join(","));
  const plan = connected(observation, `quorate member replace ${isPlain ? name : id} --with ${replacement} --dry-run`);
  const consequence = "The member is removed from the cluster, and its data directory can never be used again.";
  const pod = supervisorOf(member, observation);
  if (pod.kind === "chart") {
    const deletion = kubectl(pod, `delete pvc/data-${pod.name} pod/${pod.name}`);
    const action = `Only ${condition}, and only if the other members are a quorum, replace it with: ${deletion}`;
    const loss = "Deletes its volume and every backup inside that pod. The new pod joins as a new member.";
    return change("destructive", kubectlMachine, action, loss);
  }
  // `member replace` promotes the new member, so it would add a voter.
  if (member.isLearner) return readdStep(member, observation, condition);
  return isRunning(member) || peerUrls.length === 0
    ? change("destructive", thisMachine, `Only ${condition}, replace it with quorate member replace.`, consequence)
    : change(
        "destructive",
        thisMachine,
        `Only ${condition}, replace it: review this plan, then repeat the command without --dry-run.`,
        consequence,
        plan,
      );
}

/** Uses etcdctl, because `quorate member replace` refuses without a majority, and promotes a learner. */
export function readdStep(member: ObservedMember, observation: Observation, condition: string): Step {
  const { id, name, peerUrls, isLearner } = member;
  if (supervisorOf(member, observation).kind === "chart") return replaceStep(member, observation, condition);
  const endpoint = observation.members.find(
    (other) => other !== member && !other.isLearner && other.status !== undefined,
  )?.endpoint;
  const flags = `--peer-urls=${shellQuote(peerUrls.join(","))}${isLearner ? " --learner" : ""}`;
  const [remove, add] = [`remove ${id}`, `add ${/^\w[\w.-]*$/.test(name) ? name : "NAME"} ${flags}`].map((command) =>
    connected(observation, `etcdctl member ${command}`, endpoint),
  );
  const action =
    `Only ${condition}, and once the other members serve: run \`${remove}\`, stop ${name} and move its data directory away, ` +
    `run \`${add}\`, and start ${name} with the settings that this prints.`;
  return change(
    "destructive",
    hostOf(member),
    action,
    `It joins as a new ${isLearner ? "learner" : "member"}, and copies the leader's data.`,
  );
}

const transferAction = (name: string): string => `Transfer leadership to ${name}.`;

/** Empty during a CORRUPT alarm: it may name the wrong member or none, and new members copy the leader's data. */
export function moveLeaderSteps(
  member: ObservedMember,
  observation: Observation,
  affected: readonly ObservedMember[],
): Step[] {
  const hasCorruptAlarm = observation.members.flatMap(alarmsOf).some(({ type }) => type === "CORRUPT");
  return hasCorruptAlarm ? [] : transferSteps(member, observation, affected);
}

/** Empty unless `member` leads and a voter that is not `affected` can take over. Call it only after comparing the data. */
export function transferSteps(
  member: ObservedMember,
  observation: Observation,
  affected: readonly ObservedMember[],
): Step[] {
  const target = observation.members.find((other) => other.hasQuorum && !other.isLearner && !affected.includes(other));
  if (!isLeader(member) || target === undefined || member.endpoint === undefined) return [];
  const command = connected(observation, `etcdctl move-leader ${target.id}`, member.endpoint);
  const consequence = "Writes pause briefly, and some that are in flight may fail.";
  return [change("low", thisMachine, transferAction(target.name), consequence, command)];
}

function backupDirectoryOf({ shell }: Observation): string {
  return shell.pod === undefined ? defaultBackupDirectory : podBackupDirectory;
}

/** Follows a step that saves data. Empty outside a pod. */
export function downloadSteps({ shell: { pod } }: Observation): Step[] {
  if (pod === undefined) return [];
  const action = "Copy the saved data out of the pod now: it is lost when the pod is deleted.";
  const consequence = "Writes it, secrets included, to the working directory.";
  return [change("low", kubectlMachine, action, consequence, downloadCommand(pod))];
}

/** A backup comes from one voter: the leader, which has the newest data. */
export function backupCommand(observation: Observation, directory: string = backupDirectoryOf(observation)): string {
  const { members } = observation;
  const source = members.find(isLeader) ?? members.find((member) => isRunning(member) && !member.isLearner);
  const save = connected(observation, `quorate backup save --dir ${shellQuote(directory)}`, source?.endpoint);
  const bytes = Number(source?.status?.dbSize ?? 0n) + walReserveBytes;
  if (members.every((member) => !hasFullVolume(member) && volumeFreeBytesOf(member) >= bytes)) return save;
  // The directory may be on a member's volume, where the copy would take the space that its WAL needs.
  const path = shellQuote(directory);
  const hasSpace = `test "$(df -Pk ${path} | awk 'NR == 2 { print $4 }')" -gt ${Math.ceil(bytes / 1024)}`;
  const complaint = shellQuote(`The backup needs a volume with ${size(bytes)} free.`);
  return `mkdir -p -m 700 ${path} && { ${hasSpace} || { echo ${complaint} >&2; false; }; } && ${save}`;
}

export function backupSteps(observation: Observation, directory?: string): Step[] {
  const consequence =
    "Writes a copy of the whole database, secrets included, to this directory. Keep it off the members' volumes.";
  const save = change("low", thisMachine, "Take a backup now.", consequence, backupCommand(observation, directory));
  return directory === undefined ? [save, ...downloadSteps(observation)] : [save];
}

/** Removes the steps that another finding makes useless or harmful, and lists the remaining commands. */
export function finish(drafts: readonly Draft[], observation: Observation): Finding[] {
  const named = (wanted: (draft: Draft) => boolean): Set<string> =>
    new Set(drafts.filter(wanted).flatMap(({ members }) => members));
  const isolated = named(({ check }) => check === "different-history" || check === "second-cluster");
  const differs = drafts.some(({ check }) =>
    ["different-history", "second-cluster", "inconsistent-data"].includes(check),
  );
  const corrupt = named(({ check, summary }) => check === "alarm" && summary.startsWith("The CORRUPT "));
  const unloadable = named(
    ({ check, summary }) =>
      check === "certificate-files" || (check === "data-directory" && !summary.includes(" obsolete files ")),
  );
  const expired = named(({ check, summary }) => check === "expiring-certificate" && / expired .* ago$/.test(summary));
  const unfit = named(
    ({ check, severity }) =>
      check === "slow-commit" || check === "broken-link" || (check === "slow-disk" && severity === "critical"),
  );
  const transfers = observation.members.map(({ name }) => transferAction(name));
  const hosts = (names: Set<string>): string[] => observation.members.filter(({ name }) => names.has(name)).map(hostOf);
  return drafts.map((draft) => {
    const { check, members } = draft;
    let { advice, steps } = draft;
    const isAbsence = ["quorum", "unreachable-member", "lagging-member"].includes(check);
    if (isAbsence && expired.size > 0 && members.every((name) => expired.has(name))) {
      advice = "Renew the expired certificate first.";
      steps = steps.filter(({ risk }) => risk === "none");
    } else if (isAbsence && members.some((name) => expired.has(name))) {
      advice = `Renew the expired certificate first. ${advice}`;
      const isUseful = ({ risk, host }: Step): boolean => risk !== "destructive" && !hosts(expired).includes(host);
      steps = steps.filter((step) => step.risk === "none" || isUseful(step));
    }
    if (isAbsence && members.some((name) => isolated.has(name))) {
      advice = "Resolve the difference between the members first.";
    }
    if (check === "learner" && (differs || corrupt.has(members[0]))) {
      advice = "Do not promote it while its data may differ from the voters'.";
      steps = [statusStep(observation, "Compare its revision with the voters'.")];
    }
    // While the members' data differs, any of them may hold the only right copy. New members copy the leader's.
    if (differs && (check !== "inconsistent-data" || isolated.size > 0))
      steps = steps.filter(({ risk, action }) => risk !== "destructive" && !transfers.includes(action));
    // Such a member would lead worse than a slow one.
    steps = steps.filter(({ action }) => ![...unfit].map(transferAction).includes(action));
    // Such a member would not start again.
    steps = steps.filter(({ action, host }) => !(action.startsWith(restartAction) && hosts(unloadable).includes(host)));
    const { pod } = observation.shell;
    if (pod !== undefined)
      steps = steps.flatMap((step) =>
        relocated(step.host === thisMachine ? { ...step, host: `the pod ${pod.name}` } : step),
      );
    return { ...draft, advice, steps, commands: steps.flatMap(({ commands }) => commands) };
  });
}
