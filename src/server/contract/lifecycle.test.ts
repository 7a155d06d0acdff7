import { expect, test } from "vitest";
import { InvariantError } from "../../base/assert.ts";
import { CorruptionError } from "../../base/corruption.ts";
import { DiskError } from "../../platform/disk.ts";
import { createStderrLogger } from "../../platform/node/stderr-logger.ts";
import { ManualClock } from "../../../test/support/manual-clock.ts";
import { MemberLifecycle } from "./lifecycle.ts";
import { DifferentDataError } from "./start-error.ts";

test.each([
  ["a full disk", false, new DiskError("ENOSPC", "/data", "no space left on device")],
  ["corrupt data", false, new CorruptionError({ path: "/data" }, "checksum mismatch")],
  ["data that differs from the peers'", false, new DifferentDataError("hash mismatch", true)],
  ["a failed assertion", true, new InvariantError("entries are applied in order")],
  ["an unexpected exception", true, new TypeError("undefined is not a function")],
])("the fatal log entry for %s has a stack trace: %s", (_name, hasStackTrace, error) => {
  const lines: Record<string, unknown>[] = [];
  const log = createStderrLogger("fatal", (line) => void lines.push(JSON.parse(line) as Record<string, unknown>));
  new MemberLifecycle(new ManualClock(), log).fail(error);
  expect(lines).toMatchObject([{ msg: "stopping the member after a fatal error", error: error.message }]);
  expect(lines[0]["stacktrace"]).toEqual(hasStackTrace ? expect.stringContaining("lifecycle.test.ts") : undefined);
});
