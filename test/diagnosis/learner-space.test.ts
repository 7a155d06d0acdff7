/** A learner's lack of space is no outage, and doctor advises no change on the voters for it. In virtual time. */
import { afterEach, expect, test } from "vitest";
import { memberOf } from "../support/lost-volumes.ts";
import { put } from "../support/member.ts";
import { VirtualFleet } from "../support/virtual-fleet.ts";
import { addLearner, findingsOn } from "../support/virtual-learner.ts";
import { expectUsableSteps } from "./support.ts";

let fleet: VirtualFleet;
afterEach(() => fleet.close());

async function start(learnerFlags: readonly string[]): Promise<void> {
  fleet = await VirtualFleet.bootstrap(3);
  await fleet.advance(6_000);
  await fleet.run((await addLearner(fleet, learnerFlags)).started);
}

test("a learner beyond its own quota", async () => {
  await start(["--quota-backend-bytes=500000"]);
  for (let count = 0; count < 8; count++) await fleet.run(put(memberOf(fleet, "m1"), "key", "x".repeat(100_000)));
  await fleet.advance(6_000);
  const findings = await findingsOn(fleet, "space", "learner", "alarm", "missing-compaction");
  findings.forEach(expectUsableSteps);
  expect(findings).toMatchObject([
    {
      severity: "warning",
      summary: expect.stringContaining("the learner m4 uses"),
      steps: [{ host: "m4 (10.0.0.4)" }],
    },
    { check: "learner", advice: expect.stringContaining("Raise its quota"), steps: [{ risk: "none" }] },
  ]);
});

test.each(["/etcd", "/wal"])("a learner whose volume %s is full", async (full) => {
  await start(["--wal-dir=/wal"]);
  const { disk } = fleet.machine("m4").platform!;
  disk.volume = (path = "") => Promise.resolve({ freeBytes: path.startsWith(full) ? 0 : 1e9, totalBytes: 2e9 });
  await fleet.run(put(memberOf(fleet, "m1"), "key", "value"));
  await fleet.advance(6_000);
  expect(await findingsOn(fleet, "space")).toMatchObject([{ severity: "warning", members: ["m4"] }]);
});
