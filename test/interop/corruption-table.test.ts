/** A covering sample of test/corruption on real processes. */
import { describe, expect, test } from "vitest";
import { coveringSample, titleOf } from "../corruption/cells.ts";
import { runOnProcesses } from "../corruption/process-deployment.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "one corrupt member"), () => {
  test.each(coveringSample().map((cell) => [titleOf(cell), cell] as const))("%s", async (_, cell) => {
    expect.hasAssertions();
    await runOnProcesses(cell, requireUpstreamEtcd("3.7").etcd);
  });
});
