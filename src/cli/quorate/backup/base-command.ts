/** `quorate backup base`: takes a base of the continuous backup now. */
import { humanSize } from "../../../base/human-size.ts";
import { printableText } from "../../../base/printable-text.ts";
import { ClientError } from "../../../client/client-error.ts";
import { Code } from "../../../wire/errors.ts";
import { openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { badBackup, badBackupExitCode } from "./bad-backup.ts";

/** A large database takes minutes, so the default of `--command-timeout` applies only to the connection. */
const defaultTimeoutMs = 3_600_000;

export const baseCommand: Command = {
  name: "base",
  summary: "Takes a base of the continuous backup now",
  description:
    "Asks the member that uploads the continuous backup to reread its age recipients, upload a base and read it back. " +
    "Any member passes the request on, and if the endpoint is upstream etcd, the other members are asked. The command waits for an hour, unless --command-timeout is given.",
  example: "quorate backup base --endpoints https://10.0.0.1:2379",
  exitCodes: { 1: "No base was taken.", [badBackupExitCode]: "The base was uploaded, but is bad." },
  run: takeBase,
};

async function takeBase(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("backup base takes no arguments");
  const { connect, timeoutMs } = await openContext(invocation);
  const [pb, { methods }] = await Promise.all([
    import("../../../wire/gen/quoratepb/backup.ts"),
    import("../../../client/methods.ts"),
  ]);
  const method = {
    path: "/quoratepb.Backup/TakeBase",
    request: pb.TakeBaseRequest,
    response: pb.TakeBaseResponse,
    repeatable: false,
  };
  const client = await connect(undefined, false);
  await request(client.call(methods.status, {}, { timeoutMs }));
  const limit = { mayBeMissing: true, timeoutMs: flags.changed("command-timeout") ? timeoutMs : defaultTimeoutMs };
  const taking = client.call(method, {}, limit).catch(async (error: unknown) => {
    if (!isUpstream(error)) throw error;
    const { members } = await client.call(methods.memberList, {}, { timeoutMs });
    const silent: string[] = [];
    for (const { name, clientURLs } of members.filter((member) => member.clientURLs.length > 0)) {
      // A learner cannot log a user in.
      const other = await connect(clientURLs, false, { token: client.token });
      try {
        const status = await other.call(methods.status, {}, { timeoutMs }).catch(() => undefined);
        if (status !== undefined) return await other.call(method, {}, limit);
        silent.push(printableText(name));
      } catch (cause) {
        if (!isUpstream(cause)) throw cause;
      } finally {
        other.close();
      }
    }
    const cause = "every member that responds runs upstream etcd or an earlier quorate";
    const absent = silent.length === 0 ? "" : `no response from ${silent.join(", ")}; `;
    throw new CommandFailure(ExitCode.Error, absent + cause);
  });
  const { url, timeline, recipients, isDisputed, ...numbers } = await request(taking);
  const [revision, size] = [Number(numbers.revision), Number(numbers.size)];
  const encryption = recipients.length === 0 ? "not encrypted" : `encrypted to ${recipients.join(", ")}`;
  terminal.output.write(
    flags.text("write-out") === "json"
      ? `${JSON.stringify({ url, timeline, revision, size, recipients, ...(isDisputed && { isDisputed }) })}\n`
      : `Uploaded ${url} (revision ${revision}, ${humanSize(size)}, ${encryption})\n`,
  );
  if (isDisputed)
    throw badBackup(["this base differs from a peer or an earlier base, and may be corrupt; see quorate backup list"]);
}

function isUpstream(error: unknown): boolean {
  return error instanceof ClientError && error.code === Code.Unimplemented;
}
