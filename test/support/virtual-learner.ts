/** A learner, m4, in a virtual fleet of three voters, and doctor's findings for that cluster. */
import { NetworkError } from "../../src/platform/network.ts";
import { diagnose } from "../../src/tools/diagnosis/diagnose.ts";
import { Inspector } from "../../src/tools/diagnosis/inspector.ts";
import type { Finding } from "../../src/tools/diagnosis/types.ts";
import { memberOf } from "./lost-volumes.ts";
import type { VirtualFleet } from "./virtual-fleet.ts";

/** @returns a promise that resolves when the learner serves. */
export async function addLearner(
  fleet: VirtualFleet,
  flags: readonly string[] = [],
): Promise<{ readonly started: Promise<void> }> {
  await fleet.run(memberOf(fleet, "m1").changes.add([fleet.machine("m4").peerUrl], true));
  await fleet.advance(100);
  const list = [...fleet.machines.values()].map(({ name, peerUrl }) => `${name}=${peerUrl}`).join(",");
  return { started: fleet.restart("m4", [`--initial-cluster=${list}`, "--initial-cluster-state=existing", ...flags]) };
}

export async function findingsOn(fleet: VirtualFleet, ...checks: readonly Finding["check"][]): Promise<Finding[]> {
  const access = fleet.access("m1");
  const inspector = new Inspector({
    ...access,
    connect: (endpoint) => access.connect([endpoint]),
    logIn: () => Promise.resolve(undefined),
    httpGet: () => Promise.reject(new NetworkError("ETIMEDOUT", "timeout")),
    serverCertificate: () => Promise.resolve(undefined),
  });
  const observation = await fleet.run(inspector.observe({ windowSeconds: 1 })).finally(() => inspector.close());
  return diagnose(observation).findings.filter(({ check }) => checks.includes(check));
}
