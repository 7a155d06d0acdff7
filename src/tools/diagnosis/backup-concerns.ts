/** What `doctor` and `preflight` conclude from the summary of a backup. */
import { type BackupSummary, describeLag } from "../../base/backup-summary.ts";
import { duration, utcTime } from "./text.ts";

export const uploadLagMaxMs = 60_000;

export interface BackupConcern {
  /** False if the backup would restore, as far as is known. */
  readonly isFailure: boolean;
  /** A clause that names the source. */
  readonly text: string;
  readonly evidence: readonly string[];
  readonly advice: string;
}

export function isLagging({ lag }: Pick<BackupSummary, "lag">): boolean {
  return lag !== undefined && lag.isContinuous && (lag.revisions ?? 0) >= 0 && lag.ms > uploadLagMaxMs;
}

/** The most severe comes first. */
export function* concernsOf(summary: BackupSummary, nowMs: number, ageMaxMs: number): Generator<BackupConcern> {
  const { source, latest, testedMs, lag, verification } = summary;
  const takeOne = "Take a backup now, and check the job that should have taken one.";
  const verify = "Run quorate backup verify, with the identity if the repository is encrypted.";
  if (latest?.verdict === "bad") {
    const advice = "A restore needs your choice; see docs/operations/continuous-backup.md#a-bad-backup.";
    yield {
      isFailure: true,
      text: `the latest state in ${source} is bad`,
      evidence: [latest.reason ?? []].flat(),
      advice,
    };
  } else if (lag !== undefined && (lag.revisions ?? 0) < 0) {
    const advice = "If the cluster has lost its data, restore it. After a deliberate restore, take a backup.";
    yield { isFailure: true, text: `${source} is ahead of the cluster`, evidence: [describeLag(lag)], advice };
  } else if (verification?.hasFailed === true) {
    const evidence = [`it ran at ${utcTime(verification.atMs)}`];
    yield { isFailure: true, text: `the last verification of ${source} failed`, evidence, advice: verify };
  } else if (testedMs === undefined) {
    const evidence = [latest?.reason ?? []].flat();
    yield { isFailure: true, text: `${source} has no tested state of this cluster`, evidence, advice: takeOne };
  } else if (nowMs - testedMs > ageMaxMs) {
    const text = `the newest tested state in ${source} is ${duration(nowMs - testedMs)} old`;
    yield { isFailure: true, text, evidence: [`the limit is ${duration(ageMaxMs)}`], advice: takeOne };
  }
  if (lag?.isContinuous !== true || latest === undefined) return;
  if (isLagging(summary)) {
    const advice = "Check that the backup followers or members run, and can write to the repository.";
    yield {
      isFailure: false,
      text: `${source} lacks the cluster's latest writes`,
      evidence: [describeLag(lag)],
      advice,
    };
  }
  if (verification === undefined || nowMs - verification.atMs > ageMaxMs) {
    const text = `${source} has not been verified${verification === undefined ? "" : ` for ${duration(nowMs - verification.atMs)}`}`;
    yield { isFailure: false, text, evidence: [], advice: verify };
  }
}
