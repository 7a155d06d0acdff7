/** Records a gRPC transcript again. */
import { play } from "../grpc-transcripts/replay.ts";
import { readTranscript } from "../grpc-transcripts/transcript.ts";
import { packLines, without, type Recorder } from "./recorder.ts";

/** Removed from every step, so that no part of the old response remains. */
const responseFields = [
  ["res", "res_b64", "res_sha256", "res_len", "status", "exit", "chunks"],
  ["headers", "trailers", "rst_code", "body_b64", "timeout"],
].flat();

export const recordGrpc: Recorder = async (path, upstream) => {
  const transcript = readTranscript(path);
  const { mismatches, observed } = await play(transcript, upstream);
  const steps = transcript.steps.map((step) => ({ ...without(step, responseFields), ...observed.get(step.n) }));
  return { contents: packLines(transcript.scene, upstream, steps), differences: mismatches };
};
