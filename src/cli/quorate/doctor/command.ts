/** `quorate doctor`: checks a cluster and prints findings. The exit codes are those of a Nagios plugin. */
import { messageOf } from "../../../base/errors.ts";
import { defaultBackupAgeMs } from "../../../tools/diagnosis/checks/backups.ts";
import { defaultCertificateValidityMs } from "../../../tools/diagnosis/checks/certificates.ts";
import { diagnose } from "../../../tools/diagnosis/diagnose.ts";
import { defaultWindowSeconds } from "../../../tools/diagnosis/inspector.ts";
import { clusterIdOf } from "../../../tools/diagnosis/observation.ts";
import type { Severity } from "../../../tools/diagnosis/types.ts";
import { NodeDisk } from "../../../platform/node/disk.ts";
import { openContext, request } from "../../etcdctl/connect.ts";
import type { Command, Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import { checkOutputPath, writeNewFile } from "../../shared/new-file.ts";
import { openInspector } from "../inspector.ts";
import { wantsJson } from "../output-format.ts";
import { scanUpstreamFlag } from "../scan-flag.ts";
import { windowSecondsOf } from "../window-flag.ts";
import { createBundle } from "./bundle.ts";
import { currentRevision } from "../backup/named-cluster.ts";
import { backupDirectoryFlags, readBackups } from "./backup-directory.ts";
import { observeTwice, ownCertificates } from "./examine.ts";
import { diagnosisText } from "./text.ts";

const exitCodes: Record<Severity, number> = { info: 0, warning: 1, critical: 2 };
/** Nagios' "unknown". */
const failedExitCode = 3;

export const doctorCommand: Command = {
  name: "doctor",
  summary: "Checks the cluster's health and reports findings with evidence and remedies",
  description:
    "Checks every member, also without a quorum, and changes nothing. Each finding lists steps from the least " +
    "destructive one, with their consequences and the host to run them on.",
  exitCodes: {
    0: "No warning.",
    1: "Warnings.",
    2: "Critical findings, including a cluster that does not respond.",
    3: "The credentials are wrong, or a file cannot be read or written.",
  },
  usageExitCode: ExitCode.BadArguments,
  example: "quorate doctor\nquorate doctor --window 10s -w json\nquorate doctor --bundle support.tar.gz",
  showsProgress: "always",
  flags: [
    {
      name: "bundle",
      completes: "file",
      type: "string",
      initial: "",
      usage: "also write a support archive (.tar.gz) without values or credentials",
    },
    {
      name: "window",
      type: "duration",
      initial: defaultWindowSeconds * 1000,
      usage: "period over which disks and CPU are judged, up to 1h",
    },
    ...backupDirectoryFlags,
    { name: "max-backup-age", type: "duration", initial: defaultBackupAgeMs, usage: "report a backup that is older" },
    {
      name: "min-cert-validity",
      type: "duration",
      initial: defaultCertificateValidityMs,
      usage: "report a certificate that expires sooner",
    },
    scanUpstreamFlag,
  ],
  run: (invocation) => runDoctor(invocation, observeTwice),
};

/** @param observe - takes the observation that the checks judge. */
export async function runDoctor(invocation: Invocation, observe: typeof observeTwice): Promise<void> {
  const { args, flags, terminal } = invocation;
  if (args.length > 0) throw badArguments("doctor takes no arguments");
  const windowSeconds = windowSecondsOf(flags);
  for (const name of ["max-backup-age", "min-cert-validity"]) {
    if (flags.duration(name) < 0) throw badArguments(`--${name} must not be negative`);
  }
  const bundlePath = flags.changed("bundle") ? flags.text("bundle") : undefined;
  try {
    if (bundlePath !== undefined) checkOutputPath(bundlePath);
  } catch (error) {
    throw badArguments(`--bundle: ${messageOf(error)}`);
  }
  const context = await openContext(invocation, { isQuiet: true }).catch((error: unknown) => {
    throw new CommandFailure(failedExitCode, messageOf(error), { cause: error });
  });
  const isJson = wantsJson(flags);
  const disk = new NodeDisk(new ConsoleLogger(terminal.error, "doctor/command.ts"));
  const inspector = openInspector(context);
  const examine = async (): Promise<Severity> => {
    const observation = await observe(inspector, { windowSeconds });
    const revision = Math.max(0, ...observation.members.map(({ status }) => Number(status?.header?.revision ?? 0n)));
    const cluster = {
      clusterId: clusterIdOf(observation),
      revision: revision || undefined,
      rereadRevision: () => currentRevision(context),
    };
    const options = {
      consistency: await inspector.compare(observation, { scansUpstream: flags.bool(scanUpstreamFlag.name) }),
      maxBackupAgeMs: flags.duration("max-backup-age"),
      backupDirectory: flags.text("dir") === "" ? undefined : await readBackups(disk, flags, cluster),
      minCertificateValidityMs: flags.duration("min-cert-validity"),
      ownCertificates: await ownCertificates(context),
    };
    const diagnosis = diagnose(observation, options);
    terminal.output.write(isJson ? `${JSON.stringify(diagnosis)}\n` : diagnosisText(diagnosis));
    if (bundlePath !== undefined) {
      const archive = await createBundle(inspector, observation, options);
      await writeNewFile(disk, bundlePath, (file) => file.write(archive, 0));
      terminal.error.write(`Wrote ${bundlePath}. It names members, users and addresses, but no keys.\n`);
    }
    return diagnosis.findings.at(0)?.severity ?? "info";
  };
  const worst = await request(
    examine()
      .finally(() => inspector.close())
      .catch(asPlainError),
    failedExitCode,
  );
  if (exitCodes[worst] !== ExitCode.Success) throw new CommandFailure(exitCodes[worst], undefined);
}

/** Drops the exit code of a failed login, which would be mistaken for a finding's severity. */
function asPlainError(error: unknown): never {
  throw new Error(messageOf(error), { cause: error });
}
