/** `quorate disarm`: disarms one type of alarm. `etcdctl alarm disarm` disarms all of them. */
import { methods } from "../../../client/methods.ts";
import { formatId } from "../../../membership/member.ts";
import { AlarmRequest_AlarmAction as AlarmAction, AlarmType } from "../../../wire/gen/etcdserverpb/rpc.ts";
import { openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { wantsJson } from "../output-format.ts";
import { findObstacle } from "./obstacle.ts";

const alarmTypes = new Map([
  ["NOSPACE", AlarmType.NOSPACE],
  ["CORRUPT", AlarmType.CORRUPT],
]);

export const disarmCommand: Command = {
  name: "disarm",
  synopsis: "<NOSPACE or CORRUPT>",
  summary: "Disarms one type of alarm and leaves the other raised",
  description:
    "Unlike etcdctl alarm disarm, it disarms only the named alarm. Before it disarms CORRUPT, it compares the members' " +
    "data as quorate doctor does, and refuses if they differ or a voter cannot be compared. It disarms NOSPACE even if the cause remains.",
  example: "quorate disarm NOSPACE\nquorate disarm CORRUPT --member 8e9e05c52164694d",
  exitCodes: {
    1: "The cluster did not respond or rejected the request, or CORRUPT stays raised because the data may differ.",
    2: "Authentication failed.",
  },
  flags: [
    { name: "member", type: "list", initial: [], usage: "disarm it only for the members with these hexadecimal IDs" },
    {
      name: "force",
      type: "bool",
      initial: false,
      usage: "disarm CORRUPT even if the members differ or cannot be compared",
    },
  ],
  run,
};

async function run(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  const type = args.length === 1 ? args[0].toUpperCase() : "";
  const alarm = alarmTypes.get(type);
  if (alarm === undefined) throw badArguments("specify one alarm: NOSPACE or CORRUPT");
  const ids = flags.list("member");
  if ((flags.changed("member") && ids.length === 0) || ids.some((id) => !/^[\da-f]{1,16}$/i.test(id))) {
    throw badArguments("--member takes hexadecimal member IDs, as etcdctl member list prints them");
  }
  const context = await openContext(invocation);
  const { connect, timeoutMs } = context;
  const client = await connect();
  const { alarms } = await request(client.call(methods.alarm, { action: AlarmAction.GET }, { timeoutMs }));
  const selected = alarms.filter(
    (one) => one.alarm === alarm && (ids.length === 0 || ids.some((id) => BigInt(`0x${id}`) === one.memberID)),
  );
  const isJson = wantsJson(flags);
  if (alarm === AlarmType.CORRUPT && selected.length > 0) {
    const obstacle = await findObstacle(
      context,
      selected.map(({ memberID }) => formatId(memberID)),
    );
    if (obstacle !== undefined && !flags.bool("force")) {
      const advice = "Run quorate doctor for the repair. With --force, clients may read and write wrong data.";
      throw new CommandFailure(ExitCode.Error, `CORRUPT stays raised, because ${obstacle}\n${advice}`);
    }
    if (obstacle !== undefined) terminal.error.write(`Warning: disarming CORRUPT although ${obstacle}\n`);
  }
  for (const { memberID } of selected) {
    await request(client.call(methods.alarm, { action: AlarmAction.DEACTIVATE, memberID, alarm }, { timeoutMs }));
    if (!isJson) terminal.output.write(`Disarmed the ${type} alarm of member ${formatId(memberID)}.\n`);
  }
  const disarmed = selected.map(({ memberID }) => ({ memberId: formatId(memberID), type }));
  if (isJson) terminal.output.write(`${JSON.stringify({ disarmed })}\n`);
  else if (selected.length === 0) terminal.output.write(`No matching ${type} alarm is raised.\n`);
}
