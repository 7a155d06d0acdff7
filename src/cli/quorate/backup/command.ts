/** `quorate backup`: verified, optionally encrypted backups in a directory or an S3 bucket. */
import { openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments } from "../../shared/failure.ts";
import { humanSize } from "../../../base/human-size.ts";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { describeJudgement } from "../../../backup/judgement/refusal.ts";
import type { SavedBackup } from "../../../backup/snapshot-pipeline.ts";
import type { ObjectStore } from "../../../backup/store/object-store.ts";
import { httpGetter } from "../endpoint-http.ts";
import { wantsJson } from "../output-format.ts";
import { scanUpstreamFlag } from "../scan-flag.ts";
import { adoptCommand } from "./adopt-command.ts";
import { badBackup, badBackupExitCode } from "./bad-backup.ts";
import { baseCommand } from "./base-command.ts";
import { saveFittest } from "./choose-source.ts";
import { encryptCommand } from "./encrypt-command.ts";
import { followCommand } from "./follow-command.ts";
import { directoryFlag, listCommand } from "./list-command.ts";
import type { Coverage } from "./peer-comparison.ts";
import { allowsUnencrypted, allowUnencryptedFlag, recipientFlags, recipientsOf } from "./recipients.ts";
import { locationOf, s3WriteFlags, withRepository } from "./repository-flags.ts";
import { saveBackup } from "./save.ts";
import { requireOutside, withScratch } from "./scratch.ts";
import { verifyCommand } from "./verify-command.ts";

export const backupCommand: Command = {
  name: "backup",
  summary: "Saves, lists and verifies backups; each backup is verified by a test restore",
  commands: [
    {
      name: "save",
      summary: "Saves a snapshot of one member, restores a copy and compares the copy with the member",
      description:
        "Of several endpoints, a healthy voter is chosen, preferably a follower. " +
        "The file gets its final name only after the HashKV of the restored copy has matched the member's, and has been " +
        "compared with its peers', and its rows with those of the previous backup. Older backups are removed only then. If a peer's hash differs and none has a majority, " +
        "the retention limits are not applied. A backup that was not compared with a peer never replaces the newest one that was. " +
        "Upstream etcd members above 32 MiB are compared only by the hashes of their compactions.",
      example: "quorate backup save --endpoints https://10.0.0.1:2379 --dir /var/backups/etcd --keep 24",
      exitCodes: { 1: "No backup was saved.", [badBackupExitCode]: "The backup was saved, but is bad." },
      ignoresOtherFormats: true,
      showsProgress: "always",
      flags: [
        directoryFlag,
        ...recipientFlags,
        allowUnencryptedFlag,
        ...s3WriteFlags,
        {
          name: "scratch-dir",
          completes: "directory",
          type: "string",
          initial: "",
          usage:
            "directory for the snapshot before its encryption or its upload to S3; default: the temporary directory",
        },
        {
          name: "keep",
          type: "unsigned",
          initial: 0n,
          usage: "number of verified backups of this cluster to retain; older ones are removed; 0 retains all",
        },
        scanUpstreamFlag,
      ],
      requiredFlags: ["dir"],
      run: save,
    },
    adoptCommand,
    baseCommand,
    followCommand,
    listCommand,
    verifyCommand,
    encryptCommand,
  ],
};

async function save(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("backup save takes no arguments");
  const recipients = recipientsOf(flags);
  const encryption = { recipients, allowsUnencrypted: allowsUnencrypted(flags) };
  const location = locationOf(flags.text("dir"), flags);
  const scratchDir = flags.text("scratch-dir");
  if (location.kind === "directory" && recipients.length > 0) requireOutside(location.path, scratchDir, "scratch-dir");
  const context = await openContext(invocation);
  const { connect, endpoints, timeoutMs } = context;
  if (endpoints.length === 0) throw badArguments("--endpoints must name at least one endpoint");
  const log = new ConsoleLogger(terminal.error, "backup/save.ts");
  const host = { disk: new NodeDisk(log), clock: new NodeClock(), log };
  const retention = { count: Number(flags.integer("keep")), ageMs: 0 };
  const saveTo = (directory: string, bucket?: ObjectStore, plainDirectory?: string): Promise<SavedBackup & Coverage> =>
    request(
      saveFittest(context, terminal.error, async (endpoint) =>
        saveBackup(host, {
          client: await connect([endpoint]),
          connect,
          httpGet: httpGetter(context),
          scansUpstream: flags.bool(scanUpstreamFlag.name),
          endpoint,
          directory,
          plainDirectory,
          ...encryption,
          bucket,
          retention,
          timeoutMs,
        }),
      ),
    );
  const upload = (): Promise<SavedBackup & Coverage> =>
    withRepository(flags.text("dir"), flags, host, async ({ store }) => {
      // A wrong bucket or credential fails here, before the snapshot is taken.
      await store.children("");
      return withScratch(scratchDir, (directory) => saveTo(directory, store));
    });
  const saveLocally = (path: string): Promise<SavedBackup & Coverage> =>
    recipients.length === 0 ? saveTo(path) : withScratch(scratchDir, (plain) => saveTo(path, undefined, plain));
  const saved = await (location.kind === "s3" ? upload() : saveLocally(location.path));
  const { name, facts, removed, wasCompared, isDisputed, comparedRevision, judgement } = saved;
  const { verdict, reason } = judgement;
  const optional = { ...(!wasCompared && { wasCompared }), ...(isDisputed && { isDisputed }) };
  if (wantsJson(flags))
    terminal.output.write(
      `${JSON.stringify({ name, ...facts, removed, comparedRevision, ...optional, verdict, reason })}\n`,
    );
  else printSaved(saved, invocation);
  if (verdict === "bad") throw badBackup([reason]);
}

function printSaved(saved: SavedBackup & Coverage, { terminal }: Invocation): void {
  const { name, facts, removed, isDisputed, judgement } = saved;
  const { recipients } = facts;
  const encrypted = recipients.length === 0 ? "not encrypted" : `encrypted to ${recipients.length} recipient(s)`;
  terminal.output.write(`Saved ${name} (${humanSize(facts.size)}, ${encrypted})\n`);
  for (const line of verificationLines(saved)) terminal.output.write(`${line}\n`);
  if (isDisputed) terminal.output.write("Disputed: a peer has another HashKV, so this backup may be corrupt\n");
  if (facts.disputedSince !== undefined)
    terminal.output.write(
      `The difference was found at revision ${facts.disputedSince}; only a later comparison ends the dispute\n`,
    );
  terminal.output.write(`Verdict: ${describeJudgement(judgement)}\n`);
  for (const old of removed) terminal.output.write(`Removed ${old}\n`);
}

function verificationLines({
  facts,
  judgement,
  wasCompared,
  comparedRevision,
  omitsSource,
  omitsPeers,
}: SavedBackup & Coverage): string[] {
  const otherwise = omitsSource
    ? "and the file has the member's checksum"
    : "but compactions prevented a comparison with the member";
  const isVerified = judgement.verdict === "good";
  const lines = [
    `${isVerified ? "Verified" : "Restorable"}: a restored copy has HashKV ${facts.hash} at revision ${facts.revision}, ${wasCompared ? "matching the member" : otherwise}`,
  ];
  if (comparedRevision !== undefined && comparedRevision > facts.revision)
    lines.push(`Only the member's later data, at revision ${comparedRevision}, was compared with its peers`);
  else if (comparedRevision !== undefined) lines.push(`Compared with its peers up to revision ${comparedRevision}`);
  else if (omitsPeers) lines.push("Not compared with its peers: no hash of a compaction is available");
  if (omitsSource || omitsPeers)
    lines.push(
      "To compare the current data, add --scan-upstream, which blocks the writes of each upstream member in turn",
    );
  if (facts.uncompared === true)
    lines.push("No peer has confirmed the data of this backup, so up to two older backups stay beyond --keep");
  return lines;
}
