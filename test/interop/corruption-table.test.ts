/** A covering sample of test/corruption on real processes. */
import { describe, expect, test } from "vitest";
import { coveringSample, regressions, titleOf } from "../corruption/cells.ts";
import { runOnProcesses } from "../corruption/process-deployment.ts";
import { isSample } from "../support/nightly-files.ts";
import { requireUpstreamEtcd, titleFor, upstreamEtcd } from "./upstream-etcd.ts";

describe.skipIf(upstreamEtcd("3.7") === undefined)(titleFor("3.7", "one corrupt member"), () => {
  test.each((isSample ? regressions : coveringSample()).map((cell) => [titleOf(cell), cell] as const))(
    "%s",
    async (_, cell) => {
      expect.hasAssertions();
      await runOnProcesses(cell, requireUpstreamEtcd("3.7").etcd);
    },
  );
});
