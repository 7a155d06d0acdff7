/** `quorate backup verify` for a whole repository. */
import { join } from "node:path";
import { describeDispute } from "../../../backup/catalog.ts";
import { isIdentityProblem } from "../../../backup/encrypt.ts";
import { describePoint, type Repository } from "../../../backup/repository/repository.ts";
import { getMetadata } from "../../../backup/repository/snapshots.ts";
import {
  summarizeReadable,
  summarizeTimelines,
  type TimelineSummary,
} from "../../../backup/repository/timeline-summary.ts";
import { recordVerification } from "../../../backup/repository/verification.ts";
import { messageOf } from "../../../base/errors.ts";
import { createNodePlatform } from "../../../platform/node/index.ts";
import type { Platform } from "../../../platform/platform.ts";
import { quiet } from "../../../platform/quiet-logger.ts";
import { listSavedSnapshots } from "../../../offline/restore/select-snapshot.ts";
import {
  type TimelineVerification,
  verifySnapshot,
  verifyTimeline,
  type VerifyOptions,
} from "../../../offline/restore/verify-repository.ts";
import type { Invocation } from "../../shared/command.ts";
import { ConsoleLogger } from "../../shared/console-logger.ts";
import { CommandFailure, ExitCode } from "../../shared/failure.ts";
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
}

export async function verifyRepository(url: string, { flags, terminal }: Invocation): Promise<void> {
  const platform = createNodePlatform({ log: quiet(new ConsoleLogger(terminal.error, "backup/verify-repository.ts")) });
  const isJson = flags.text("write-out") === "json";
  const print = (line: string): void => {
    if (!isJson) terminal.output.write(`${line}\n`);
    terminal.flush();
  };
  if (flags.text("identity-file") !== "") requireOutside(url, flags.text("scratch-dir"), "scratch-dir");
  const { timelines, snapshots, problems, disputed } = await withRepository(url, flags, platform, (repository) =>
    withScratch(flags.text("scratch-dir"), (scratch) =>
      verifyAll(platform, repository, { path: join(scratch, "db"), isNewestOnly: flags.bool("newest"), print }),
    ),
  );
  for (const key of disputed) terminal.error.write(`Warning: ${describeDispute(key)}\n`);
  if (isJson) {
    const windows = timelines.flatMap(({ timeline, windows }) =>
      windows.map((window) => ({ timeline, ...window, from: pointJson(window.from), to: pointJson(window.to) })),
    );
    terminal.output.write(
      `${JSON.stringify({ windows, snapshots, problems, ...(disputed.length > 0 && { disputed }) })}\n`,
    );
  }
  if (problems.length > 0) throw new CommandFailure(ExitCode.Error, problems.join("\n"));
}

async function verifyAll(
  platform: Platform,
  repository: Repository,
  options: { readonly path: string; readonly isNewestOnly: boolean; readonly print: (line: string) => void },
): Promise<Report> {
  const { store } = repository;
  const { path, isNewestOnly, print } = options;
  const report: Report = { timelines: [], snapshots: [], problems: [], disputed: [] };
  const newest = isNewestOnly ? -1 : 0;
  for (const listed of (await summarizeTimelines(store, repository.timeline)).summaries.slice(newest)) {
    const retained = await verifyRetained(platform, repository, listed, options);
    if (retained === undefined) continue;
    const { summary, result } = retained;
    const { timeline } = summary;
    const { windows, problems } = result;
    report.timelines.push(result);
    report.problems.push(...problems);
    for (const { key, isDisputed } of summary.bases.slice(newest)) if (isDisputed === true) report.disputed.push(key);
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
      await recordVerification(store, timeline.id, result, platform.clock.now()).catch((error: unknown) =>
        platform.log.warn("cannot record the verification, so the members' metrics do not show it", { error }),
      );
    }
  }
  for (const snapshot of (repository.timeline === undefined ? await listSavedSnapshots(store) : []).slice(newest)) {
    try {
      const { hash, revision } = await verifySnapshot(platform, repository, snapshot, path);
      report.snapshots.push({ name: snapshot.key, hash, revision });
      const record = await getMetadata(store, snapshot.key);
      if (record?.disputed === true) report.disputed.push(snapshot.key);
      print(
        `${snapshot.key}: a restored copy has HashKV ${hash} at revision ${revision},${record === undefined ? " and no record to compare it with" : " as recorded"}`,
      );
    } catch (error) {
      const remaining = await listSavedSnapshots(store).catch(() => [snapshot]);
      if (remaining.some(({ key }) => key === snapshot.key)) report.problems.push(messageOf(error));
    }
  }
  const isEmpty = report.snapshots.length === 0 && report.timelines.every(({ windows }) => windows.length === 0);
  if (isEmpty && report.problems.length === 0) report.problems.push(`${store.url} holds no backup`);
  return report;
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
