/** `quorate backup verify` for a whole repository. */
import { join } from "node:path";
import { checksKey } from "../../../backup/catalog.ts";
import { isIdentityProblem } from "../../../backup/encrypt.ts";
import { isContradicted, type Judgement } from "../../../backup/judgement/judge.ts";
import { describeJudgement, refusalIn } from "../../../backup/judgement/refusal.ts";
import { noteKey } from "../../../backup/repository/keys.ts";
import { DamageError, describePoint, type Repository } from "../../../backup/repository/repository.ts";
import {
  summarizeReadable,
  summarizeTimelines,
  type TimelineSummary,
} from "../../../backup/repository/timeline-summary.ts";
import { recordVerification } from "../../../backup/repository/verification.ts";
import { bytesBody } from "../../../backup/store/transfer.ts";
import { messageOf } from "../../../base/errors.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import type { Platform } from "../../../platform/platform.ts";
import { quiet } from "../../../platform/quiet-logger.ts";
import { MismatchError } from "../../../offline/restore/replay.ts";
import { planRestore } from "../../../offline/restore/restore-plan.ts";
import { judgeSnapshot, listSavedSnapshots } from "../../../offline/restore/select-snapshot.ts";
import {
  type TimelineVerification,
  verifySnapshot,
  verifyTimeline,
  type VerifyOptions,
} from "../../../offline/restore/verify-repository.ts";
import type { Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
import { badBackup } from "./bad-backup.ts";
import { pointJson } from "./list-command.ts";
import { withRepository } from "./repository-flags.ts";
import { requireOutside, withScratch } from "./scratch.ts";

const attemptsMax = 3;

interface Report {
  readonly timelines: TimelineVerification[];
  readonly snapshots: { readonly name: string; readonly hash: number; readonly revision: number }[];
  readonly problems: string[];
  /** The keys of the disputed bases and snapshots. */
  readonly disputed: string[];
  /** Why backups are bad although they restore. */
  readonly bad: string[];
}

export async function verifyRepository(url: string, { flags, terminal }: Invocation): Promise<void> {
  const platform = createNodePlatform({ log: quiet(new ConsoleLogger(terminal.error, "backup/verify-repository.ts")) });
  const isJson = flags.text("write-out") === "json";
  const print = (line: string): void => {
    if (!isJson) terminal.output.write(`${line}\n`);
    terminal.flush();
  };
  if (flags.text("identity-file") !== "") requireOutside(url, flags.text("scratch-dir"), "scratch-dir");
  const { timelines, snapshots, problems, disputed, bad } = await withRepository(url, flags, platform, (repository) =>
    withScratch(flags.text("scratch-dir"), (scratch) =>
      verifyAll(platform, repository, { path: join(scratch, "db"), isNewestOnly: flags.bool("newest"), print }),
    ),
  );
  if (isJson) {
    const windows = timelines.flatMap(({ timeline, windows }) =>
      windows.map((window) => ({
        timeline,
        ...window,
        from: pointJson(window.from),
        to: pointJson(window.to),
        compared: pointJson(window.compared),
      })),
    );
    terminal.output.write(
      `${JSON.stringify({ windows, snapshots, problems, ...(disputed.length > 0 && { disputed }), bad })}\n`,
    );
  }
  if (problems.length > 0) throw new CommandFailure(ExitCode.Error, problems.join("\n"));
  if (bad.length > 0) throw badBackup(bad);
}

async function verifyAll(
  platform: Platform,
  repository: Repository,
  options: { readonly path: string; readonly isNewestOnly: boolean; readonly print: (line: string) => void },
): Promise<Report> {
  const { store } = repository;
  const { path, isNewestOnly, print } = options;
  const report: Report = { timelines: [], snapshots: [], problems: [], disputed: [], bad: [] };
  const newest = isNewestOnly ? -1 : 0;
  for (const listed of (await summarizeTimelines(store, repository.timeline)).summaries.slice(newest)) {
    const retained = await verifyRetained(platform, repository, listed, options);
    if (retained === undefined) continue;
    const { summary, result } = retained;
    const { timeline } = summary;
    const { windows, problems } = result;
    report.timelines.push(result);
    report.problems.push(...problems);
    for (const { key } of summary.bases.slice(newest).filter(({ isDisputed }) => isDisputed === true)) {
      report.disputed.push(key);
      print(`${key} is disputed, so a restore starts from an earlier base if it can`);
    }
    for (const { from, to, bases, segments, hashesCompared, lastHash } of windows) {
      print(
        `Timeline ${timeline.id}: replayed ${describePoint(from)} to ${describePoint(to)} (${bases} base(s), ${segments} segment(s))`,
      );
      print(
        `  HashKV equals ${hashesCompared} recorded value(s), the last being ${lastHash.hash} at revision ${lastHash.revision}`,
      );
    }
    if (windows.length + problems.length === 0) print(`Timeline ${timeline.id} has no base`);
    // A missing or wrong identity is not a failure of the repository, so it is not recorded.
    else if (!problems.some(isIdentityProblem)) {
      await record(platform, recordVerification(store, timeline.id, result, platform.clock.now()));
      if (problems.length > 0) continue;
      const repaired = summary.bases.filter(
        ({ index, isDamaged }) => isDamaged === true && index >= windows[0].from.index,
      );
      for (const base of repaired)
        await record(platform, store.remove(noteKey(timeline.id, { ...base, kind: "damaged" })));
      const judgement = await judgeEnd({ ...repository, timeline: timeline.id });
      if (judgement !== undefined) print(`  Latest state: ${describeJudgement(judgement)}`);
      if (judgement !== undefined && isContradicted(judgement)) report.bad.push(judgement.reason);
    }
  }
  const saved = repository.timeline === undefined ? await listSavedSnapshots(store) : [];
  for (const listed of saved.slice(newest)) {
    const marker = checksKey(listed.key, "damaged");
    try {
      const { hash, revision } = await verifySnapshot(platform, repository, listed, path);
      report.snapshots.push({ name: listed.key, hash, revision });
      const { snapshot, judgement } = await judgeSnapshot(store, saved, listed);
      if (snapshot.isDamaged === true) await record(platform, store.remove(marker));
      if (judgement.cause === "disputed") report.disputed.push(listed.key);
      if (isContradicted(judgement)) report.bad.push(judgement.reason);
      const comparison = snapshot.record === undefined ? "and no record to compare it with" : "as recorded";
      const verdict = judgement.cause === "damaged" ? "" : `; ${judgement.verdict}`;
      print(`${listed.key}: a restored copy has HashKV ${hash} at revision ${revision}, ${comparison}${verdict}`);
    } catch (error) {
      const remaining = await listSavedSnapshots(store).catch(() => [listed]);
      if (!remaining.some(({ key }) => key === listed.key)) continue;
      report.problems.push(messageOf(error));
      if (error instanceof DamageError || error instanceof MismatchError)
        await record(platform, store.put(marker, bytesBody(Buffer.from("\n"))));
    }
  }
  const isEmpty = report.snapshots.length === 0 && report.timelines.every(({ windows }) => windows.length === 0);
  if (isEmpty && report.problems.length === 0) report.problems.push(`${store.url} holds no backup`);
  return report;
}

/** Credentials that can only read are enough for a verification. */
function record({ log }: Platform, writing: Promise<void>): Promise<void> {
  return writing.catch((error: unknown) =>
    log.warn("cannot record the verification, so the members' metrics do not show it", { error }),
  );
}

/** As a restore of the timeline's latest state does. Undefined if that fails for another reason. */
function judgeEnd(repository: Repository): Promise<Judgement | undefined> {
  return planRestore(repository, { kind: "latest" }, "nearest").then(
    ({ judgement }) => judgement,
    (error: unknown) => refusalIn(error)?.judgement,
  );
}

/**
 * Repeats a failed verification if a member's retention has deleted one of its bases meanwhile.
 *
 * @returns undefined if it has deleted the whole timeline.
 */
async function verifyRetained(
  platform: Platform,
  repository: Repository,
  summary: TimelineSummary,
  options: VerifyOptions,
  attempt = 1,
): Promise<{ readonly summary: TimelineSummary; readonly result: TimelineVerification } | undefined> {
  const result = await verifyTimeline(platform, repository, summary, options);
  const hasPassed = result.problems.length === 0 && result.windows.length > 0;
  // A deletion does not explain a mismatch.
  const hasMismatch = result.notes.some(({ kind }) => kind === "mismatch");
  if (hasPassed || hasMismatch || attempt === attemptsMax) return { summary, result };
  const remaining = await summarizeReadable(repository.store).catch(() => [summary]);
  const current = remaining.find(({ timeline }) => timeline.id === result.timeline);
  if (current === undefined) return undefined;
  const keys = new Set(current.bases.map(({ key }) => key));
  if (summary.bases.every(({ key }) => keys.has(key))) return { summary, result };
  return verifyRetained(platform, repository, current, options, attempt + 1);
}
