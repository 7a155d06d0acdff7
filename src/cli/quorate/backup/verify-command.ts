/** `quorate backup verify`: a test restore of one file or of a whole repository. No member is needed. */
import { dirname, join } from "node:path";
import { NodeClock } from "../../../platform/node/clock.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { describingFailure } from "../../../platform/file-error.ts";
import { tryRemove } from "../../../platform/try-remove.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { VerifyOutput } from "../../../backup/backup-tool.ts";
import { recordOfFile, writeMetadata } from "../../../backup/catalog.ts";
import { judgeFile } from "../../../backup/judgement/evidence.ts";
import { isContradicted, type Judgement } from "../../../backup/judgement/judge.ts";
import { getMetadata } from "../../../backup/repository/snapshots.ts";
import { unlessPermanent } from "../../../backup/store/object-store.ts";
import { writeChunks } from "../../../backup/store/transfer.ts";
import { drill, drillInPlace } from "../../../offline/restore/drill.ts";
import { judgeSnapshot, listSavedSnapshots } from "../../../offline/restore/select-snapshot.ts";
import { formatOfPath } from "../../../offline/unpack/file-format.ts";
import { decryptFile } from "../../../backup/encrypt.ts";
import { badBackup, badBackupExitCode } from "./bad-backup.ts";
import { directoryFlag } from "./list-command.ts";
import { readLines } from "./recipients.ts";
import { locationOf, repositoryFlags, splitObjectUrl, withRepository } from "./repository-flags.ts";
import { withScratch } from "./scratch.ts";

export const verifyCommand: Command = {
  name: "verify",
  synopsis: "<file or repository>",
  summary: "Restores a snapshot file, or replays a whole repository, and compares HashKV with the recorded values",
  description:
    "Needs no member, but temporary space for one database. The result for a timeline is recorded in the repository, " +
    "where the members read it for their metrics.",
  example: `quorate backup verify snapshot.db
    quorate backup verify s3://backups/production --identity-file key.txt --newest`,
  exitCodes: {
    1: "The backup could not be read, does not restore, or differs from its record.",
    [badBackupExitCode]: "It restores, but is bad.",
  },
  ignoresOtherFormats: true,
  isOffline: true,
  completes: "file",
  showsProgress: "always",
  flags: [
    directoryFlag,
    {
      name: "scratch-dir",
      completes: "directory",
      type: "string",
      initial: "",
      usage:
        "directory for the test restore; default: the directory of an unencrypted local file, otherwise the temporary directory",
    },
    {
      name: "newest",
      type: "bool",
      initial: false,
      usage: "verify only the newest snapshot, and the newest timeline from its last two bases",
    },
    {
      name: "in-place",
      type: "bool",
      initial: false,
      isHidden: true,
      usage: "for the backup follower: check an uncompressed snapshot file without restoring a copy",
    },
    ...repositoryFlags,
  ],
  run: verify,
};

async function verify(invocation: Invocation): Promise<void> {
  const { args, flags, terminal } = invocation;
  const given = flags.changed("dir") ? [...args, flags.text("dir")] : args;
  if (given.length !== 1) throw badArguments("backup verify needs one file or repository");
  const [url] = given;
  const location = locationOf(url, flags);
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "backup/verify-command.ts"));
  const isFile =
    location.kind === "s3"
      ? /\.(db|age|gz|zip|tgz|tar|zst|xz|bz2)$/.test(url)
      : !(disk.exists(location.path) && disk.stat(location.path).isDirectory);
  if (flags.changed("dir") || !isFile)
    return (await import("./verify-repository.ts")).verifyRepository(url, invocation);
  if (location.kind === "directory") {
    await verifyFile(location.path, url, invocation);
    return rejectContradicted(judgeFile(disk, location.path));
  }
  const { folder, name } = splitObjectUrl(url);
  await withRepository(folder, flags, { disk }, ({ store }) =>
    withScratch(flags.text("scratch-dir"), async (scratch) => {
      const path = join(scratch, name);
      await writeChunks(disk, path, store.get(name));
      const facts = await getMetadata(store, name);
      if (facts !== undefined) await writeMetadata(disk, `${path}.json`, facts);
      await verifyFile(path, url, invocation);
      const snapshots = (await listSavedSnapshots(store).catch(unlessPermanent)) ?? [];
      const own = snapshots.find(({ key }) => key === name);
      rejectContradicted(
        own === undefined ? judgeFile(disk, path) : (await judgeSnapshot(store, snapshots, own)).judgement,
      );
    }),
  );
}

function rejectContradicted(judgement: Judgement | undefined): void {
  if (judgement !== undefined && isContradicted(judgement)) throw badBackup([judgement.reason]);
}

async function verifyFile(path: string, shown: string, invocation: Invocation, scratchDir?: string): Promise<void> {
  const { flags, terminal } = invocation;
  const log = new ConsoleLogger(terminal.error, "backup/verify-command.ts");
  const disk = new NodeDisk(log);
  const isEncrypted = describingFailure("open", path, () => formatOfPath(disk, path)) === "age";
  const identityFile = flags.text("identity-file");
  if (isEncrypted && identityFile === "") throw badArguments(`${shown} is encrypted: give --identity-file`);
  if (isEncrypted && scratchDir === undefined)
    return withScratch(flags.text("scratch-dir"), (directory) => verifyFile(path, shown, invocation, directory));
  const scratch = join(scratchDir ?? (flags.text("scratch-dir") || dirname(path)), `.verifying-${process.pid}`);
  const plain = isEncrypted ? `${scratch}.part` : path;
  const cleanUp = (): void => {
    if (isEncrypted) tryRemove(disk, plain, log);
    tryRemove(disk, `${scratch}.drill`, log, { recursive: true });
  };
  const output = await withCleanup(cleanUp, async (): Promise<VerifyOutput> => {
    if (isEncrypted) await decryptFile(disk, readLines(identityFile, "identity"), path, plain);
    const given = { name: shown, isDecrypted: isEncrypted };
    const check = flags.bool("in-place") ? drillInPlace : drill;
    const hash = await check({ disk, clock: new NodeClock(), log }, plain, `${scratch}.drill`, given);
    const facts = recordOfFile(disk, path);
    const asNoted = facts && facts.hash === hash.hash && facts.revision === hash.hashRevision;
    return asNoted === undefined ? hash : { ...hash, asNoted };
  });
  const { hash, hashRevision, asNoted } = output;
  const text = `${shown}: a restored copy has HashKV ${hash} at revision ${hashRevision}`;
  if (asNoted === false) throw new CommandFailure(ExitCode.Error, `${text}, which differs from the recorded value`);
  const end = asNoted === undefined ? "" : ", as recorded";
  terminal.output.write(flags.text("write-out") === "json" ? `${JSON.stringify(output)}\n` : `${text}${end}\n`);
}
