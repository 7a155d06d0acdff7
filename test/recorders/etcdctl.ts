/** Records an etcdctl transcript again. */
import { isDeepStrictEqual } from "node:util";
import { comparable } from "../etcdctl-transcripts/normalize.ts";
import { replay, type PlayedStep } from "../etcdctl-transcripts/replay.ts";
import { readTranscript, recordedVariables } from "../etcdctl-transcripts/transcript.ts";
import { packLines, without, type Recording } from "./recorder.ts";
import type { Upstream } from "./upstream.ts";

/** @param etcdctl35 - runs the commands that 3.6 removed. */
export async function recordEtcdctl(path: string, upstream: Upstream, etcdctl35: string): Promise<Recording> {
  const transcript = readTranscript(path);
  const played = await replay(transcript, { ...upstream, etcdctl35 }, () => true);
  const differences = played
    .map(({ step, observed, variables }) => ({
      step: step.n,
      actual: comparable(step, observed, variables),
      recorded: comparable(step, step, recordedVariables(transcript, step)),
    }))
    .filter(({ actual, recorded }) => !isDeepStrictEqual(actual, recorded));
  return { contents: packLines(transcript.scene, upstream, played.map(recordedStep)), differences };
}

/** The step with this run's output. JSON log lines are removed, because they differ in every run. */
function recordedStep({ step, observed }: PlayedStep): object {
  const stderr = observed.stderr?.replace(/^\{"level":.*\n/gm, "");
  return { ...without(step, ["exit", "stdout", "stdout_b64", "stderr", "stderr_b64"]), ...observed, stderr };
}
