/** `quorate member`: membership changes that take several steps. */
import { messageOf } from "../../../base/errors.ts";
import { parseUrlsMap } from "../../../membership/peer-urls.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import type { ClusterAccess } from "../../../repair/cluster-health.ts";
import { type PlannedStep, replaceMember, ReplacementError } from "../../../repair/replace-member.ts";
import type { Replacement } from "../../../repair/replacement.ts";
import { openContext } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSpec } from "../../shared/flags.ts";
import { httpGet } from "../../shared/http-get.ts";
import { confirmOnTerminal, yesFlag } from "../confirm.ts";
import { scaleInCommand } from "./scale-in.ts";
import { readStartFlags } from "./start-flags.ts";

const jobFlags: readonly FlagSpec[] = [
  { name: "dry-run", type: "bool", initial: false, usage: "print the planned steps without performing them" },
  {
    name: "wait",
    type: "duration",
    initial: 0,
    usage: "time to wait for the new member to start and catch up; 0s waits indefinitely",
  },
];

const common = {
  exitCodes: {
    1: "The change was rejected, was not confirmed, or did not finish. Run the command again to resume.",
  },
  ignoresOtherFormats: true,
} as const;

export const memberCommand: Command = {
  name: "member",
  summary: "Replaces, adds and removes members without risking quorum loss",
  commands: [
    {
      name: "replace",
      synopsis: "<name or ID> --with <name>=<peer URL>",
      summary: "Replaces a failed or running member with a new one",
      description:
        "Prints the planned steps, performs them and waits for the new member. On a terminal it asks before it removes a member. " +
        "After an interruption, run it again to resume. It rejects any change that would cause quorum loss.",
      example:
        "quorate member replace m1 --with m4=https://10.0.0.4:2380 --dry-run\nquorate member replace m1 --with m4=https://10.0.0.4:2380",
      ...common,
      flags: [
        {
          name: "with",
          type: "string",
          initial: "",
          usage: "name and peer URL of the new member: m4=https://10.0.0.4:2380",
        },
        ...jobFlags,
        yesFlag,
      ],
      requiredFlags: ["with"],
      run: (invocation) => {
        const [old, ...rest] = invocation.args;
        if (old === undefined || old === "") throw badArguments("specify the name or ID of the member to replace");
        if (rest.length > 0) throw badArguments(`one member at a time: unexpected argument ${JSON.stringify(rest[0])}`);
        return run(invocation, { old, ...newMember(invocation.flags.text("with")) });
      },
    },
    {
      name: "add",
      synopsis: "<name>=<peer URL>",
      summary: "Adds a member as a learner and promotes it once it has caught up",
      description:
        "Adds the learner, prints the command that starts it, and waits until it can be promoted. After an " +
        "interruption, run it again to resume.",
      example: "quorate member add m4=https://10.0.0.4:2380",
      ...common,
      flags: jobFlags,
      run: (invocation) => {
        const { args } = invocation;
        if (args.length !== 1)
          throw badArguments("specify the name and peer URL of one member: m4=https://10.0.0.4:2380");
        return run(invocation, { old: undefined, ...newMember(args[0]) });
      },
    },
    scaleInCommand,
  ],
};

/** @throws {CommandFailure} unless `text` is one name with its URLs. */
function newMember(text: string): Pick<Replacement, "name" | "peerUrls"> {
  const expected = "specify the new member as m4=https://10.0.0.4:2380";
  if (!text.includes("=")) throw badArguments(`${expected}, not as ${JSON.stringify(text)}`);
  let members;
  try {
    members = parseUrlsMap(text);
  } catch (error) {
    throw badArguments(`${expected}: ${messageOf(error)}`);
  }
  const [member] = members;
  if (members.length !== 1 || member.name === "") throw badArguments(`${expected}, not as ${JSON.stringify(text)}`);
  return member;
}

async function run(invocation: Invocation, replacement: Replacement): Promise<void> {
  const { terminal, flags } = invocation;
  const context = await openContext(invocation, { isQuiet: true });
  const { endpoints, timeoutMs } = context;
  const connect: ClusterAccess["connect"] = (expected, voter) => context.connect(expected, undefined, voter);
  const get = async (url: string, path: string) => httpGet(url, path, { timeoutMs, security: context.security });
  const access = { clock: new NodeClock(), endpoints, connect, timeoutMs, httpGet: get };
  const waitTimeoutMs = flags.duration("wait");
  const isJson = flags.text("write-out") === "json";
  const isDryRun = flags.bool("dry-run");
  let steps: readonly PlannedStep[] = [];
  const report = (result: { readonly error?: string }): void => {
    const { name, peerUrls, old: replaces } = replacement;
    const document = { name, peerUrls, replaces, isDryRun, steps, ...result };
    if (isJson) terminal.output.write(`${JSON.stringify(document)}\n`);
  };
  try {
    await replaceMember({
      access,
      readStartFlags: (voters) => readStartFlags(access, voters),
      replacement,
      print(line) {
        (isJson ? terminal.error : terminal.output).write(`${line}\n`);
        terminal.flush();
      },
      async onPlan(plan) {
        steps = plan;
        const removal = plan.find(({ kind }) => kind === "remove");
        if (isDryRun || removal === undefined) return;
        await confirmOnTerminal(
          invocation,
          `The data directory of a removed member can never be used again.\nContinue, and ${removal.description}?`,
        );
      },
      isDryRun,
      waitTimeoutMs: waitTimeoutMs > 0 ? waitTimeoutMs : undefined,
    });
    report({});
  } catch (error) {
    report({ error: messageOf(error) });
    if (!(error instanceof ReplacementError)) throw error;
    throw new CommandFailure(ExitCode.Error, error.message, { cause: error });
  }
}
