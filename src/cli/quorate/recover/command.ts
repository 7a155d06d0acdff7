/**
 * `quorate recover`: creates a new cluster from the surviving disks after permanent quorum loss. It inspects every
 * source, prints its plan, and executes it once the operator has typed the old cluster's ID.
 */
import { hostname } from "node:os";
import { basename, dirname, join, resolve } from "node:path";
import { isEncryptedName } from "../../../backup/repository/encryption.ts";
import { printableText } from "../../../base/printable-text.ts";
import { messageOf } from "../../../base/errors.ts";
import { formatId } from "../../../membership/member.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import type { Disk } from "../../../platform/disk.ts";
import type { Platform } from "../../../platform/platform.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import type { Terminal } from "../../shared/terminal.ts";
import { withCleanup } from "../../shared/clean-up.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { quiet } from "../../../platform/quiet-logger.ts";
import { readLines } from "../backup/recipients.ts";
import { baseFlag, openRepository, s3Flags, timelineFlag } from "../backup/repository-flags.ts";
import { requireOutside } from "../backup/scratch.ts";
import { fetchRepository, isRepository } from "../../../tools/recovery/fetch-repository.ts";
import { copyOwner, copyPermissions } from "../../../tools/recovery/file-owner.ts";
import { type Adopt, resumeRecovery } from "../../../tools/recovery/create-members.ts";
import { decodeBackup, fetchSources } from "../../../tools/recovery/fetch-sources.ts";
import { describeNext } from "./next-commands.ts";
import { type FetchedSource, openSources, type Sources, walDirsOf } from "../../../tools/recovery/open-sources.ts";
import { formatDiskDescriptor, isDiskDescriptor } from "../../../tools/recovery/disk-descriptor.ts";
import { outputDirName, unfinishedPlan } from "../../../tools/recovery/plan.ts";
import { executeRecovery, prepare, type RecoveryOptions } from "../../../tools/recovery/prepare.ts";
import { describeDisks, describePlan } from "./report.ts";
import { dedicatedWalOf } from "../../../tools/recovery/read-source.ts";
import { defaultSshOptions } from "../../../tools/recovery/ssh-options.ts";
import { sshFlags, sshOptionsOf } from "./ssh-flags.ts";
import { parseRemotePath } from "../../../tools/recovery/remote-path.ts";
import { findingsToJson, planToJson } from "./report-json.ts";
import { sendCommand } from "./send-command.ts";
import { readTlsFlags } from "./tls-flags.ts";
import { lockSource, type SourceLock } from "../../../tools/recovery/read-source.ts";
import { Workspace } from "../../../tools/recovery/workspace.ts";
import { clusterFlagNames } from "../../../embed/settings/cluster-flags.ts";

export const recoverCommand: Command = {
  name: "recover",
  summary: "Creates a new cluster from the surviving disks or backups after permanent quorum loss",
  description: `Reads every source, compares them, and prints a plan for a new cluster with the newest state that they allow. It refuses while a quorum of the old cluster responds. Nothing is changed until you type the old cluster's ID, or give it with --yes.

The old files are renamed and kept, unless the plan says that the disk is too full for that. The command ends by printing how to start each new member. After an interruption, run it again.

A snapshot file may be compressed with zip, gzip or zstd, and encrypted with age.`,
  example: `  # From this member's disk and another machine's
  quorate recover --from /var/lib/etcd --from root@10.0.0.2:/var/lib/etcd
  # From a compressed snapshot, with the TLS flags of a manifest
  quorate recover --from snapshot.zip --to /srv/recovered --config-file /etc/kubernetes/manifests/etcd.yaml
  # In a script: print the plan, then execute it
  quorate recover --from /var/lib/etcd -w json
  quorate recover --from /var/lib/etcd -w json --yes cdf818194e3a8c32`,
  exitCodes: {
    0: "The new cluster was created, or the plan was not confirmed and nothing was changed.",
    1: "A source cannot be read, a recovery is impossible or unsafe, the ID is wrong, or a write failed.",
  },
  ignoresOtherFormats: true,
  showsProgress: "during I/O",
  flags: [
    {
      name: "from",
      completes: "file",
      type: "list",
      initial: [],
      usage:
        "data directory or snapshot file, also [user@]host:/path on another machine; backup directory or s3://bucket/prefix; or a disk descriptor (see --describe). " +
        "May be repeated",
    },
    {
      name: "wal-dir",
      completes: "directory",
      type: "list",
      initial: [],
      usage: "the members' WAL directory, if not in the data directory: once for all machines, or once for each --from",
    },
    ...sshFlags,
    timelineFlag,
    baseFlag,
    ...s3Flags,
    {
      name: "config-file",
      completes: "file",
      type: "string",
      initial: "",
      usage:
        "a member's configuration file, environment file, systemd unit or manifest, from which the printed start " +
        "commands take their TLS flags, quota and other cluster settings",
    },
    {
      name: "identity-file",
      completes: "file",
      type: "string",
      initial: "",
      usage: "file with age identities, for encrypted backups",
    },
    { name: "yes", type: "string", initial: "", usage: "id of the old cluster, for scripts: skips the confirmation" },
    {
      name: "to",
      completes: "directory",
      type: "string",
      initial: "",
      usage: "directory for the new data directories; default: next to each old one",
    },
    {
      name: "initial-cluster",
      type: "string",
      initial: "",
      usage:
        "members of the new cluster: name=peer-url, or the name alone of an old one. Default: the voters of the old cluster",
    },
    {
      name: "use",
      completes: "file",
      type: "string",
      initial: "",
      usage: "use only this --from source, even if other sources are newer or differ from it",
    },
    {
      name: "describe",
      type: "bool",
      initial: false,
      usage: "only print a descriptor of this disk, for --from on another machine",
    },
  ],
  requiredFlags: ["from"],
  commands: [sendCommand],
  run,
};

async function run({ args, flags, terminal }: Invocation): Promise<void> {
  if (args.length > 0) throw badArguments(`recover takes no arguments, but got ${args[0]}: specify disks with --from`);
  const platform = createNodePlatform({ log: quiet(new ConsoleLogger(terminal.error, "recover/command.ts")) });
  try {
    await recoverFrom(platform, flags, terminal);
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    throw new CommandFailure(ExitCode.Error, messageOf(error), { cause: error });
  }
}

async function recoverFrom(platform: Platform, flags: FlagSet, terminal: Terminal): Promise<void> {
  const { disk } = platform;
  // A name that does not exist locally stays unchanged, because it may be a remote path.
  const resolveIfLocal = (name: string): string => (disk.exists(name) ? resolve(name) : name);
  const isRemote = (name: string): boolean =>
    !isDiskDescriptor(name) && !isRepository(disk, name) && parseRemotePath(disk, name) !== undefined;
  const from = flags.list("from").map(resolveIfLocal);
  const walDirs = walDirsOf(disk, from, flags.list("wal-dir"), isRemote).map((path, at) =>
    path === "" || isRemote(from[at]) ? path : resolve(path),
  );
  const to = flags.text("to") && resolve(flags.text("to"));
  const localDisk = from.find((name) => disk.exists(join(name, "member")));
  if (to === "" && localDisk === undefined && flags.text("identity-file") !== "")
    for (const name of from)
      requireOutside(isEncryptedName(basename(name)) && !isRepository(disk, name) ? dirname(name) : name, ".", "to");
  const workspace = new Workspace(platform, to || join(localDisk ?? ".", outputDirName));
  if (flags.bool("describe"))
    return withCleanup(
      () => workspace.remove(),
      () => describe({ disk, workspace, flags, terminal }, { from, walDirs }),
    );
  const configFile = flags.text("config-file");
  const tlsWarnings: string[] = [];
  const warn = (message: string): void => {
    tlsWarnings.push(`Warning: ${message}\n`);
    terminal.error.write(`Warning: ${message}\n`);
  };
  const session = {
    terminal,
    isJson: flags.text("write-out") === "json",
    confirmedId: flags.text("yes"),
    tlsFlags: configFile === "" ? undefined : readTlsFlags(configFile, warn, clusterFlagNames),
    tlsWarnings,
  };
  if (await resumeInterrupted(platform, { from, to }, session)) return;
  await withCleanup(
    () => workspace.remove(),
    async () => {
      const identities = identitiesOf(flags);
      const onProgress = (step: string): void =>
        session.isJson ? printIfWarning(terminal, step) : print(session, `${printableText(step)}\n`);
      const fetchLatest = async (url: string, directory: string): Promise<FetchedSource> =>
        fetchRepository(platform, await openRepository(url, flags, platform), { directory, onProgress });
      const fetched = await fetchSources(
        {
          disk,
          workspace,
          sshOptions: sshOptionsOf(flags),
          identities,
          fetchRepository: fetchLatest,
          onProgress,
          base: flags.text("base") || undefined,
        },
        from,
        walDirs,
      );
      // On a member's machine, its peer certificate is the default.
      const peerFile = (name: string): string | undefined => {
        const path = session.tlsFlags?.find((flag) => flag.startsWith(`--peer-${name}-file=`))?.replace(/^[^=]*=/, "");
        return path !== undefined && disk.exists(path) ? path : undefined;
      };
      const tls = { certFile: flags.text("cert") || peerFile("cert"), keyFile: flags.text("key") || peerFile("key") };
      const initialCluster = flags.text("initial-cluster");
      const options = { from, walDirs, fetched, to, use: resolveIfLocal(flags.text("use")), initialCluster, tls };
      await recover(platform, options, session);
    },
  );
}

function identitiesOf(flags: FlagSet): readonly string[] {
  const path = flags.text("identity-file");
  return path === "" ? [] : readLines(path, "identity");
}

/** `--describe`: prints a descriptor for each disk, which includes this machine's host name. */
async function describe(
  { disk, workspace, flags, terminal }: { disk: Disk; workspace: Workspace } & Pick<Invocation, "flags" | "terminal">,
  sources: Sources,
): Promise<void> {
  const onProgress = (step: string): void => printIfWarning(terminal, step);
  const context = { disk, workspace, identities: identitiesOf(flags), onProgress };
  const fetched = new Map<string, FetchedSource>();
  for (const path of sources.from.filter((name) => !isDiskDescriptor(name))) {
    const copy = await decodeBackup(context, { path });
    if (copy !== undefined) fetched.set(path, copy);
  }
  const host = hostname();
  const descriptors = (await openSources(disk, { ...sources, fetched })).map(({ source, release }) => {
    release();
    const home = { host, reach: defaultSshOptions, dataDir: source.name, walDir: dedicatedWalOf(source) };
    return formatDiskDescriptor({ ...source, name: `${host}:${source.name}`, home });
  });
  const lines = flags.text("write-out") === "json" ? [JSON.stringify({ descriptors })] : descriptors;
  terminal.output.write(`${lines.join("\n")}\n`);
}

/** Resumes an interrupted recovery. @returns false if there is none. */
async function resumeInterrupted(
  platform: Platform,
  { from, to }: { readonly from: readonly string[]; readonly to: string },
  { terminal, isJson, tlsFlags, tlsWarnings }: Session,
): Promise<boolean> {
  const { disk } = platform;
  const root = to || outputDirName;
  const below = disk.exists(root) ? disk.list(root).map((name) => join(root, name)) : [];
  const plan = unfinishedPlan(disk, [...from.filter((name) => !isDiskDescriptor(name)), ...below]);
  if (plan === undefined) return false;
  const locks: SourceLock[] = [];
  try {
    // A member may have been started on its old data since the interruption.
    for (const { dataDir, walDir } of plan.members) {
      if (disk.exists(dataDir)) locks.push(await lockSource(disk, dataDir, walDir));
    }
    const unlockDatabases = (): void => {
      for (const lock of locks) lock.unlockDatabase();
    };
    if (!(await resumeRecovery({ platform, adopt: adopterFor(disk, { from }), unlockDatabases }, plan))) return false;
  } finally {
    for (const lock of locks) lock.release();
  }
  const text = `An interrupted recovery was found and has been completed.\n\n${describeNext(plan, tlsFlags)}${tlsWarnings.join("")}`;
  terminal.output.write(isJson ? `${JSON.stringify(planToJson(plan, { isMade: true, tlsFlags }))}\n` : text);
  return true;
}

/** An in-place member keeps its owner. The other members get the owner of the first source, which may be on another machine. */
function adopterFor(disk: Disk, { from, fetched }: Sources): Adopt | undefined {
  const ownerSource = from
    .map((name) => join(fetched?.get(name)?.path ?? name, "member"))
    .find((path) => disk.exists(path));
  if (ownerSource === undefined) return undefined;
  return (path, replaced) => {
    const isReplacement = replaced !== undefined && disk.exists(replaced);
    if (isReplacement) copyPermissions(path, replaced);
    copyOwner(path, isReplacement ? replaced : ownerSource);
  };
}

interface Session {
  readonly terminal: Terminal;
  readonly isJson: boolean;
  /** `--yes`. */
  readonly confirmedId: string;
  /** The TLS flags and other cluster settings from `--config-file`. */
  readonly tlsFlags: readonly string[] | undefined;
  /** Lines that are repeated after the start commands. */
  readonly tlsWarnings: readonly string[];
}

/** Machine-readable output omits the progress, but a warning about a source must still be seen. */
function printIfWarning(terminal: Terminal, step: string): void {
  if (step.startsWith("warning: ")) terminal.error.write(`${printableText(step)}\n`);
}

/** Prints text output and flushes it immediately, because the next step may take long. */
function print({ terminal, isJson }: Session, text: string): void {
  if (!isJson) terminal.output.write(text);
  terminal.flush();
}

async function recover(platform: Platform, options: RecoveryOptions, session: Session): Promise<void> {
  const { terminal, isJson, confirmedId, tlsFlags } = session;
  const prepared = await prepare(platform, options);
  try {
    const { findings, work, refusal } = prepared;
    const printJson = (isMade: boolean): void => {
      if (isJson)
        terminal.output.write(`${JSON.stringify(findingsToJson(findings, { work, refusal, isMade, tlsFlags }))}\n`);
    };
    print(session, describeDisks(findings));
    if (work === undefined) {
      printJson(false);
      throw new CommandFailure(
        ExitCode.Error,
        `${refusal ?? "there is no source to recover from"}. Nothing was changed`,
      );
    }
    print(
      session,
      `\n${describePlan(work.plan, work.state, work.strategy, findings.comparison)}\nNothing has been changed yet.\n`,
    );
    if (!(await isConfirmed(formatId(findings.clusterId), confirmedId, isJson ? undefined : terminal))) {
      printJson(false);
      return print(session, "Nothing was changed.\n");
    }
    const onProgress = (step: string): void => print(session, `${printableText(step)}\n`);
    await executeRecovery({ platform, adopt: adopterFor(platform.disk, options), onProgress }, prepared, work);
    printJson(true);
    print(
      session,
      `\nThe new cluster is ready.\n\n${describeNext(work.plan, tlsFlags)}${session.tlsWarnings.join("")}`,
    );
  } finally {
    prepared.release();
  }
}

/**
 * @param terminal - where to prompt; undefined disables the prompt.
 * @throws {CommandFailure} if the ID is not this cluster's.
 */
async function isConfirmed(id: string, given: string, terminal: Terminal | undefined): Promise<boolean> {
  let typedId = given;
  if (typedId === "" && terminal !== undefined) {
    terminal.output.write(`To continue, type the id of the cluster that will be abandoned (${id}): `);
    terminal.flush();
    // Read asynchronously, so that Ctrl-C is handled and the temporary copies are removed.
    for await (const { text } of terminal.lines()) {
      typedId = text.trim();
      break;
    }
    if (typedId === "") terminal.output.write("\n");
  }
  if (typedId === "" || typedId === id) return typedId === id;
  throw new CommandFailure(
    ExitCode.Error,
    `${typedId} is not the id of this cluster, which is ${id}. Nothing was changed`,
  );
}
