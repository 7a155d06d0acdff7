/** Runs doctor without its pause between two observations, which most checks need only for upstream members. */
import { doctorCommand, runDoctor } from "../../src/cli/quorate/doctor/command.ts";
import { program } from "../../src/cli/quorate/program.ts";
import type { Command, Program } from "../../src/cli/shared/command.ts";
import type { CheckName } from "../../src/tools/diagnosis/types.ts";
import { type ExpectedFindings, expectFindingsOf } from "./support.ts";

const twoSampleChecks: readonly CheckName[] = ["lagging-member", "learner", "inconsistent-data"];
const observingOnce: Command = {
  ...doctorCommand,
  run: (invocation) => runDoctor(invocation, (inspector, options) => inspector.observe(options)),
};
const quickProgram: Program = { ...program, root: { ...program.root, commands: [observingOnce] } };

/** Like its namesake in `support.ts`, for a cluster of quorate members. */
export function expectFindings(
  check: CheckName,
  expected: ExpectedFindings,
  endpoint: string,
  ...flags: string[]
): ReturnType<typeof expectFindingsOf> {
  return expectFindingsOf(twoSampleChecks.includes(check) ? program : quickProgram, check, expected, endpoint, flags);
}
