/** `quorate space`: what occupies each member's database, how fast it grows, and when it will reach the quota. */
import { messageOf } from "../../../base/errors.ts";
import { clusterFlag } from "../../etcdctl/commands/endpoint.ts";
import { type Context, openContext } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { snapshotReport, spaceReport } from "../../../tools/diagnosis/space-report.ts";
import { readMemberSpace, type MemberSpace } from "../../../tools/diagnosis/space.ts";
import { wantsJson } from "../output-format.ts";
import { checkSourceFlags, sourceFlags } from "../snapshot-flags.ts";
import { spaceText } from "./text.ts";

const limitMax = 100n;

export const spaceCommand: Command = {
  name: "space",
  summary: "Shows database usage: live data, history, the largest prefixes and keys, growth and a forecast",
  description:
    "Separates live data from history and free pages, and explains why writes are rejected, if they are. Shows the usage " +
    "of each prefix quota. For upstream members it shows only the file size and key counts; pass a snapshot with --snapshot to see bytes. That needs no cluster, and temporary space for the keys but not the values. " +
    "--from measures a backup, and --since shows what grew in it.",
  example:
    "quorate space\nquorate space --cluster --limit 20 -w json\nquorate space --snapshot backup.db\n" +
    'quorate space --from s3://backups/etcd --since "6h ago"',
  exitCodes: {
    1: "A member did not respond, or rejected the credentials; or the snapshot cannot be read.",
    2: "With --cluster, authentication failed before the members were listed.",
  },
  sharedFlags: [clusterFlag],
  showsProgress: "always",
  flags: [
    { name: "limit", type: "unsigned", initial: 10n, usage: "number of prefixes and keys to list, 1 to 100" },
    ...sourceFlags,
    { name: "rev", type: "unsigned", initial: 0n, usage: "with --from: measure this revision (default: the last one)" },
    { name: "since", type: "string", initial: "", usage: "with --from: show what grew since this time or revision" },
  ],
  run,
};

async function run(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("space takes no arguments");
  const limit = flags.integer("limit");
  if (limit < 1n || limit > limitMax) throw badArguments(`--limit must be from 1 to ${limitMax}, not ${limit}`);
  checkSourceFlags(flags, ["rev", "since"]);
  if (flags.changed("snapshot")) return runOnSnapshot(invocation, Number(limit));
  if (flags.changed("from") && flags.bool("cluster")) throw badArguments("--from and --cluster cannot be combined");
  if (flags.changed("from")) return (await import("./backup.ts")).runOnBackup(invocation, Number(limit));
  const context = await openContext(invocation);
  if (context.endpoints.length === 0) throw badArguments("--endpoints must name at least one endpoint");
  const isJson = wantsJson(flags);
  const members: MemberSpace[] = [];
  for (const endpoint of context.endpoints) {
    try {
      members.push(await queryEndpoint(context, endpoint, Number(limit)));
    } catch (error) {
      terminal.error.write(`Failed to get the space of endpoint ${endpoint} (${messageOf(error)})\n`);
    }
  }
  if (isJson) terminal.output.write(`${JSON.stringify(members.map(spaceReport))}\n`);
  else if (members.length > 0) terminal.output.write(spaceText(members));
  if (members.length < context.endpoints.length) throw new CommandFailure(ExitCode.Error, undefined);
}

async function runOnSnapshot({ flags, terminal }: Invocation, limit: number): Promise<void> {
  if (flags.bool("cluster")) throw badArguments("--snapshot and --cluster cannot be combined");
  if (flags.text("snapshot") === "") throw badArguments("--snapshot must name a file");
  const { measureSnapshotFile } = await import("./snapshot.ts");
  const space = await measureSnapshotFile(flags.text("snapshot"), {
    limit,
    terminal,
    identityFile: flags.text("identity-file"),
  });
  terminal.output.write(wantsJson(flags) ? `${JSON.stringify([snapshotReport(space)])}\n` : spaceText([space]));
}

async function queryEndpoint({ connect, timeoutMs }: Context, endpoint: string, limit: number): Promise<MemberSpace> {
  const client = await connect([endpoint]);
  try {
    return await readMemberSpace(client, { endpoint, limit, timeoutMs });
  } finally {
    client.close();
  }
}
