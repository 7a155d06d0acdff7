/** `quorate backup`: verified, optionally encrypted backups in a directory or an S3 bucket. */
import { openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { humanSize } from "../../../base/human-size.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import type { SavedBackup } from "../../../backup/snapshot-pipeline.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { wantsJson } from "../output-format.ts";
import { adoptCommand } from "./adopt-command.ts";
import { baseCommand } from "./base-command.ts";
import { encryptCommand } from "./encrypt-command.ts";
import { directoryFlag, listCommand } from "./list-command.ts";
import { recipientFlags, recipientsOf } from "./recipients.ts";
import { locationOf, s3WriteFlags, withRepository } from "./repository-flags.ts";
import { saveBackup } from "./save.ts";
import { withScratch } from "./scratch.ts";
import { verifyCommand } from "./verify-command.ts";

export const backupCommand: Command = {
  name: "backup",
  summary: "Saves, lists and verifies backups; each backup is verified by a test restore",
  commands: [
    {
      name: "save",
      summary: "Saves a snapshot of one member, restores a copy and compares the copy with the member",
      description:
        "The file gets its final name only after the HashKV of the restored copy has matched the member's, and has been " +
        "compared with its peers'. Older backups are removed only then. If compactions prevent both comparisons, or a " +
        "peer's hash differs and none has a majority, the backup is saved without applying the retention limits.",
      example: "quorate backup save --endpoints https://10.0.0.1:2379 --dir /var/backups/etcd --keep 24",
      exitCodes: { 1: "No verified backup was saved." },
      ignoresOtherFormats: true,
      flags: [
        directoryFlag,
        ...recipientFlags,
        ...s3WriteFlags,
        {
          name: "scratch-dir",
          completes: "directory",
          type: "string",
          initial: "",
          usage: "directory for the snapshot before its upload to S3; default: the temporary directory",
        },
        {
          name: "keep",
          type: "unsigned",
          initial: 0n,
          usage: "number of verified backups of this cluster to retain; older ones are removed; 0 retains all",
        },
      ],
      requiredFlags: ["dir"],
      run: save,
    },
    adoptCommand,
    baseCommand,
    listCommand,
    verifyCommand,
    encryptCommand,
  ],
};

async function save(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("backup save takes no arguments");
  const recipients = recipientsOf(flags);
  const location = locationOf(flags.text("dir"), flags);
  const { connect, endpoints, timeoutMs } = await openContext(invocation);
  if (endpoints.length !== 1) {
    throw badArguments(`a backup is taken from one member: specify one endpoint, not ${endpoints.length}`);
  }
  const log = new ConsoleLogger(terminal.error, "backup/save.ts");
  const host = { disk: new NodeDisk(log), clock: new NodeClock(), log };
  const retention = { count: Number(flags.integer("keep")), ageMs: 0 };
  const saveTo = async (directory: string, bucket?: ObjectStore): Promise<SavedBackup> =>
    request(
      saveBackup(host, {
        client: await connect(),
        connect,
        endpoint: endpoints[0],
        directory,
        recipients,
        bucket,
        retention,
        timeoutMs,
      }),
    );
  const upload = (): Promise<SavedBackup> =>
    withRepository(flags.text("dir"), flags, host, async ({ store }) => {
      // A wrong bucket or credential fails here, before the snapshot is taken.
      await store.children("");
      return withScratch(flags.text("scratch-dir"), (directory) => saveTo(directory, store));
    });
  const saved = await (location.kind === "s3" ? upload() : saveTo(location.path));
  const { name, facts, removed, wasCompared, isDisputed } = saved;
  if (wantsJson(flags))
    return terminal.output.write(
      `${JSON.stringify({ name, ...facts, removed, ...(!wasCompared && { wasCompared }), ...(isDisputed && { isDisputed }) })}\n`,
    );
  const encrypted = recipients.length === 0 ? "not encrypted" : `encrypted to ${recipients.length} recipient(s)`;
  const comparison = wasCompared ? "matching the member" : "but compactions prevented a comparison with the member";
  terminal.output.write(
    `Saved ${name} (${humanSize(facts.size)}, ${encrypted})\n` +
      `Verified: a restored copy has HashKV ${facts.hash} at revision ${facts.revision}, ${comparison}\n`,
  );
  if (isDisputed) terminal.output.write("Disputed: a peer has another HashKV, so this backup may be corrupt\n");
  for (const old of removed) terminal.output.write(`Removed ${old}\n`);
}
