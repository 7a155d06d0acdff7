/** Runs each runbook on upstream etcd and on quorate. A single file lets all of them share one concurrency limit. */
import { afterAll, beforeAll, test } from "vitest";
import { implementations } from "../interop/upstream-etcd.ts";
import { TlsFixture } from "../support/tls-fixture.ts";
import { autoJoin } from "./scenarios/auto-join.ts";
import { differences } from "./scenarios/differences.ts";
import { disks } from "./scenarios/disks.ts";
import { incidents } from "./scenarios/incidents.ts";
import { installers } from "./scenarios/installers.ts";
import { kubernetesGuide } from "./scenarios/kubernetes-guide.ts";
import { migration } from "./scenarios/migration.ts";
import { network } from "./scenarios/network.ts";
import { replacement } from "./scenarios/replacement.ts";
import { restore } from "./scenarios/restore.ts";
import { staleMachines } from "./scenarios/stale-machines.ts";
import { systemd } from "./scenarios/systemd.ts";
import { Site } from "./site.ts";

const runbooks = [
  migration,
  installers,
  kubernetesGuide,
  differences,
  replacement,
  autoJoin,
  staleMachines,
  network,
  systemd,
  disks,
  restore,
  incidents,
]
  .flat()
  .filter(({ sample }) => sample === true || process.env["QUORATE_SAMPLE"] !== "1");

let tls: TlsFixture;
beforeAll(() => {
  tls = new TlsFixture();
});
afterAll(() => tls.close());

for (const runbook of runbooks) {
  for (const implementation of implementations()) {
    if (implementation === "upstream" && runbook.quorateOnly !== undefined) continue;
    test.concurrent(`${runbook.name}, on ${implementation}`, async ({ onTestFinished }) => {
      const site = await Site.create(implementation, runbook, tls);
      onTestFinished(() => site.close());
      try {
        await runbook.run(site.machines, site);
      } catch (error) {
        throw new Error(`${String(error)}\n${site.describe()}`, { cause: error });
      }
    });
  }
}
