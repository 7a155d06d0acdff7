/** `quorate member scale-in`: removes the members whose pods a smaller StatefulSet would delete. */
import { messageOf } from "../../../base/errors.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import type { ClusterAccess } from "../../../repair/cluster-health.ts";
import type { PlannedStep } from "../../../repair/replace-member.ts";
import { scaleIn, ScaleInError } from "../../../repair/scale-in.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { confirmOnTerminal, yesFlag } from "../confirm.ts";
import { httpGetter } from "../endpoint-http.ts";

export const scaleInCommand: Command = {
  name: "scale-in",
  synopsis: "<replicas>",
  summary: "Removes the members that a smaller StatefulSet would delete",
  description:
    "Run it before you lower the replicas of a StatefulSet. Members must be named NAME-ORDINAL. It transfers " +
    "leadership to a remaining member and removes those with an ordinal of <replicas> or more, one at a time, while " +
    "every remaining member is a healthy voter. On a terminal it asks first. After an interruption, run it again to resume.",
  example: "quorate member scale-in 3 --dry-run\nquorate member scale-in 3",
  exitCodes: {
    1: "The change was rejected, was not confirmed, or did not finish. Run the command again to resume.",
  },
  ignoresOtherFormats: true,
  flags: [
    { name: "dry-run", type: "bool", initial: false, usage: "print the planned steps without performing them" },
    yesFlag,
  ],
  run: (invocation) => {
    const { args } = invocation;
    if (args.length !== 1 || !/^[1-9]\d{0,8}$/.test(args[0]))
      throw badArguments("specify the number of members that remain, at least 1: quorate member scale-in 3");
    return run(invocation, Number(args[0]));
  },
};

async function run(invocation: Invocation, replicas: number): Promise<void> {
  const { terminal, flags } = invocation;
  const context = await openContext(invocation, { isQuiet: true });
  const { endpoints, timeoutMs } = context;
  const connect: ClusterAccess["connect"] = (expected, voter) => context.connect(expected, undefined, voter);
  const isJson = flags.text("write-out") === "json";
  const isDryRun = flags.bool("dry-run");
  let steps: readonly PlannedStep[] = [];
  const report = (result: { readonly error?: string }): void => {
    if (isJson) terminal.output.write(`${JSON.stringify({ replicas, isDryRun, steps, ...result })}\n`);
  };
  try {
    await scaleIn({
      access: { clock: new NodeClock(), endpoints, connect, timeoutMs, httpGet: httpGetter(context) },
      replicas,
      isDryRun,
      print(line) {
        (isJson ? terminal.error : terminal.output).write(`${line}\n`);
        terminal.flush();
      },
      async onPlan(plan) {
        steps = plan;
        if (isDryRun || plan.length === 0) return;
        await confirmOnTerminal(invocation, "The data of a removed member can never be used again.\nContinue?");
      },
    });
    report({});
  } catch (error) {
    report({ error: messageOf(error) });
    if (!(error instanceof ScaleInError)) throw error;
    throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
  }
}
