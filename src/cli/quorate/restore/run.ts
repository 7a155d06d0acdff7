/** Reads the flags of `quorate restore`, prints the plan and runs it. */
import { refusalOf } from "../../../backup/judgement/refusal.ts";
import { formatTime } from "../../../backup/repository/repository.ts";
import { messageOf } from "../../../base/errors.ts";
import { futureMsMax, parseUserTime, type UserTime } from "../../../base/user-time.ts";
import { checkUrls, parseUrlsMap } from "../../../membership/peer-urls.ts";
import { allowReplayMemory } from "../../../platform/node/heap.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import type { Platform } from "../../../platform/platform.ts";
import { quiet } from "../../../platform/quiet-logger.ts";
import { newCluster } from "../../../offline/restore/new-cluster.ts";
import { checkRestorePaths } from "../../../offline/restore/paths.ts";
import { planRestore, type RestoreTarget } from "../../../offline/restore/restore-plan.ts";
import { type MemberOptions, restorePoint } from "../../../offline/restore/restore-point.ts";
import { describeTarget } from "../../../offline/restore/restore-target.ts";
import { requireSelected } from "../../../offline/restore/select-base.ts";
import { checkAdvertised } from "../../../server/bootstrap/initial-cluster.ts";
import type { Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { badArguments, CommandFailure, ExitCode } from "../../shared/failure.ts";
import type { FlagSet } from "../../shared/flags.ts";
import { requireOutside } from "../backup/scratch.ts";
import { withBackups } from "./backups.ts";
import { bumpOf, chooseBump } from "./bump.ts";
import { planText, progressPrinter, reportJson, resultText } from "./report.ts";

export async function runRestore(invocation: Invocation): Promise<void> {
  const { args, terminal } = invocation;
  if (args.length > 0)
    throw badArguments(`restore takes no arguments, and got ${JSON.stringify(args[0])}: quote a time that has spaces`);
  const platform = createNodePlatform({ log: quiet(new ConsoleLogger(terminal.error, "restore/run.ts")) });
  try {
    await restore(platform, invocation);
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    throw new CommandFailure(ExitCode.Error, messageOf(error), { cause: error });
  }
}

async function restore(platform: Platform, { flags, terminal }: Invocation): Promise<void> {
  const format = flags.text("write-out");
  const { target, time } = targetOf(flags, platform.clock.now());
  const givenBump = bumpOf(flags);
  const member = await memberOf(flags, platform);
  const isDryRun = flags.bool("dry-run");
  if (!isDryRun && flags.text("identity-file") !== "" && flags.text("data-dir") === "")
    requireOutside(flags.text("from"), ".", "data-dir");
  if (!isDryRun) checkRestorePaths(platform.disk, member);
  const warnings: string[] = [];
  const onWarning = (message: string): void => {
    warnings.push(message);
    terminal.error.write(`Warning: ${message}\n`);
  };
  await withBackups(flags, { disk: platform.disk, onWarning }, async (repository) => {
    const plan = await planRestore(repository, target);
    requireSelected(repository, plan.base);
    // Only a real restore can find that the object is usable after all.
    if (isDryRun && plan.judgement.cause === "damaged" && plan.otherBases.length === 0)
      throw refusalOf(`${describeTarget(target)} in ${repository.store.url}`, plan.judgement, await plan.choices());
    const { bumpRevision, bumpWarnings } = chooseBump(plan, givenBump, platform.clock.now());
    const report = { url: repository.store.url, plan, time, bumpRevision, member, warnings };
    if (format === "simple")
      terminal.output.write(planText(report) + (isDryRun ? "Dry run: nothing was changed.\n" : ""));
    terminal.flush();
    for (const warning of [...plan.warnings, ...bumpWarnings]) onWarning(warning);
    if (plan.segments > 0) allowReplayMemory();
    const onProgress = progressPrinter(terminal.error, platform.clock);
    const result = isDryRun
      ? undefined
      : await restorePoint(platform, repository, plan, { ...member, bumpRevision, onProgress, onWarning });
    if (format === "json") terminal.output.write(`${JSON.stringify(reportJson(report, result))}\n`);
    else if (result !== undefined) terminal.output.write(resultText(report, result));
  });
}

function targetOf(flags: FlagSet, nowMs: number): { readonly target: RestoreTarget; readonly time?: UserTime } {
  const [name, other] = ["to-time", "to-revision", "to-index"].filter((each) => flags.changed(each));
  if (other !== undefined) throw badArguments(`--${name} and --${other} exclude each other`);
  if (name === undefined) return { target: { kind: "latest" } };
  if (name !== "to-time") {
    const value = Number(flags.integer(name));
    if (value < 1 || !Number.isSafeInteger(value)) throw badArguments(`--${name} must be between 1 and 2^53 - 1`);
    return { target: name === "to-revision" ? { kind: "revision", revision: value } : { kind: "index", index: value } };
  }
  let time: UserTime;
  try {
    time = parseUserTime(flags.text(name), nowMs);
  } catch (error) {
    throw badArguments(`--to-time: ${messageOf(error)}`);
  }
  if (time.ms > nowMs + futureMsMax)
    throw badArguments(
      `--to-time is in the future: read in ${time.zone}, it is ${formatTime(time.ms)}, and now is ${formatTime(nowMs)}`,
    );
  return { target: { kind: "time", timeMs: time.ms }, time };
}

async function memberOf(flags: FlagSet, platform: Platform): Promise<MemberOptions> {
  const name = flags.text("name");
  const initialCluster = flags.text("initial-cluster");
  const initialAdvertisePeerUrls = checkUrls(flags.text("initial-advertise-peer-urls").split(","));
  await checkAdvertised({ name, initialAdvertisePeerUrls, initialCluster: parseUrlsMap(initialCluster) }, platform);
  const member = {
    name,
    dataDir: flags.text("data-dir") || `${name}.etcd`,
    walDir: flags.text("wal-dir") || undefined,
    initialCluster,
    initialClusterToken: flags.text("initial-cluster-token"),
  };
  newCluster(member);
  return member;
}
