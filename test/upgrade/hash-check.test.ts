/** The comparison of compaction hashes, which the chart and the unit enable, during a rolling upgrade. */
import { join } from "node:path";
import { test } from "vitest";
import { expectNoFalseAlarm } from "../support/hash-check-rollout.ts";
import { buildPreviousRelease, previousRelease } from "./previous-release.ts";

test(`an upgrade from ${previousRelease.version} raises no false alarm`, () =>
  expectNoFalseAlarm(join(buildPreviousRelease(), "etcd")));
