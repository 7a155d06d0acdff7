/** Follows the steps that `doctor` prints. The operator can tell a right value from a wrong one, but only when a step asks for that. */
import { expect } from "vitest";
import type { Diagnosis, Finding, Step } from "../../src/tools/diagnosis/types.ts";
import type { CellCluster } from "./cell-cluster.ts";

export function differenceIn({ findings }: Diagnosis): Finding | undefined {
  return findings.find(({ check }) => check === "inconsistent-data");
}

/** Scans the upstream members if `doctor` advises it and shows no hashes. */
export async function examine({ deployment }: CellCluster): Promise<Diagnosis> {
  const diagnosis = await deployment.doctor({ scansUpstream: false, checksBackups: false });
  const advisesScan = diagnosis.limitations.some((line) => line.includes("--scan-upstream"));
  return advisesScan && differenceIn(diagnosis) === undefined
    ? deployment.doctor({ scansUpstream: true, checksBackups: false })
    : diagnosis;
}

export async function follow(cluster: CellCluster, { advice, steps }: Finding): Promise<void> {
  const corrupt = cluster.corruptNames;
  const isTie = !advice.startsWith("The majority contradicts");
  for (const step of steps) {
    const trusted: readonly string[] = /^Only if the data of (.*?) is right/.exec(step.action)?.[1].match(/m\d/g) ?? [];
    const isRight = !trusted.some((name) => corrupt.includes(name));
    expect(isRight || isTie, `doctor trusts a corrupt member: ${step.action}`).toBe(true);
    if (isRight) await perform(cluster, step);
  }
}

async function perform(cluster: CellCluster, { action, commands, host }: Step): Promise<void> {
  const { deployment } = cluster;
  const [name] = host.split(" ");
  if (action.includes("once the other members serve"))
    await cluster.untilServing(cluster.names.filter((other) => other !== name));
  for (const command of [...Array.from(action.matchAll(/`(.*?)`/g), ([, text]) => text), ...commands]) {
    if (command.startsWith("quorate doctor --scan-upstream")) {
      await follow(cluster, differenceIn(await deployment.doctor({ scansUpstream: true, checksBackups: false }))!);
    } else if (command.startsWith("--")) {
      await deployment.kill(name);
      cluster.launch(name, command);
    } else if (/^etcdctl (member|move-leader)/.test(command)) {
      // Members reject a membership change until they have been connected for five seconds.
      await cluster.until(command, () => deployment.paste(command));
      if (command.includes("move-leader")) await cluster.untilServing();
      if (command.includes(" remove ")) await deployment.kill(name).then(() => deployment.wipe(name));
      if (command.includes(" add ")) cluster.launch(name, "--initial-cluster-state=existing");
    }
  }
}
